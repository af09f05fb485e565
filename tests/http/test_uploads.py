"""Uploads in parts, and copies that move no bytes."""

import asyncio
import random
from collections.abc import Awaitable, Callable

import pytest
from aiohttp import ClientSession

from dynafs.client import DynafsClient
from dynafs.core.files import FileName
from dynafs.core.wire.segments import chunk_id_of
from dynafs.http.shared.download import whole
from dynafs.local.storage.index.stored import stored_record
from dynafs.objects.contents import chunker
from dynafs.objects.contents.chunker import BodyInfo
from dynafs.objects.multipart import joining
from dynafs.objects.multipart.upload_records import LIFETIME_S
from tests.support.clocks import let_time_pass
from tests.support.local_cluster import shares_cluster
from tests.support.waiting import until

KIB = 1 << 10
CHUNK = 64 * KIB


async def make_bucket(session: ClientSession, url: str, name: str) -> None:
    async with session.put(f"{url}/v1/buckets/{name}", json={"chunk_size_bytes": CHUNK}) as response:
        assert response.status == 201


@pytest.fixture
async def bucket(cluster, session: ClientSession) -> str:
    """Return a bucket with small chunks."""
    await make_bucket(session, cluster.url(), "films")
    return "films"


def contents(size_bytes: int) -> bytes:
    return random.Random(size_bytes).randbytes(size_bytes)


async def begin(session: ClientSession, url: str, path: str, **new: object) -> dict[str, object]:
    async with session.post(f"{url}/v1/uploads", json={"bucket": "films", "path": path, **new}) as response:
        assert response.status == 201
        return await response.json()


async def put(session: ClientSession, url: str, upload_id: str, number: int, data: bytes) -> None:
    async with session.put(f"{url}/v1/uploads/{upload_id}/parts/{number}", data=data) as response:
        assert response.status == 201, await response.text()


async def stored_chunks(cluster) -> set[bytes]:
    """Return the ids of all chunks on all disks."""
    pages = [await node.store.scan_chunks(b"", 1000) for node in cluster.nodes.values()]
    return {chunk.chunk_id for page in pages for chunk in page}


@shares_cluster
@pytest.mark.parametrize("sizes", [(2 * CHUNK, CHUNK, 10), (CHUNK, 3 * CHUNK), (1000,), (0,), (5 * CHUNK + 1,)])
async def test_parts_become_the_same_file_as_one_put(cluster, own_bucket, session, sizes: tuple[int, ...]) -> None:
    """Sent in any order through any node; one that is sent again replaces the first. The ETag is that of one PUT."""
    await make_bucket(session, cluster.url(), own_bucket)
    data = contents(sum(sizes))
    upload = await begin(
        session, cluster.url("n1"), "a/b.mp4", bucket=own_bucket, content_type="video/mp4", metadata={"Author": "Ada"}
    )
    starts = [sum(sizes[:i]) for i in range(len(sizes))]
    urls = [cluster.url(name) for name in cluster.names]
    for number in reversed(range(len(sizes))):
        part = data[starts[number] : starts[number] + sizes[number]]
        await put(session, urls[number % 3], upload["id"], number + 1, b"an earlier attempt")
        await put(session, urls[number % 3], upload["id"], number + 1, part)
    async with session.get(f"{urls[1]}/v1/uploads/{upload['id']}") as response:
        assert [part["size_bytes"] for part in (await response.json())["parts"]] == list(sizes)
    for url in urls:  # the second and third time as if the response had been lost
        async with session.post(f"{url}/v1/uploads/{upload['id']}/complete") as response:
            assert response.status == 201, await response.text()
            etag = (await response.json())["etag"]
    async with session.get(cluster.file_url(f"{own_bucket}/a/b.mp4")) as response:
        assert await response.read() == data
        assert response.headers["Content-Type"] == "video/mp4"
        assert response.headers["X-Meta-author"] == "Ada"
    async with session.put(cluster.file_url(f"{own_bucket}/whole"), data=data) as response:
        assert (await response.json())["etag"] == etag


async def test_parts_may_have_any_size(cluster, session, bucket) -> None:
    """Ranges of the file, its description, its copies and the Python client work as with one PUT."""
    sizes = (CHUNK + 1, 100, 5, 3 * CHUNK - 1, 0, 2 * CHUNK + 7, 2 * CHUNK + 7, 9)
    data, position = contents(sum(sizes)), 0
    upload = await begin(session, cluster.url(), "a")
    for number, size in enumerate(sizes, 1):
        await put(session, cluster.url(), upload["id"], number, data[position : position + size])
        position += size
    async with session.post(f"{cluster.url()}/v1/uploads/{upload['id']}/complete") as response:
        assert response.status == 201, await response.text()
        assert (await response.json())["etag"].endswith("-8")
    async with session.get(f"{cluster.url('n2')}/v1/metadata/films/a") as response:
        assert (await response.json())["chunk_count"] == 2 + 1 + 3 + 3 + 3 + 1
    copy = {"from_bucket": "films", "from_path": "a", "to_bucket": "other", "to_path": "b"}
    async with session.post(f"{cluster.url('n2')}/v1/copies", json=copy) as response:
        assert response.status == 201
    async with session.delete(cluster.file_url("films/a")) as response:
        assert response.status == 204
    random_ranges = random.Random(1)
    for _ in range(20):
        start, stop = sorted(random_ranges.sample(range(len(data) + 1), 2))
        headers = {"Range": f"bytes={start}-{stop - 1}"}
        async with session.get(cluster.file_url("other/b", "n3"), headers=headers) as response:
            assert await response.read() == data[start:stop]
    async with DynafsClient(cluster.url()) as client:
        assert await client.get("other", "b") == data


async def test_small_parts_share_chunks(cluster, session, bucket) -> None:
    """Many tiny parts do not make as many tiny chunks."""
    upload = await begin(session, cluster.url(), "a")
    for number in range(1, 40):
        await put(session, cluster.url(), upload["id"], number, bytes([number]) * 2000)
    async with session.post(f"{cluster.url()}/v1/uploads/{upload['id']}/complete") as response:
        assert response.status == 201, await response.text()
    async with session.get(cluster.file_url("films/a", "n2")) as response:
        assert await response.read() == b"".join(bytes([number]) * 2000 for number in range(1, 40))
    assert len(await stored_chunks(cluster)) == 2


@shares_cluster
async def test_incomplete_uploads_are_refused(cluster, own_bucket, session) -> None:
    """A missing part is named; nothing becomes visible."""
    await make_bucket(session, cluster.url(), own_bucket)
    upload = await begin(session, cluster.url(), "a", bucket=own_bucket)
    address = f"{cluster.url()}/v1/uploads/{upload['id']}"

    async def refusal() -> str:
        async with session.post(f"{address}/complete") as response:
            assert response.status == 409
            return (await response.json())["error"]["message"]

    assert "no part yet" in await refusal()
    await put(session, cluster.url(), upload["id"], 3, b"x")
    assert "part 1 is missing" in await refusal()
    await put(session, cluster.url(), upload["id"], 1, b"x" * CHUNK)
    assert "part 2 is missing" in await refusal()
    async with session.get(cluster.file_url(f"{own_bucket}/a")) as response:
        assert response.status == 404
    for path in ("parts/0", "parts/10001", "parts/x"):
        async with session.put(f"{address}/{path}", data=b"x") as response:
            assert response.status == 400
    async with session.delete(address) as response:
        assert response.status == 204
    for path in (address, f"{cluster.url()}/v1/uploads/nothing"):
        async with session.get(path) as response:
            assert response.status == 404


async def test_files_have_a_greatest_size(cluster, session, bucket, monkeypatch) -> None:
    """Also when the client does not announce the size, or sends them in parts."""
    monkeypatch.setattr(chunker, "FILE_CHUNKS_MAX", 3)
    monkeypatch.setattr(joining, "FILE_CHUNKS_MAX", 3)
    for count, status in ((3, 201), (4, 400)):
        async with session.put(cluster.file_url("films/a"), data=whole(contents(count * CHUNK))) as response:
            assert response.status == status
        upload = await begin(session, cluster.url(), "b")
        for number in range(1, count + 1):
            await put(session, cluster.url(), upload["id"], number, contents(CHUNK))
        async with session.post(f"{cluster.url()}/v1/uploads/{upload['id']}/complete") as response:
            assert response.status == status


async def test_copies_share_their_chunks(cluster, session, bucket) -> None:
    """A copy costs no chunk, and stays when its source is deleted; a move leaves one file. A file that is copied to
    itself can get other metadata."""
    data = contents(3 * CHUNK + 5)
    async with session.put(cluster.file_url("films/a"), data=data, headers={"X-Meta-Author": "Ada"}) as response:
        assert response.status == 201
    before = await stored_chunks(cluster)
    copy = {"from_bucket": "films", "from_path": "a", "to_bucket": "other", "to_path": "b"}
    async with session.post(f"{cluster.url('n2')}/v1/copies", json=copy) as response:
        assert response.status == 201
    assert await stored_chunks(cluster) == before != set()
    move = {"from_bucket": "other", "from_path": "b", "to_bucket": "other", "to_path": "c", "is_move": True}
    async with session.post(f"{cluster.url('n3')}/v1/copies", json=move) as response:
        assert response.status == 201
    async with session.delete(cluster.file_url("films/a")) as response:
        assert response.status == 204
    for path, status in (("films/a", 404), ("other/b", 404), ("other/c", 200)):
        async with session.get(cluster.file_url(path)) as response:
            assert response.status == status, path
    async with session.get(cluster.file_url("other/c")) as response:
        assert await response.read() == data
        assert response.headers["X-Meta-author"] == "Ada"
    same = {"from_bucket": "other", "from_path": "c", "to_bucket": "other", "to_path": "c"}
    changes = {"content_type": "video/mp4", "metadata": {"Year": "1843"}}
    async with session.post(f"{cluster.url()}/v1/copies", json={**same, **changes}) as response:
        assert response.status == 201
    async with session.get(cluster.file_url("other/c", "n2")) as response:
        assert await response.read() == data
        assert (response.content_type, response.headers["X-Meta-year"]) == ("video/mp4", "1843")
        assert "X-Meta-author" not in response.headers
    for refused in ({**move, "from_path": "c"}, {**same, "metadata": {"Year": "1843", "year": "1844"}}):
        async with session.post(f"{cluster.url()}/v1/copies", json=refused) as response:
            assert response.status == 400


@shares_cluster
async def test_move_loses_no_concurrent_version(cluster, own_bucket, session) -> None:
    """Only one of them would arrive: like a GET, a copy or a move does not choose."""
    policy = {"consistency": "available", "conflict": "keep-both"}
    async with session.put(f"{cluster.url()}/v1/buckets/{own_bucket}", json=policy) as response:
        assert response.status == 201
    for data in (b"one", b"two"):
        async with session.put(cluster.file_url(f"{own_bucket}/a"), data=data) as response:
            assert response.status == 201
    move = {"from_bucket": own_bucket, "from_path": "a", "to_bucket": own_bucket, "to_path": "b", "is_move": True}
    async with session.post(f"{cluster.url()}/v1/copies", json=move) as response:
        assert response.status == 400
        assert "2 concurrent versions" in await response.text()
    async with session.get(cluster.file_url(f"{own_bucket}/a")) as response:
        assert response.status == 300
        context = response.headers["X-Dynafs-Context"]
    async with session.put(
        cluster.file_url(f"{own_bucket}/a"), data=b"two", headers={"X-Dynafs-Context": context}
    ) as response:
        assert response.status == 201
    async with session.post(f"{cluster.url()}/v1/copies", json=move) as response:
        assert response.status == 201
    for path, status in ((f"{own_bucket}/a", 404), (f"{own_bucket}/b", 200)):
        async with session.get(cluster.file_url(path)) as response:
            assert response.status == status


@shares_cluster
async def test_context_star_replaces_all_siblings(cluster, own_bucket, session) -> None:
    url, policy = cluster.file_url(f"{own_bucket}/a"), {"consistency": "available", "conflict": "keep-both"}
    async with session.put(f"{cluster.url()}/v1/buckets/{own_bucket}", json=policy) as response:
        assert response.status == 201
    for headers, status in (({}, 200), ({}, 300), ({"X-Dynafs-Context": "*"}, 200)):
        async with session.put(url, data=random.randbytes(8), headers=headers) as response:
            assert response.status == 201
        async with session.get(url) as response:
            assert response.status == status


@shares_cluster
async def test_bucket_that_must_be_new_is_made_only_once(cluster, own_bucket, session) -> None:
    new = {"If-None-Match": "*"}
    for headers, status in (({"If-Match": "*"}, 400), (new, 201), (new, 409), ({}, 201)):
        async with session.put(f"{cluster.url()}/v1/buckets/{own_bucket}", json={}, headers=headers) as response:
            assert response.status == status


async def test_forgotten_uploads_expire(cluster, session, bucket, monkeypatch) -> None:
    """A week after their last part, on whichever node owns them."""
    upload = await begin(session, cluster.url(), "a")
    await put(session, cluster.url(), upload["id"], 1, contents(2 * CHUNK))
    let_time_pass(monkeypatch, cluster, (LIFETIME_S + 60) * 1000)
    # Its parts may be deleted one by one from now on: those that are left must not become a file.
    async with session.post(f"{cluster.url()}/v1/uploads/{upload['id']}/complete") as response:
        assert response.status == 404
    for url in map(cluster.url, cluster.names):
        async with session.post(f"{url}/v1/jobs/expiry/start") as response:
            assert response.status == 202
    while await cluster.nodes["n1"].services.uploads.parts(upload["id"]):
        await asyncio.sleep(0.01)


@pytest.fixture
def interrupted(cluster, monkeypatch):
    """Return a function that lets something happen right after, or before, n1 lists the parts of an upload."""

    def interrupt(action: Callable[[], Awaitable[None]], *, is_before: bool = False) -> None:
        uploads = cluster.nodes["n1"].services.uploads
        real_parts = uploads.parts

        async def parts(upload_id: str) -> object:
            monkeypatch.setattr(uploads, "parts", real_parts)
            if is_before:
                await action()
            found = await real_parts(upload_id)
            if not is_before:
                await action()
            return found

        monkeypatch.setattr(uploads, "parts", parts)

    return interrupt


async def until_all_hold_part(cluster, upload_id: str, number: int, size_bytes: int) -> None:
    """Wait for the last owner: a write returns at two of three."""
    key = FileName.of_part(upload_id, number).key

    def holds(node) -> bool:
        return [one.size_bytes for one in stored_record(node.store.read_record(key)).files] == [size_bytes]

    await until(lambda: all(map(holds, cluster.nodes.values())))


async def test_part_replaced_during_completion_is_noticed(cluster, session, bucket, interrupted) -> None:
    """The new part may have a size that fits no file; nothing becomes visible."""
    upload = await begin(session, cluster.url(), "a")
    for number in (1, 2):
        await put(session, cluster.url(), upload["id"], number, contents(CHUNK))

    async def replace() -> None:
        await put(session, cluster.url("n2"), upload["id"], 1, b"x" * 100)
        await until_all_hold_part(cluster, upload["id"], 1, 100)

    interrupted(replace)
    async with session.post(f"{cluster.url()}/v1/uploads/{upload['id']}/complete") as response:
        assert response.status == 409
        assert "part 1 was replaced" in await response.text()
    async with session.get(cluster.file_url("films/a")) as response:
        assert response.status == 404


@pytest.mark.parametrize("size_bytes", [CHUNK, 2 * CHUNK], ids=["inline", "in chunks"])
async def test_owner_that_is_late_with_a_replaced_part_gives_the_listed_one(
    cluster, session, bucket, interrupted, monkeypatch, size_bytes: int
) -> None:
    """The file is the same as if the new part had come after the completion, and has references of its own."""
    upload_id, parts = (await begin(session, cluster.url(), "a"))["id"], (contents(size_bytes), contents(CHUNK - 1))
    for number, data in enumerate(parts, 1):
        await put(session, cluster.url(), upload_id, number, data)
    await until_all_hold_part(cluster, upload_id, 1, size_bytes)
    records, may_store = cluster.nodes["n1"].services.record_service, asyncio.Event()
    merge, part_key = records.merge_record, FileName.of_part(upload_id, 1).key

    async def merge_late(key: bytes, *rest: object, **named: object) -> None:
        if key == part_key:
            await may_store.wait()
        await merge(key, *rest, **named)

    monkeypatch.setattr(records, "merge_record", lambda *some, **named: asyncio.create_task(merge_late(*some, **named)))
    interrupted(lambda: put(session, cluster.url("n2"), upload_id, 1, b"x" * 100))
    async with session.post(f"{cluster.url()}/v1/uploads/{upload_id}/complete") as response:
        may_store.set()
        assert response.status == 201, await response.text()
    async with session.get(cluster.file_url("films/a", "n2")) as response:
        assert await response.read() == b"".join(parts)
    file_key, chunk_id = FileName("films", "a").key, chunk_id_of(parts[0][:CHUNK])
    rows = [cluster.rows(name).read("references") for name in cluster.names]
    assert sum(any(row.startswith(chunk_id) and file_key in value for row, value in one.items()) for one in rows) >= 2


async def test_upload_completed_twice_at_once_makes_one_version(cluster, session, bucket, interrupted) -> None:
    """The slower request returns the result of the faster one, and does not replace what was stored since."""
    upload = await begin(session, cluster.url(), "a")
    await put(session, cluster.url(), upload["id"], 1, contents(2 * CHUNK))
    results = []

    async def complete(node: str) -> None:
        async with session.post(f"{cluster.url(node)}/v1/uploads/{upload['id']}/complete") as response:
            assert response.status == 201, await response.text()
            results.append(await response.json())

    async def complete_and_replace() -> None:
        await complete("n2")
        async with session.put(cluster.file_url("films/a"), data=b"newer") as response:
            assert response.status == 201

    interrupted(complete_and_replace)
    await complete("n1")
    assert results[0] == results[1]
    async with session.get(cluster.file_url("films/a")) as response:
        assert await response.read() == b"newer"


async def test_completion_under_way_is_named(cluster, session, bucket, monkeypatch) -> None:
    """The error of the other request says what it waits for, in words that fit what its client has sent."""
    upload = await begin(session, cluster.url(), "a")
    await put(session, cluster.url(), upload["id"], 1, contents(CHUNK))
    committer, refusals = cluster.nodes["n1"].services.assembly.committer, []
    commit = committer.commit

    async def complete(node: str) -> tuple[int, dict[str, object]]:
        async with session.post(f"{cluster.url(node)}/v1/uploads/{upload['id']}/complete") as response:
            return response.status, await response.json()

    async def commit_slowly(key: bytes, *rest: object, **named: object) -> object:
        if key == FileName("films", "a").key:
            refusals.append(await complete("n2"))
        return await commit(key, *rest, **named)

    monkeypatch.setattr(committer, "commit", commit_slowly)
    assert (await complete("n1"))[0] == 201
    [(status, body)] = refusals
    assert (status, body["error"]["code"]) == (409, "request_under_way")
    assert "the completion of this upload is under way" in body["error"]["message"]


async def test_upload_aborted_during_completion_makes_no_file(cluster, session, bucket, interrupted) -> None:
    """Not even of a part that was on its way and arrives after the others were deleted."""
    upload = await begin(session, cluster.url(), "a")
    for number in (1, 2):
        await put(session, cluster.url(), upload["id"], number, contents(CHUNK))
    uploads = cluster.nodes["n2"].services.uploads
    begun = await uploads.find(upload["id"])

    async def abort() -> None:
        async with session.delete(f"{cluster.url('n2')}/v1/uploads/{upload['id']}") as response:
            assert response.status == 204
        await uploads.put_part(upload["id"], 1, begun, BodyInfo(), whole(contents(CHUNK)))

    interrupted(abort, is_before=True)
    async with session.post(f"{cluster.url()}/v1/uploads/{upload['id']}/complete") as response:
        assert response.status == 404
    async with session.get(cluster.file_url("films/a")) as response:
        assert response.status == 404


async def status_of(request) -> int:
    async with request as response:
        return response.status


@pytest.mark.parametrize("headers", [{}, {"Idempotency-Key": "one"}, {"If-None-Match": "*"}], ids=str)
async def test_abort_just_before_the_commit_wins(cluster, session, bucket, monkeypatch, headers) -> None:
    """The completion has read the upload and all its parts by then."""
    upload = await begin(session, cluster.url(), "a")
    await put(session, cluster.url(), upload["id"], 1, contents(2 * CHUNK))
    path, aborts = f"/v1/uploads/{upload['id']}", []

    async def abort(*_: object, **__: object) -> None:
        aborts.append(await status_of(session.delete(cluster.url("n2") + path)))

    monkeypatch.setattr(cluster.nodes["n1"].services.quotas, "check", abort)
    completion = await status_of(session.post(f"{cluster.url()}{path}/complete", headers=headers))
    assert (aborts, completion) == ([204], 404)
    assert await status_of(session.get(cluster.file_url("films/a"))) == 404


@shares_cluster
async def test_only_an_incomplete_upload_can_be_aborted(cluster, own_bucket, session) -> None:
    """A complete one keeps its result for retries. One whose condition has failed is still open."""
    await make_bucket(session, cluster.url(), own_bucket)
    for completion, abort, retry in (201, 404, 201), (412, 204, 404):
        upload = await begin(session, cluster.url(), "a", bucket=own_bucket)
        await put(session, cluster.url(), upload["id"], 1, contents(CHUNK))
        url, headers = f"{cluster.url()}/v1/uploads/{upload['id']}", {"If-None-Match": "*"}
        assert await status_of(session.post(f"{url}/complete", headers=headers)) == completion
        assert await status_of(session.delete(url)) == abort
        assert await status_of(session.post(f"{url}/complete", headers=headers)) == retry
