"""A move deletes only the version that it has copied, whatever happens between its steps."""

import asyncio
from contextlib import AsyncExitStack, asynccontextmanager, suppress

import msgspec
import pytest

from dynafs.api.buckets import NewBucket
from dynafs.client import DynafsClient
from dynafs.core.files import FileName
from dynafs.core.files.history.changes import SetTags
from dynafs.core.files.versioning import VersioningMode
from dynafs.errors import Overloaded, ServerRefused
from dynafs.objects.contents.outcomes import Attempt

BODY = b"the only copy"
KINDS = ("plain", "versioned", "suspended", "available", "keep-both")
POLICIES = {
    "available": NewBucket(consistency="available", r=2, w=2),
    "keep-both": NewBucket(consistency="available", conflict="keep-both", r=2, w=2),
}
MODES = {"versioned": [VersioningMode.ENABLED], "suspended": [VersioningMode.ENABLED, VersioningMode.SUSPENDED]}


class Site:
    """Three nodes with a bucket of each kind, a mover at each node, and a last client that writes and reads."""

    def __init__(self, cluster, clients, monkeypatch):
        self.services, self.clients = [node.services for node in cluster.nodes.values()], clients
        self.monkeypatch = monkeypatch

    async def put(self, *files, body=BODY, **options):
        for file in files:
            await self.clients[-1].put(*file.split("/"), body, **options)

    async def move(self, node, source, target, **options):
        """Return "moved", or the code of the refusal."""
        try:
            await self.clients[node].move(*source.split("/"), *target.split("/"), **options)
        except ServerRefused as error:
            return error.remote_code
        return "moved"

    async def contents(self, *files):
        found = {}
        for file in files:
            with suppress(ServerRefused):
                found[file] = await self.clients[-1].get(*file.split("/"))
        return found

    @asynccontextmanager
    async def interrupted(self, node, source, action, when="after the copy"):
        """Run an action within the next move through a node. A move reads its source a second time after the copy."""
        files, reads = self.services[node].files, []
        read = files.read

        async def read_and_act(name, policy):
            reads.append(str(name))
            is_due = reads[-1] == source and reads.count(source) == 2
            if is_due and when == "after the copy":
                await action()
            record = await read(name, policy)
            if is_due and when == "before the delete":
                await action()
            return record

        with self.monkeypatch.context() as patch:
            patch.setattr(files, "read", read_and_act)
            yield
        assert reads.count(source) >= 2

    async def move_halfway(self, source, target, key):
        async def fail():
            raise Overloaded("the delete fails")

        async with self.interrupted(0, source, fail):
            assert await self.move(0, source, target, request_key=key) == "overloaded"


@pytest.fixture
async def site(make_cluster, monkeypatch):
    cluster = make_cluster(timeouts={"request_s": 30.0})
    await cluster.start()
    async with AsyncExitStack() as stack:
        urls = [cluster.url(name) for name in (*cluster.names, "n3")]
        clients = [await stack.enter_async_context(DynafsClient(url)) for url in urls]
        site = Site(cluster, clients, monkeypatch)
        for kind in KINDS:
            await clients[0].make_bucket(kind, POLICIES.get(kind))
            for mode in MODES.get(kind, ()):
                await site.services[0].versioning.set_mode(kind, mode)
        yield site


@pytest.mark.parametrize("when", ["after the copy", "before the delete"])
@pytest.mark.parametrize("count", [2, 3])
async def test_moves_in_a_ring_leave_the_file(site, count, when):
    """All names have the same contents, and no move deletes before all have copied."""
    for buckets in [*([kind] * count for kind in KINDS), ["available", "plain", "keep-both"][:count]]:
        files = [f"{bucket}/{len(set(buckets))}-{number}" for number, bucket in enumerate(buckets)]
        await site.put(*files)
        barrier = asyncio.Barrier(count)
        async with AsyncExitStack() as stack:
            for node, file in enumerate(files):
                await stack.enter_async_context(site.interrupted(node, file, barrier.wait, when))
            results = await asyncio.gather(*(site.move(i, files[i], files[(i + 1) % count]) for i in range(count)))
        assert set(results) <= {"moved", "file_changed"}
        assert set((await site.contents(*files)).values()) == {BODY}, buckets


@pytest.mark.parametrize("when", ["after the copy", "before the delete"])
async def test_file_that_is_moved_back_during_its_move_stays(site, when):
    found = {}
    for kind in KINDS:
        a, b = f"{kind}/a", f"{kind}/b"
        await site.put(a)
        async with site.interrupted(0, a, lambda a=a, b=b: site.move(1, b, a), when):
            await site.move(0, a, b)
        found |= await site.contents(a, b)
    assert found == {f"{kind}/a": BODY for kind in KINDS}


async def test_write_just_before_the_delete_stays(site):
    for kind in KINDS:
        a, b = f"{kind}/a", f"{kind}/b"
        await site.put(a)
        async with site.interrupted(0, a, lambda a=a: site.put(a, body=b"new"), "before the delete"):
            await site.move(0, a, b)
        assert await site.contents(a, b) == {a: b"new", b: BODY}


async def test_source_with_new_metadata_or_tags_stays(site):
    """In a versioned bucket, tags change without a new version."""
    for kind in KINDS:
        a, b = f"{kind}/a", f"{kind}/b"
        for change in (
            lambda kind=kind: site.clients[1].copy(kind, "a", kind, "a", metadata={"state": "read"}),
            lambda kind=kind: site.services[1].gateway.change(FileName(kind, "a"), SetTags(None, '{"keep":"yes"}')),
        ):
            if not await site.contents(a):
                await site.put(a)
            async with site.interrupted(0, a, change):
                assert await site.move(0, a, b) == "file_changed"
            assert await site.contents(a) == {a: BODY}


async def test_retry_finishes_a_move_whose_delete_failed(site):
    for kind in KINDS:
        a, b = f"{kind}/a", f"{kind}/b"
        await site.put(a)
        await site.move_halfway(a, b, kind)
        assert await site.move(1, a, b, request_key=kind) == "moved"
        assert await site.contents(a, b) == {b: BODY}
        await site.put(a)
        assert await site.move(2, a, b, request_key=kind) == "moved"
        assert await site.contents(a, b) == {a: BODY, b: BODY}


async def test_retry_spares_a_file_that_was_moved_back(site):
    for kind in KINDS:
        a, b = f"{kind}/a", f"{kind}/b"
        await site.put(a)
        await site.move_halfway(a, b, kind)
        assert await site.move(1, b, a) == "moved"
        assert await site.move(2, a, b, request_key=kind) == "file_changed"
        assert await site.contents(a, b) == {a: BODY}


async def test_retry_that_overlaps_its_first_attempt_spares_a_newer_source(site, monkeypatch):
    """The retry finds no record of its key, then reads a new file, and then gets the first attempt's receipt."""
    await site.put("plain/a")
    outcomes = site.services[1].outcomes
    find = outcomes.find

    async def find_too_early(request):
        monkeypatch.setattr(outcomes, "find", find)
        found = await find(request)
        await site.move_halfway("plain/a", "plain/b", "key")
        await site.put("plain/a", body=b"new")
        return found

    monkeypatch.setattr(outcomes, "find", find_too_early)
    assert await site.move(1, "plain/a", "plain/b", request_key="key") == "file_changed"
    assert await site.contents("plain/a", "plain/b") == {"plain/a": b"new", "plain/b": BODY}


async def test_retry_keeps_the_source_if_an_earlier_release_has_copied_it(site, monkeypatch):
    """Its record of the key does not say which version that was."""
    await site.put("plain/a")
    with monkeypatch.context() as patch:
        patch.setattr(
            "dynafs.objects.contents.outcomes.Attempt",
            lambda **fields: msgspec.structs.replace(Attempt(**fields), source=None),
        )
        await site.move_halfway("plain/a", "plain/b", "key")
    assert await site.move(1, "plain/a", "plain/b", request_key="key") == "file_changed"
    assert await site.contents("plain/a", "plain/b") == {"plain/a": BODY, "plain/b": BODY}


async def test_move_onto_itself_or_onto_an_equal_file(site):
    for kind in KINDS:
        a, b = f"{kind}/a", f"{kind}/b"
        await site.put(a, b)
        assert await site.move(0, a, a) == "request_invalid"
        assert await site.move(0, a, b) == "moved"
        assert await site.contents(a, b) == {b: BODY}


@pytest.mark.parametrize("when", ["after the copy", "before the delete"])
async def test_two_clients_make_the_same_move(site, when):
    """The slower one finds the source deleted, which is no change that it has to report."""
    for kind in KINDS:
        a, b = f"{kind}/a", f"{kind}/b"
        await site.put(a)
        async with site.interrupted(0, a, lambda a=a, b=b: site.move(1, a, b), when):
            assert await site.move(0, a, b) == "moved", kind
        assert await site.contents(a, b) == {b: BODY}
