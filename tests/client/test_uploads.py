"""`DynafsClient.upload`, `copy` and `move` against real nodes."""

import os
from collections.abc import AsyncIterator
from functools import partial
from itertools import pairwise
from pathlib import Path
from typing import ClassVar

import pytest

from dynafs.api.uploads import NewUpload, UploadPart
from dynafs.client import DynafsClient, part_upload
from dynafs.client.part_upload import plan_parts
from dynafs.errors import ServerRefused, SourceChanged
from tests.support.local_cluster import shares_cluster

KIB = 1 << 10


@pytest.fixture
def small_parts(monkeypatch: pytest.MonkeyPatch) -> int:
    """Let parts have one chunk, so that small files have several; return that size."""
    monkeypatch.setattr(part_upload, "PART_SIZE_BYTES", 4 << 20)
    return 4 << 20


@pytest.mark.parametrize(
    ("size_bytes", "unit_bytes", "count", "part_bytes"),
    [(0, KIB, 1, 0), (1, KIB, 1, 1), (16 << 20, KIB, 1, 16 << 20), ((16 << 20) + 1, KIB, 2, 16 << 20),
     (10**12, 1 << 20, 9935, 96 << 20)],
)  # fmt: skip
def test_parts_cover_the_file(size_bytes: int, unit_bytes: int, count: int, part_bytes: int) -> None:
    """Without a gap, no more than a node takes, all but the last a multiple of the unit."""
    parts = plan_parts(size_bytes, unit_bytes)
    assert (len(parts), parts[0].stop, parts[-1].stop) == (count, part_bytes, size_bytes)
    assert all(part.stop == after.start and part.stop % unit_bytes == 0 for part, after in pairwise(parts))


class Sending(DynafsClient):
    """A client that lists the parts that it sends."""

    sent: ClassVar[list[int]] = []

    async def put_part(self, upload_id: str, number: int, *rest: object) -> UploadPart:
        self.sent.append(number)
        return await super().put_part(upload_id, number, *rest)


async def test_an_upload_survives_a_node_and_goes_on(cluster, tmp_path: Path, small_parts: int) -> None:
    """A node dies in the middle: the upload ends well. One that was cut off sends only what is missing."""
    source, contents, begun = tmp_path / "film", os.urandom(9 * small_parts + 5), []
    source.write_bytes(contents)
    async with Sending(cluster.url("n1")) as client:
        earlier = await client.begin_upload(NewUpload(bucket="demo", path="film"))
        for number, part in ((1, contents[:small_parts]), (2, os.urandom(small_parts))):
            await client.put_part(earlier.id, number, partial(pieces, part), small_parts)
        await cluster.stop("n3")
        client.sent.clear()
        progress: list[int] = []
        stored = await client.upload(
            "demo", "film", source, resume=earlier.id, on_begin=begun.append, on_progress=progress.append
        )
        assert (begun, sum(progress), stored.size_bytes) == ([], len(contents), len(contents))
        assert {*client.sent} == {*range(2, 11)}, "the first part is stored, the second had other contents"
        assert await client.get("demo", "film") == contents
        await client.upload("demo", "film", source, resume=earlier.id, on_begin=begun.append)
        assert len(begun) == 1, "an upload that is complete does not go on"


@shares_cluster
async def test_type_comes_from_the_name_unless_it_is_given(
    cluster, own_bucket, tmp_path: Path, small_parts: int
) -> None:
    """By whichever way a file is stored."""
    source = tmp_path / "source"
    source.write_bytes(os.urandom(small_parts + 1))
    async with DynafsClient(cluster.url("n1")) as client:
        await client.put(own_bucket, "a.jpg", b"x")
        await client.upload(own_bucket, "b.jpg", source)
        begun = await client.begin_upload(NewUpload(bucket=own_bucket, path="c.jpg"))
        await client.put(own_bucket, "d.jpg", b"x", content_type="a/b")
        found = [(await client.describe(own_bucket, path)).content_type for path in ("a.jpg", "b.jpg", "d.jpg")]
        assert [*found, begun.content_type] == ["image/jpeg", "image/jpeg", "a/b", "image/jpeg"]


async def pieces(part: bytes) -> AsyncIterator[bytes]:
    yield part


@shares_cluster
async def test_a_file_that_changes_is_not_stored(cluster, own_bucket, tmp_path: Path, small_parts: int) -> None:
    """Neither half of one state nor half of the other; the parts are deleted."""
    source, begun = tmp_path / "log", []
    source.write_bytes(os.urandom(5 * small_parts))

    def change(_: int) -> None:
        source.write_bytes(b"short")

    async with DynafsClient(cluster.url()) as client:
        with pytest.raises(SourceChanged):
            await client.upload(own_bucket, "log", source, on_begin=begun.append, on_progress=change)
        for wanted in (client.show_upload(begun[0]), client.get(own_bucket, "log")):
            with pytest.raises(ServerRefused) as caught:
                await wanted
            assert caught.value.status == 404


@shares_cluster
async def test_copies_and_moves(cluster, own_bucket) -> None:
    """A copy leaves the source, a move does not; a missing source is an error."""
    async with DynafsClient(cluster.url()) as client:
        await client.put(own_bucket, "a", b"contents", content_type="text/plain")
        await client.copy(own_bucket, "a", f"{own_bucket}-copy", "b")
        await client.move(own_bucket, "a", own_bucket, "c")
        assert await client.get(f"{own_bucket}-copy", "b") == b"contents"
        assert await client.get(own_bucket, "c") == b"contents"
        with pytest.raises(ServerRefused) as caught:
            await client.move(own_bucket, "a", own_bucket, "d")
        assert caught.value.remote_code == "not_found"
