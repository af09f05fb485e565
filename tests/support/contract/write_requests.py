"""The ten ways to write a file, behind one signature."""

import asyncio
import json
from collections.abc import Mapping
from typing import NamedTuple
from xml.etree import ElementTree as ET

from aiohttp import ClientSession, FormData, MultipartWriter
from botocore.exceptions import ClientError
from yarl import URL

from tests.support.contract.deployment import Deployment, User


class Refused(Exception):
    """A request failed. Its arguments are the status and the API's error code."""


class Attempt(NamedTuple):
    """One write by `user`. The admin prepares parts and sources, so only the request that commits is judged.

    sources: a bucket that the user may read. headers: conditions, or a context.
    """

    deployment: Deployment
    user: User
    sources: str
    bucket: str
    path: str
    data: bytes
    headers: Mapping[str, str]

    @property
    def url(self) -> str:
        return f"/v1/files/{self.bucket}/{self.path}"

    @property
    def named(self) -> dict[str, str]:
        return {"Bucket": self.bucket, "Key": self.path}

    @property
    def conditions(self) -> dict[str, str]:
        return {name.replace("-", ""): value for name, value in self.headers.items()}


async def native(request) -> bytes:
    """Return the body of a native response, or raise Refused."""
    async with request as response:
        if not response.ok:
            raise Refused(response.status, (await response.json())["error"]["code"])
        return await response.read()


async def s3(call) -> dict:
    """Return the result of a boto3 call, or raise Refused."""
    try:
        return await call
    except ClientError as error:
        raise Refused(error.response["ResponseMetadata"]["HTTPStatusCode"], error.response["Error"]["Code"]) from None


async def fast_path(deployment: Deployment, user: User, method: str, url: str, headers=(), data: bytes = b"") -> None:
    """Send a request in one piece and with a key that the node has cached, as the fast path requires."""
    await native(user.http.get("/v1/session"))
    node = URL(deployment.url)
    fields = {"Host": node.authority, "Authorization": f"Bearer {user.token}", **dict(headers)}
    if data:
        fields["Content-Length"] = len(data)
    lines = [f"{method} {url} HTTP/1.1", *(f"{name}: {value}" for name, value in fields.items()), "", ""]
    reader, writer = await asyncio.open_connection(node.host, node.port)
    try:
        writer.write("\r\n".join(lines).encode() + data)
        status = int((await reader.readuntil(b"\r\n\r\n")).split()[1])
        if status >= 400:
            raise Refused(status, json.loads(await reader.readline())["error"]["code"])
    finally:
        writer.close()
        await writer.wait_closed()


async def put(one: Attempt) -> None:
    await native(one.user.http.put(one.url, data=one.data, headers=one.headers, chunked=True))


async def fast_put(one: Attempt) -> None:
    await fast_path(one.deployment, one.user, "PUT", one.url, one.headers, one.data)


async def form(one: Attempt) -> None:
    parts = MultipartWriter("form-data")
    part = parts.append(one.data, dict(one.headers))
    part.set_content_disposition("form-data", quote_fields=False, name="file", filename=one.path)
    await native(one.user.http.post(f"/v1/files/{one.bucket}", data=parts))


async def multipart(one: Attempt) -> None:
    admin = one.deployment.admin.http
    upload = json.loads(await native(admin.post("/v1/uploads", json={"bucket": one.bucket, "path": one.path})))
    await native(admin.put(f"/v1/uploads/{upload['id']}/parts/1", data=one.data))
    await native(one.user.http.post(f"/v1/uploads/{upload['id']}/complete", headers=one.headers))


async def copy(one: Attempt) -> None:
    await one.deployment.admin.client.put(one.sources, "source", one.data)
    names = {"from_bucket": one.sources, "from_path": "source", "to_bucket": one.bucket, "to_path": one.path}
    await native(one.user.http.post("/v1/copies", json=names, headers=one.headers))


async def s3_put(one: Attempt) -> None:
    await s3(one.user.s3.put_object(**one.named, Body=one.data, **one.conditions))


async def s3_post(one: Attempt) -> None:
    allowed = [{name: value} for name, value in one.headers.items()]
    signed = one.user.s3.boto.generate_presigned_post(**one.named, Fields=dict(one.headers), Conditions=allowed)
    fields = FormData(signed["fields"])
    fields.add_field("file", one.data, filename="file")
    async with ClientSession() as browser, browser.post(signed["url"], data=fields) as response:
        if not response.ok:
            raise Refused(response.status, ET.fromstring(await response.read()).findtext("Code"))


async def s3_multipart(one: Attempt) -> None:
    admin = one.deployment.admin.s3
    upload = {**one.named, "UploadId": (await s3(admin.create_multipart_upload(**one.named)))["UploadId"]}
    part = await s3(admin.upload_part(**upload, PartNumber=1, Body=one.data))
    parts = {"Parts": [{"PartNumber": 1, "ETag": part["ETag"]}]}
    await s3(one.user.s3.complete_multipart_upload(**upload, MultipartUpload=parts, **one.conditions))


async def s3_copy(one: Attempt) -> None:
    await one.deployment.admin.client.put(one.sources, "source", one.data)
    await s3(one.user.s3.copy_object(**one.named, CopySource=f"{one.sources}/source", **one.conditions))


async def s3_tagging(one: Attempt) -> None:
    """The only write that keeps the contents: `data` becomes a tag."""
    tags = {"TagSet": [{"Key": "data", "Value": one.data.decode()}]}
    await s3(one.user.s3.put_object_tagging(**one.named, Tagging=tags))


NATIVE = (put, fast_put, form, multipart, copy)
WITH_CONTENTS = (*NATIVE, s3_put, s3_post, s3_multipart, s3_copy)
ALL = (*WITH_CONTENTS, s3_tagging)
