"""Every way to store a local file, as users' programs do it."""

import asyncio
from functools import partial
from pathlib import Path
from typing import NamedTuple

from aiohttp import ClientSession, FormData, MultipartWriter

from dynafs.api.uploads import NewUpload
from tests.support.contract.deployment import Deployment
from tests.support.contract.programs import command, filesystem

#: Not what the names of the files suggest.
TYPE = "application/x-survey"
METADATA = {"site": "north ridge, plot 7"}
S3_FIELDS = {"ContentType": TYPE, "Metadata": METADATA}
#: Not a multiple of the chunk size, so chunks do not start where those of a single PUT would.
NATIVE_PART_SIZE_BYTES = 100_000
S3_PART_SIZE_BYTES = 5 << 20


class Written(NamedTuple):
    """What a writer asked for, and the ETag that it was given, if any."""

    content_type: str = "text/plain; charset=utf-8"
    metadata: dict[str, str] = {}  # noqa: RUF012
    native_etag: str | None = None
    s3_etag: str | None = None


def _parts(file: Path, size_bytes: int) -> list[bytes]:
    data = file.read_bytes()
    return [data[start : start + size_bytes] for start in range(0, len(data) or 1, size_bytes)]


async def _stream(*pieces: bytes):
    for piece in pieces:
        yield piece


async def by_command(deployment: Deployment, bucket: str, path: str, file: Path) -> Written:
    await command(deployment, "put", file, f"{bucket}/{path}")
    return Written()


async def by_client(deployment: Deployment, bucket: str, path: str, file: Path) -> Written:
    stored = await deployment.admin.client.put(bucket, path, file, content_type=TYPE, metadata=METADATA)
    return Written(TYPE, METADATA, stored.etag)


async def by_chunked_put(deployment: Deployment, bucket: str, path: str, file: Path) -> Written:
    stored = await deployment.admin.client.put(bucket, path, _stream(*_parts(file, NATIVE_PART_SIZE_BYTES)))
    return Written(native_etag=stored.etag)


async def by_fsspec(deployment: Deployment, bucket: str, path: str, file: Path) -> Written:
    def write() -> None:
        with filesystem(deployment).open(f"{bucket}/{path}", "wb", block_size=NATIVE_PART_SIZE_BYTES) as opened:
            opened.write(file.read_bytes())

    await asyncio.to_thread(write)
    return Written()


async def by_form(deployment: Deployment, bucket: str, path: str, file: Path) -> Written:
    folder, _, name = path.rpartition("/")
    form = MultipartWriter("form-data")
    fields = {"Content-Type": TYPE} | {f"X-Meta-{key}": value for key, value in METADATA.items()}
    form.append(file.read_bytes(), {**fields, "Content-Disposition": f'form-data; name="file"; filename="{name}"'})
    async with deployment.admin.http.post(f"/v1/files/{bucket}/{folder}/", data=form, raise_for_status=True) as answer:
        return Written(TYPE, METADATA, (await answer.json())["files"][0]["etag"])


async def by_multipart(deployment: Deployment, bucket: str, path: str, file: Path) -> Written:
    client = deployment.admin.client
    upload = await client.begin_upload(NewUpload(bucket=bucket, path=path, content_type=TYPE, metadata=METADATA))
    for number, part in enumerate(_parts(file, NATIVE_PART_SIZE_BYTES), 1):
        await client.put_part(upload.id, number, partial(_stream, part), len(part))
    return Written(TYPE, METADATA, (await client.complete_upload(upload.id)).etag)


async def by_s3_put(deployment: Deployment, bucket: str, path: str, file: Path) -> Written:
    answer = await deployment.admin.s3.put_object(Bucket=bucket, Key=path, Body=file.read_bytes(), **S3_FIELDS)
    return Written(TYPE, METADATA, s3_etag=answer["ETag"])


async def by_s3_post(deployment: Deployment, bucket: str, path: str, file: Path) -> Written:
    fields = {"Content-Type": TYPE} | {f"x-amz-meta-{key}": value for key, value in METADATA.items()}
    conditions = [{key: value} for key, value in fields.items()]
    signed = await deployment.admin.s3.generate_presigned_post(bucket, path, fields, conditions)
    form = FormData(signed["fields"])
    form.add_field("file", file.read_bytes(), filename="upload")
    async with ClientSession(raise_for_status=True) as http, http.post(signed["url"], data=form) as answer:
        return Written(TYPE, METADATA, s3_etag=answer.headers["ETag"])


async def _begin(deployment: Deployment, bucket: str, path: str) -> dict[str, str]:
    begun = await deployment.admin.s3.create_multipart_upload(Bucket=bucket, Key=path, **S3_FIELDS)
    return {"Bucket": bucket, "Key": path, "UploadId": begun["UploadId"]}


async def _complete(deployment: Deployment, upload: dict[str, str], answers: list[dict]) -> Written:
    parts = [{"PartNumber": number, "ETag": one["ETag"]} for number, one in enumerate(answers, 1)]
    answer = await deployment.admin.s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
    return Written(TYPE, METADATA, s3_etag=answer["ETag"])


async def by_s3_multipart(deployment: Deployment, bucket: str, path: str, file: Path) -> Written:
    upload = await _begin(deployment, bucket, path)
    answers = [
        await deployment.admin.s3.upload_part(**upload, PartNumber=number, Body=part)
        for number, part in enumerate(_parts(file, S3_PART_SIZE_BYTES), 1)
    ]
    return await _complete(deployment, upload, answers)


async def by_copy(source: str, deployment: Deployment, bucket: str, path: str, file: Path) -> Written:
    stored = await deployment.admin.client.copy(bucket, f"{source}/{file.name}", bucket, path)
    return Written(TYPE, METADATA, stored.etag)


async def by_s3_copy(source: str, deployment: Deployment, bucket: str, path: str, file: Path) -> Written:
    answer = await deployment.admin.s3.copy_object(Bucket=bucket, Key=path, CopySource=f"{bucket}/{source}/{file.name}")
    return Written(TYPE, METADATA, s3_etag=answer["CopyObjectResult"]["ETag"])


async def by_s3_part_copy(source: str, deployment: Deployment, bucket: str, path: str, file: Path) -> Written:
    upload, name = await _begin(deployment, bucket, path), f"{bucket}/{source}/{file.name}"
    answer = await deployment.admin.s3.upload_part_copy(**upload, PartNumber=1, CopySource=name)
    return await _complete(deployment, upload, [answer["CopyPartResult"]])


#: {folder: what writes it}. Copies come last: their sources are the folders of other writers.
WRITERS = {
    "command": by_command,
    "client": by_client,
    "chunked-put": by_chunked_put,
    "fsspec": by_fsspec,
    "form": by_form,
    "multipart": by_multipart,
    "s3-put": by_s3_put,
    "s3-post": by_s3_post,
    "s3-multipart": by_s3_multipart,
    "copy-of-s3-put": partial(by_copy, "s3-put"),
    "copy-of-s3-multipart": partial(by_copy, "s3-multipart"),
    "s3-copy-of-client": partial(by_s3_copy, "client"),
    "s3-copy-of-multipart": partial(by_s3_copy, "multipart"),
    "s3-part-copy-of-client": partial(by_s3_part_copy, "client"),
}
