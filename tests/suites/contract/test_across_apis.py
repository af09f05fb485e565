"""Write by any API, read by any other.

Each kind of bucket is filled once, with a folder for each writer. A test is one way to read, list or compare, and goes
through all of the files; the path in a failure names the writer.
"""

import asyncio
import hashlib
import io
import random
import re
import shutil
import time
import zipfile
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime
from pathlib import Path
from typing import NamedTuple
from urllib.parse import quote

import pytest
import pytest_asyncio
from aiohttp import ClientSession
from yarl import URL

from dynafs.api.files import ListedFile
from tests.suites.contract.writers import S3_PART_SIZE_BYTES, WRITERS, Written, by_s3_multipart
from tests.support.contract.deployment import CHUNK_SIZE_BYTES, KINDS, deploy
from tests.support.contract.programs import command, contents, filesystem, rclone
from tests.support.missing import skip_unless_ci
from tests.support.s3.servers import TOKEN, refusal

pytestmark = pytest.mark.asyncio(loop_scope="module")

SIZES = {"empty.txt": 0, "inline é+%41.txt": 30, "chunks.txt": 2 * CHUNK_SIZE_BYTES + 11}


class File(NamedTuple):
    """A stored file: what its writer sent and was told, and its entry in the native listing."""

    bucket: str
    path: str
    data: bytes
    written: Written
    listed: ListedFile

    def __repr__(self):
        return self.name

    @property
    def name(self):
        return f"{self.bucket}/{self.path}"

    @property
    def url(self):
        return f"/v1/files/{quote(self.name)}"

    @property
    def key(self):
        return {"Bucket": self.bucket, "Key": self.path}

    @property
    def modified(self):
        """In whole seconds, as HTTP has it."""
        return datetime.fromtimestamp(self.listed.modified_unix_ms // 1000, UTC)


class Filled(NamedTuple):
    """A bucket, and a local folder with the same files."""

    bucket: str
    folder: Path
    files: list[File]


def local_files(folder, sizes=SIZES):
    folder.mkdir(parents=True)
    for name, size in sizes.items():
        (folder / name).write_bytes(random.Random(name).randbytes(size))
    return [folder / name for name in sizes]


@pytest.fixture(autouse=True)
def _own_checksum_cache(monkeypatch, tmp_path):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def console(deployment):
    """Return a browser page that is logged in; None without Chromium, so that the other writers are still tested."""
    try:
        from tests.support.browser import find_chromium, log_in, open_chromium  # noqa: PLC0415
    except ImportError:
        program = None
    else:
        program = find_chromium()
    if program is None:
        yield None
        return
    async with open_chromium(program) as browser:
        context = await browser.new_context(base_url=deployment.url)
        await log_in(context, TOKEN)
        yield await context.new_page()


async def upload_in_console(page, bucket, files):
    await page.goto(f"/ui/files/{bucket}/console/")
    async with page.expect_file_chooser() as chooser:
        await page.get_by_role("button", name="Upload", exact=True).click()
    await (await chooser.value).set_files(files)
    for file in files:
        await page.get_by_role("row", name=file.name).wait_for()
    return {f"console/{file.name}": Written() for file in files}


async def fill(deployment, console, kind, folder):
    bucket, written, began_s = await deployment.bucket(kind), {}, int(time.time())
    for writer, write in WRITERS.items():
        for file in local_files(folder / writer):
            written[f"{writer}/{file.name}"] = await write(deployment, bucket, f"{writer}/{file.name}", file)
    (large,) = local_files(folder / "s3-two-parts", {"chunks.txt": S3_PART_SIZE_BYTES + 11})
    written["s3-two-parts/chunks.txt"] = await by_s3_multipart(deployment, bucket, "s3-two-parts/chunks.txt", large)
    if console is not None:
        written |= await upload_in_console(console, bucket, local_files(folder / "console"))
    listed, data = [one async for one in deployment.admin.client.list(bucket)], contents(folder)
    assert [one.path for one in listed] == sorted(written)
    assert all(began_s <= one.modified_unix_ms // 1000 <= time.time() for one in listed)
    return Filled(bucket, folder, [File(bucket, one.path, data[one.path], written[one.path], one) for one in listed])


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def buckets(deployment, console, tmp_path_factory):
    return {kind: await fill(deployment, console, kind, tmp_path_factory.mktemp(kind)) for kind in KINDS}


@pytest.fixture
def filled(buckets, kind):
    """Return a full bucket of each kind, which tests must not change."""
    return buckets[kind]


async def s3_etags(deployment, bucket):
    return {one["Key"]: one["ETag"] for one in (await deployment.admin.s3.list_objects_v2(Bucket=bucket))["Contents"]}


async def test_client_lists_describes_and_verifies(deployment, filled):
    client = deployment.admin.client
    for file in filled.files:
        wanted = (len(file.data), file.written.content_type, file.written.metadata)
        for found in (file.listed, await client.stat(file.bucket, file.path)):
            assert (found.size_bytes, found.content_type, found.metadata) == wanted, file
            assert found.etag == (file.written.native_etag or file.listed.etag), file
        assert file.listed.siblings == 0, file
        assert await client.get(file.bucket, file.path) == file.data, file


async def test_native_get_and_head(deployment, filled):
    for file in filled.files:
        for method, body in (("GET", file.data), ("HEAD", b"")):
            async with deployment.admin.http.request(method, file.url) as answer:
                assert (answer.status, await answer.read()) == (200, body), file
            fields = {name.lower(): value for name, value in answer.headers.items()}
            metadata = {name.removeprefix("x-meta-"): fields[name] for name in fields if name.startswith("x-meta-")}
            assert (fields["content-type"], metadata) == (file.written.content_type, file.written.metadata), file
            assert (answer.content_length, fields["etag"]) == (len(file.data), f'"{file.listed.etag}"'), file
            assert parsedate_to_datetime(fields["last-modified"]) == file.modified, file


async def test_s3_get_head_and_attributes(deployment, filled):
    s3, etags = deployment.admin.s3, await s3_etags(deployment, filled.bucket)
    for file in filled.files:
        wanted = {
            "ContentLength": len(file.data),
            "ContentType": file.written.content_type,
            "ETag": etags[file.path],
            "Metadata": file.written.metadata,
            "LastModified": file.modified,
        }
        got = await s3.get_object(**file.key)
        assert got["Body"] == file.data, file
        for answer in (got, await s3.head_object(**file.key)):
            assert {name: answer[name] for name in wanted} == wanted, file
        found = await s3.get_object_attributes(**file.key, ObjectAttributes=["ETag", "ObjectSize"])
        assert (found["ETag"], found["ObjectSize"]) == (etags[file.path].strip('"'), len(file.data)), file


async def test_s3_listings_agree_with_the_native_one(deployment, filled):
    etags = await s3_etags(deployment, filled.bucket)
    wanted = [(file.path, len(file.data), file.modified, etags[file.path]) for file in filled.files]
    for operation in ("list_objects", "list_objects_v2", "list_object_versions"):
        pages = await deployment.admin.s3.pages(operation, Bucket=filled.bucket, MaxKeys=20)
        entries = [one for page in pages for one in page.get("Contents", []) + page.get("Versions", [])]
        assert [(one["Key"], one["Size"], one["LastModified"], one["ETag"]) for one in entries] == wanted, operation


async def test_an_s3_etag_is_the_md5_or_visibly_not_one(deployment, filled):
    etags = await s3_etags(deployment, filled.bucket)
    for file in filled.files:
        etag, md5 = etags[file.path], f'"{hashlib.md5(file.data).hexdigest()}"'
        assert file.written.s3_etag in (None, etag), file
        if file.path.startswith(("s3-put/", "s3-post/")):
            assert etag == md5, file
        else:
            assert etag == md5 or re.fullmatch(r'"[0-9a-f]{32}-\d+"', etag), file


async def test_ranges_across_chunks_and_parts(deployment, filled):
    for file in (one for one in filled.files if one.data):
        start, stop = max(3, len(file.data) - CHUNK_SIZE_BYTES - 20), len(file.data) - 2
        async with deployment.admin.client.open(file.bucket, file.path, start=start, stop=stop) as opened:
            by_client = b"".join([piece async for piece in opened.pieces()])
        by_s3 = await deployment.admin.s3.get_object(**file.key, Range=f"bytes={start}-{stop - 1}")
        by_fsspec = await asyncio.to_thread(filesystem(deployment).cat_file, file.name, start, stop)
        assert by_client == by_s3["Body"] == by_fsspec == file.data[start:stop], file


async def check_conditions(http, url, etags):
    statuses = {("If-Match", f'"{"0" * 32}"'): 412}
    for etag in etags:
        statuses |= {("If-Match", etag): 200, ("If-None-Match", etag): 304}
    for field, status in statuses.items():
        async with http.head(url, headers=[field]) as answer:
            assert answer.status == status, (url, field)


async def test_etags_work_in_conditional_reads(deployment, filled):
    """S3 takes the native ETag too, which is the one that earlier releases showed to S3 clients."""
    etags = await s3_etags(deployment, filled.bucket)
    async with ClientSession() as visitor:
        for file in filled.files:
            native = f'"{file.listed.etag}"'
            link = URL(deployment.admin.s3.boto.generate_presigned_url("head_object", file.key), encoded=True)
            await check_conditions(deployment.admin.http, file.url, [native])
            await check_conditions(visitor, link, [native, etags[file.path]])


async def test_etags_work_in_conditional_writes(deployment, buckets):
    """Only strong buckets have conditional writes."""
    admin, source, bucket = deployment.admin, buckets["strong"], await deployment.bucket()
    etags = await s3_etags(deployment, source.bucket)
    for file in (one for one in source.files if one.path.endswith("/chunks.txt")):
        key = {"Bucket": bucket, "Key": file.path}
        for etag in {etags[file.path], f'"{file.listed.etag}"'}:
            await admin.s3.copy_object(**key, CopySource=file.key, CopySourceIfMatch=etag)
            await admin.s3.put_object(**key, Body=b"next", IfMatch=etag)
            assert await refusal(admin.s3.put_object(**key, IfMatch=etag)) == ("PreconditionFailed", 412), file
        await admin.client.copy(file.bucket, file.path, bucket, file.path)
        await admin.client.delete(bucket, file.path, if_match=file.listed.etag)
    assert not await admin.client.has_files(bucket)


async def test_fsspec_lists_and_reads(deployment, filled):
    files = filesystem(deployment)
    entries = await asyncio.to_thread(files.find, filled.bucket, detail=True)
    assert {name: (one["size"], one["etag"], one["mtime"]) for name, one in entries.items()} == {
        file.name: (len(file.data), file.listed.etag, file.listed.modified_unix_ms / 1000) for file in filled.files
    }
    assert await asyncio.to_thread(files.cat, [*entries]) == {file.name: file.data for file in filled.files}


async def test_zip_archive(deployment, filled):
    async with deployment.admin.http.get(f"/v1/archives/{filled.bucket}") as answer:
        archive = zipfile.ZipFile(io.BytesIO(await answer.read()))
    assert archive.namelist() == [file.path for file in filled.files]
    for file in filled.files:
        assert archive.read(file.path) == file.data, file
        even_second = file.modified.replace(second=file.modified.second // 2 * 2)  # all that the format has
        assert datetime(*archive.getinfo(file.path).date_time, tzinfo=UTC) == even_second, file


async def test_command_downloads(deployment, filled, tmp_path):
    await command(deployment, "sync", filled.bucket, tmp_path / "back")
    assert contents(tmp_path / "back") == contents(filled.folder)


async def test_sync_sees_no_change_in_either_direction(deployment, filled):
    for ends in ((filled.folder, filled.bucket), (filled.bucket, filled.folder)):
        report = await command(deployment, "sync", "--dry-run", "--delete", *ends)
        assert (report["replaced"], report["added"], report["deleted"]) == ([], [], [])
        assert report["unchanged"] == len(filled.files)


async def test_sync_sees_one_changed_bit(deployment, filled, tmp_path):
    folder, changed = shutil.copytree(filled.folder, tmp_path / "changed"), [one for one in filled.files if one.data]
    for file in changed:
        (folder / file.path).write_bytes(file.data[:-1] + bytes([file.data[-1] ^ 1]))
    report = await command(deployment, "sync", "--dry-run", folder, filled.bucket)
    assert sorted(report["replaced"]) == [file.path for file in changed]


async def test_console_lists_and_downloads(console, filled):
    if console is None:
        skip_unless_ci("no Chromium or no Playwright on this machine; install Debian's package chromium")
    await console.goto(f"/ui/files/{filled.bucket}/")
    await console.get_by_role("row", name="chunked-put").click()
    await console.keyboard.press("Control+a")
    async with console.expect_download() as download:
        await console.get_by_role("link", name="Download").click()
    with zipfile.ZipFile(await (await download.value).path()) as archive:
        assert {name: archive.read(name) for name in archive.namelist()} == contents(filled.folder)


async def test_rclone_copies_and_checks(deployment, filled, tmp_path):
    await rclone("copy", f"here:{filled.bucket}", tmp_path / "back", here=deployment)
    assert contents(tmp_path / "back") == contents(filled.folder)
    log = await rclone("check", filled.folder, f"here:{filled.bucket}", here=deployment)
    assert f"{len(filled.files)} matching files" in log


async def test_a_synced_folder_passes_rclone_to_a_local_folder_and_a_second_cluster(deployment, tmp_path):
    folder, bucket = tmp_path / "folder", await deployment.bucket()
    files = local_files(folder) + local_files(folder / "deep/down", {"two": 2, "chunk": CHUNK_SIZE_BYTES})
    await command(deployment, "sync", folder, bucket)
    async with deploy(tmp_path / "second", count=1) as second:
        for target in (tmp_path / "local", "there:moved"):
            await rclone("copy", f"here:{bucket}", target, here=deployment, there=second)
            log = await rclone("check", f"here:{bucket}", target, here=deployment, there=second)
            assert f"{len(files)} matching files" in log
        await command(second, "sync", "moved", tmp_path / "moved")
    assert contents(tmp_path / "local") == contents(tmp_path / "moved") == contents(folder)
