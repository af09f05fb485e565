"""Requests that are repeated: what is, how often, and what happens to progress and to half a download."""

import asyncio

import pytest

from dynafs.client import DynafsClient
from dynafs.client.requests import retries
from dynafs.client.requests.retries import asks_for_patience, delete_with_retries, for_each, with_retries
from dynafs.core.files.version import etag_of
from dynafs.core.wire.segments import chunk_id_of
from dynafs.errors import ContentMismatch, DynafsError, ServerRefused, ServerUnreachable
from tests.support.native.odd_servers import answering

pytestmark = pytest.mark.everyday

BUSY, MISSING = ServerRefused(503, "overloaded", "busy", {}), ServerRefused(404, "not_found", "none", {})
GONE = ServerUnreachable("gone")


@pytest.fixture(autouse=True)
def _no_pauses(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(retries, "PAUSES_S", (0.0, 0.0))


@pytest.mark.parametrize(
    ("errors", "is_temporary", "calls"),
    [([BUSY, GONE], retries.may_pass, 3), ([BUSY, GONE, BUSY], retries.may_pass, 3), ([MISSING], retries.may_pass, 1),
     ([GONE], asks_for_patience, 1), ([BUSY], asks_for_patience, 2)],
)  # fmt: skip
async def test_only_temporary_errors_are_repeated(errors: list[DynafsError], is_temporary, calls: int) -> None:
    """The last error is raised."""
    left, count = list(errors), 0

    async def action() -> str:
        nonlocal count
        count += 1
        if left:
            raise left.pop(0)
        return "done"

    if calls > len(errors):
        assert await with_retries(action, is_temporary) == "done"
    else:
        with pytest.raises(type(errors[-1])):
            await with_retries(action, is_temporary)
    assert count == calls


@pytest.mark.parametrize(("errors", "is_deleted"), [([BUSY, MISSING], True), ([MISSING], False)])
async def test_repeated_delete_does_not_miss_what_it_deleted(errors: list[DynafsError], is_deleted: bool) -> None:
    """Only the first attempt can say that there was no file."""
    left = list(errors)

    async def delete() -> None:
        raise left.pop(0)

    if is_deleted:
        await delete_with_retries(delete)
    else:
        with pytest.raises(ServerRefused, match="none"):
            await delete_with_retries(delete)
    assert left == []


async def test_the_first_exception_cancels_the_others() -> None:
    """No more than the given number run at the same time."""
    running, most, done = 0, 0, []

    async def action(number: int) -> None:
        nonlocal running, most
        running += 1
        most = max(most, running)
        try:
            await asyncio.sleep(0 if number < 5 else 3600)
            if number == 4:
                raise GONE
            done.append(number)
        finally:
            running -= 1

    with pytest.raises(ServerUnreachable):
        await for_each(range(100), action, 3)
    assert (running, most, done) == (0, 3, [0, 1, 2, 3])


@pytest.mark.parametrize("rest", [b"def", b"xyz"])
async def test_a_download_goes_on_where_it_broke_off(rest: bytes) -> None:
    """The bytes of both responses are compared with the ETag together."""
    fields = b'ETag: "%s"\r\nX-Dynafs-Version: v1\r\n' % etag_of([chunk_id_of(b"abcdef")]).encode()
    half = b"HTTP/1.1 200 OK\r\nContent-Length: 6\r\n" + fields + b"\r\nabc"
    other = (
        b"HTTP/1.1 206 Partial Content\r\nContent-Range: bytes 3-5/6\r\nContent-Length: 3\r\n" + fields + b"\r\n" + rest
    )
    found = bytearray()
    async with answering(half, other) as url, DynafsClient(url, is_ring_aware=False) as client:
        if rest == b"def":
            assert (await client.download("demo", "f", found.extend)).version == "v1"
            assert found == b"abcdef"
        else:
            with pytest.raises(ContentMismatch):
                await client.download("demo", "f", found.extend)


async def test_a_download_takes_no_bytes_of_a_replaced_null_version() -> None:
    half = b'HTTP/1.1 200 OK\r\nContent-Length: 6\r\nETag: "old-2"\r\nX-Dynafs-Version: v1\r\n\r\nabc'
    other = (
        b"HTTP/1.1 206 Partial Content\r\nContent-Range: bytes 3-5/6\r\nContent-Length: 3\r\n"
        b'ETag: "new-2"\r\nX-Dynafs-Version: v2\r\n\r\nDEF'
    )
    found = bytearray()
    async with answering(half, other) as url, DynafsClient(url, is_ring_aware=False) as client:
        with pytest.raises(ContentMismatch, match="replaced during the download"):
            await client.download("demo", "f", found.extend, version_id="null")
    assert found == b"abc"
