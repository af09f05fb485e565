"""ETags that are the MD5 of the contents, for uploads that ask for them."""

import hashlib
import random
from pathlib import Path

import pytest
from aiohttp import ClientSession

from dynafs.cli.files.checksums import Checksums
from dynafs.cli.files.comparison import Comparison, Folder, list_folder
from dynafs.cli.files.local_tree import LocalFile, state_of
from dynafs.client import DynafsClient
from dynafs.core.files import BucketPolicy, FileName, Version
from dynafs.errors import DigestMismatch
from dynafs.http.shared.download import whole
from dynafs.local.threads.pool import HANDED_SIZE_BYTES_MIN
from dynafs.objects.contents import digests
from dynafs.objects.contents.chunker import BodyInfo, UploadPlan
from dynafs.objects.contents.digests import ExpectedDigest
from dynafs.objects.contents.publish import WriteTarget
from tests.support.local_cluster import shares_cluster

KIB = 1 << 10
CHUNK = 128 * KIB


async def store(cluster, bucket: str, path: str, data: bytes, size_bytes: int | None, **plan: object) -> Version:
    services = cluster.nodes["n1"].services
    await services.buckets.find_or_make(bucket)
    wanted = UploadPlan(
        WriteTarget(FileName(bucket, path), services.own_quorum), CHUNK, BodyInfo(size_bytes, has_md5_etag=True, **plan)
    )
    return (await services.uploader.upload(wanted, whole(data))).version


@shares_cluster
@pytest.mark.parametrize("size", [0, 5, 64 * KIB, 64 * KIB + 1, CHUNK, 3 * CHUNK + 7])
async def test_etag_is_the_md5_of_the_body(cluster, own_bucket, session: ClientSession, size: int) -> None:
    """Whether or not its size was announced. It stays with copies, which may have other metadata, and the client
    compares what it reads with it."""
    data = random.Random(size).randbytes(size)
    md5 = hashlib.md5(data).hexdigest()
    for path, announced in (("a", size), ("b", None)):
        version = await store(cluster, own_bucket, path, data, announced, metadata={"year": "1843"})
        assert (version.etag, version.user_metadata) == (md5, {"year": "1843"})
    copy = {
        "from_bucket": own_bucket,
        "from_path": "a",
        "to_bucket": own_bucket,
        "to_path": "c",
        "metadata": {"year": "1844"},
    }
    async with session.post(f"{cluster.url()}/v1/copies", json=copy) as response:
        assert (await response.json())["etag"] == md5
    async with session.get(cluster.file_url(f"{own_bucket}/c", "n2")) as response:
        assert response.headers["ETag"] == f'"{md5}"'
    async with DynafsClient(cluster.url("n3")) as client, client.open(own_bucket, "c") as file:
        assert b"".join([piece async for piece in file.pieces()]) == data


@shares_cluster
async def test_wrong_digests_are_found_in_threads_too(cluster, own_bucket) -> None:
    """The MD5 that the client announces and the one of the ETag are the same hash."""
    data = random.Random(1).randbytes(3 * CHUNK + 7)
    right = (
        ExpectedDigest("a", "md5", hashlib.md5(data).digest()),
        ExpectedDigest("b", "sha-256", hashlib.sha256(data).digest()),
    )
    await store(cluster, own_bucket, "a", data, None, expected=right)
    with pytest.raises(DigestMismatch):
        await store(cluster, own_bucket, "a", data[:-1] + b"\0", None, expected=right)


async def test_pieces_are_hashed_in_order_whether_in_a_thread_or_not() -> None:
    pieces = [random.Random(number).randbytes(HANDED_SIZE_BYTES_MIN - number % 2) for number in range(20)]
    body = digests.BodyDigests((), has_md5=True)
    for piece in pieces:
        await body.add(piece)
    await body.check()
    assert body.md5 == hashlib.md5(b"".join(pieces)).digest()


@shares_cluster
async def test_sync_finds_equal_files_by_their_md5(cluster, own_bucket, tmp_path: Path) -> None:
    data, path = b"x" * (CHUNK + 1), tmp_path / "a"
    path.write_bytes(data)
    await store(cluster, own_bucket, "a", data, None)
    folder = Folder(own_bucket, "")
    async with DynafsClient(cluster.url("n2")) as client:
        comparison = Comparison(client, folder, BucketPolicy(r=2, w=2), Checksums(tmp_path / "checksums"))
        remote = await list_folder(client, folder)
        assert await comparison.equal_names({"a": LocalFile(str(path), state_of(str(path)))}, remote) == {"a"}
        path.write_bytes(b"y" * len(data))
        assert await comparison.equal_names({"a": LocalFile(str(path), state_of(str(path)))}, remote) == set()
