"""Uploads in parts as S3 has them: chosen parts, MD5 ETags, listings of what is open."""

import hashlib
import random

import msgspec
import pytest

from dynafs.core.files import FileName, Version
from dynafs.errors import PartInvalid, PartOrderInvalid, PartsIncomplete, PartTooSmall
from dynafs.http.shared.download import whole
from dynafs.objects.contents.chunker import BodyInfo, UploadPlan
from dynafs.objects.contents.publish import WriteTarget
from dynafs.objects.multipart.open_uploads import OpenUpload
from dynafs.objects.multipart.part_choice import Completion, WantedPart
from dynafs.objects.multipart.upload_records import UploadSession
from dynafs.services import Services
from tests.support.local_cluster import shares_cluster

CHUNK = 64 << 10


async def begin(services: Services, bucket: str, path: str, began_unix_ms: int | None = None, **fields: object) -> str:
    session = UploadSession(
        bucket=bucket,
        path=path,
        content_type="video/mp4",
        chunk_size_bytes=CHUNK,
        has_md5_etags=True,
        is_listed=True,
        began_unix_ms=began_unix_ms or services.clock.wall_ms(),
        **fields,
    )
    await services.buckets.find_or_make(bucket)
    return await services.uploads.begin(session)


async def put(services: Services, upload_id: str, number: int, data: bytes) -> Version:
    session = await services.uploads.find(upload_id)
    return await services.uploads.put_part(upload_id, number, session, BodyInfo(len(data)), whole(data))


async def complete(services: Services, upload_id: str, wanted: Completion) -> UploadSession:
    session = await services.uploads.find(upload_id)
    return await services.uploads.complete(upload_id, session, WriteTarget(session.name, services.own_quorum), wanted)


@shares_cluster
@pytest.mark.everyday
async def test_file_has_the_listed_parts_and_their_md5s(cluster, own_bucket) -> None:
    """All others are dropped. Metadata and headers of the beginning and of the end reach the file; a second completion
    returns the result of the first, even with another list."""
    here, there = cluster.nodes["n1"].services, cluster.nodes["n2"].services
    upload_id = await begin(here, own_bucket, "a", metadata={"author": "Ada", "Cache-Control": "no-store"})
    parts = {number: random.Random(number).randbytes(size) for number, size in ((1, 9), (3, CHUNK + 1), (7, 70_000))}
    etags = {number: (await put(here, upload_id, number, data)).etag for number, data in parts.items()}
    assert etags == {number: hashlib.md5(data).hexdigest() for number, data in parts.items()}
    wanted = Completion(
        [WantedPart(3, etags[3]), WantedPart(7)], describe=lambda some: {"sizes": f"{[one.size_bytes for one in some]}"}
    )
    done = await complete(there, upload_id, wanted)
    md5s = hashlib.md5(parts[3]).digest() + hashlib.md5(parts[7]).digest()
    assert done.etag == f"{hashlib.md5(md5s).hexdigest()}-2"
    assert await complete(here, upload_id, Completion([WantedPart(1)])) == done
    version = await there.files.newest(FileName(own_bucket, "a"), there.own_quorum)
    assert (version.etag, version.size_bytes) == (done.etag, CHUNK + 1 + 70_000)
    assert version.user_metadata == {"author": "Ada", "sizes": f"[{CHUNK + 1}, 70000]"}
    assert version.header_fields["Cache-Control"] == "no-store"
    download = await there.files.open(FileName(own_bucket, "a"), version, [(0, version.size_bytes)])
    assert b"".join([bytes(piece.data) async for piece in download.pieces()]) == parts[3] + parts[7]


@shares_cluster
async def test_wrong_lists_are_refused_by_kind(cluster, own_bucket) -> None:
    """Each with the number of the part. Nothing is lost: the right list still completes the upload."""
    services = cluster.nodes["n1"].services
    upload_id = await begin(services, own_bucket, "a")
    for number in (1, 2, 3):
        await put(services, upload_id, number, bytes(10 * number))
    for wanted, error in (
        (Completion([]), PartsIncomplete),
        (Completion([WantedPart(2), WantedPart(1)]), PartOrderInvalid),
        (Completion([WantedPart(2), WantedPart(2)]), PartOrderInvalid),
        (Completion([WantedPart(1), WantedPart(4)]), PartInvalid),
        (Completion([WantedPart(1, "0" * 32)]), PartInvalid),
        (Completion([WantedPart(1), WantedPart(3)], part_size_bytes_min=11), PartTooSmall),
    ):
        with pytest.raises(error) as caught:
            await complete(services, upload_id, wanted)
        assert type(caught.value) is error
    done = await complete(services, upload_id, Completion([WantedPart(2), WantedPart(3)], part_size_bytes_min=11))
    assert done.size_bytes == 50


@shares_cluster
async def test_open_uploads_are_listed_by_path_and_time(cluster, own_bucket) -> None:
    """In pages, from any node, with common prefixes; completed and aborted ones are not."""
    services, other = cluster.nodes["n1"].services, cluster.nodes["n2"].services
    now_ms = services.clock.wall_ms()
    long = "z" * 1024
    ids = [
        await begin(services, own_bucket, path, now_ms + later)
        for path, later in (("b/2", 2), ("b/2", 1), ("b", 0), ("b/1", 0), ("c", 0), ("d", 0), (long, 0))
    ]
    await put(services, ids[4], 1, b"x")
    await complete(services, ids[4], Completion())
    await services.uploads.abort(ids[5])
    expected = [
        OpenUpload("b", ids[2]),
        OpenUpload("b/1", ids[3]),
        OpenUpload("b/2", ids[1]),
        OpenUpload("b/2", ids[0]),
    ]
    list_some = other.open_uploads.page
    assert await list_some(own_bucket, "", "", None, 10) == ([*expected, OpenUpload(long, ids[6])], False)
    assert expected[2].began_unix_ms == now_ms + 1
    assert await list_some(own_bucket, "b/", "", None, 2) == (expected[1:3], True)
    assert await list_some(own_bucket, "b/", "", expected[2], 2) == (expected[3:], False)
    assert await list_some(own_bucket, "b", "", OpenUpload("b/2", ""), 9) == ([], False)
    assert await list_some(own_bucket, "b", "/", None, 9) == ([expected[0], OpenUpload("b/", "")], False)
    assert await list_some(own_bucket, "", "/", OpenUpload("b/", ""), 9) == ([OpenUpload(long, ids[6])], False)
    assert await list_some("t", "", "", None, 9) == ([], False)
    # The marker is a file here, no common prefix: the delimiter is in the prefix.
    assert await list_some(own_bucket, "b", "b", OpenUpload("b", ""), 9) == (expected[1:], False)


@shares_cluster
@pytest.mark.parametrize("delimiter", ["a", "0", "7", "\0", "-"])
async def test_open_uploads_are_folded_by_their_paths_alone(cluster, own_bucket, delimiter: str) -> None:
    """Not by what else their internal names have. Pages of any size show every entry once."""
    services = cluster.nodes["n1"].services
    paths = ["-x", "0", "7a", "7b", "x", "xa", "xay", "xa-", "z7", "z70"]
    ids = {path: await begin(services, own_bucket, path) for path in paths}
    expected = list(
        dict.fromkeys(
            OpenUpload(path[: path.index(delimiter) + 1], "") if delimiter in path else OpenUpload(path, ids[path])
            for path in sorted(paths)
        )
    )
    for most in (1, 2, 3, 10):
        found, after, is_truncated = list[OpenUpload](), None, True
        while is_truncated:
            page, is_truncated = await services.open_uploads.page(own_bucket, "", delimiter, after, most)
            found, after = found + page, page[-1]
        assert found == expected, most


@shares_cluster
async def test_parts_are_listed_in_pages(cluster, own_bucket) -> None:
    services = cluster.nodes["n1"].services
    upload_id = await begin(services, own_bucket, "a")
    for number in (1, 5, 9_999, 10_000):
        await put(services, upload_id, number, b"x")
    assert [number for number, _ in await services.uploads.parts(upload_id, 1, 2)] == [5, 9_999]
    assert [number for number, _ in await services.uploads.parts(upload_id, 9_999)] == [10_000]


@pytest.mark.parametrize(
    ("start", "stop", "stored_chunks"),
    [(0, 5 * CHUNK, 0), (CHUNK, 3 * CHUNK, 0), (4 * CHUNK, 5 * CHUNK + 9, 0), (CHUNK - 1, 3 * CHUNK + 1, 2),
     (10, 20, 0), (CHUNK + 5, 2 * CHUNK, 0), (1, 5 * CHUNK + 9, 1)],
)  # fmt: skip
async def test_ranges_of_files_become_parts(cluster, start: int, stop: int, stored_chunks: int) -> None:
    """Whole chunks are used as they are, of the edges new ones are made. They stay when the source is deleted."""
    services = cluster.nodes["n1"].services
    data, name = random.Random(1).randbytes(5 * CHUNK + 9), FileName("s", "source")
    await services.buckets.find_or_make("s")
    source = (
        await services.uploader.upload(UploadPlan(WriteTarget(name, services.own_quorum), CHUNK), whole(data))
    ).version
    upload_id = await begin(services, "s", "a")
    before = await chunk_ids(cluster)
    session = await services.uploads.find(upload_id)
    part = await services.uploads.copy_part(upload_id, 2, session, name, source, start, stop)
    assert len(await chunk_ids(cluster) - before) == stored_chunks
    assert part.size_bytes == stop - start
    await services.files.delete(name, services.own_quorum)
    first = await put(services, upload_id, 1, b"first")
    done = await complete(services, upload_id, Completion([WantedPart(1, first.etag), WantedPart(2, part.etag)]))
    version = await services.files.newest(FileName("s", "a"), services.own_quorum)
    assert done.etag == version.etag
    assert done.etag.endswith("-2")
    download = await services.files.open(FileName("s", "a"), version, [(0, version.size_bytes)])
    assert b"".join([bytes(piece.data) async for piece in download.pieces()]) == b"first" + data[start:stop]


async def chunk_ids(cluster) -> set[bytes]:
    """Return the chunks that are stored at any node."""
    pages = [await node.store.scan_chunks(b"", 1000) for node in cluster.nodes.values()]
    return {chunk.chunk_id for page in pages for chunk in page}


def test_encrypted_session_keeps_its_stored_field_name():
    """Under any other name, an upload that 0.4.0 began would continue in plain text."""
    plain = {"bucket": "b", "path": "f", "content_type": "", "chunk_size_bytes": 1, "began_unix_ms": 1}
    stored = plain | {"seal": [1, 7, b"salt", b"key", []]}
    session = msgspec.msgpack.decode(msgspec.msgpack.encode(stored), type=UploadSession)
    assert session.envelope.key_id == 7
    assert msgspec.msgpack.decode(msgspec.msgpack.encode(session)) == stored
