"""Space is reclaimed without the collection grace, while transfers are in flight."""

import asyncio
from collections.abc import AsyncIterator, Awaitable
from contextlib import asynccontextmanager
from functools import partial

import msgspec

from dynafs.core.wire.messages.chunks import StoreChunk, StoreHint
from dynafs.core.wire.messages.reclaim import ConfirmTransfers
from dynafs.core.wire.messages.records import CommitVersion, ProbeCommit
from dynafs.core.wire.messages.references import ConfirmReferences
from dynafs.core.wire.messages.scans import ScanUses
from dynafs.services import Services
from dynafs.sim.assembling import begin_upload, copy, put_in_parts
from dynafs.sim.client import SimClient, Target
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.environment.world import HEALING
from dynafs.sim.reclaiming import download_slowly, keeps_its_chunks, reclaim
from dynafs.sim.scenarios.coded_stage import Obstacle
from dynafs.sim.scenarios.late_commits import ENTRY_NODE, FILE, WITH_ENTRY_NODE, wait_before
from dynafs.sim.scenarios.stage import (
    LARGE,
    MIDDLE,
    Stage,
    chunk_count,
    expect,
    restart_with,
    resume_jobs,
    scenario,
    stop_jobs,
    until,
)

#: The defaults. No scenario lasts that long, so only a reclaim removes chunks.
LONG_GRACE = msgspec.structs.replace(
    HEALING, collection_grace_s=3600.0, reference_age_s=86_400.0, walk_interval_s=21_600.0
)
PATIENCE_S = 600.0


@asynccontextmanager
async def long_grace(stage: Stage) -> AsyncIterator[SimClient]:
    """Run nodes with the default grace; yield a client that waits for long."""
    await restart_with(stage, LONG_GRACE)
    yield SimClient(stage.world, stage.history, "patient client", PATIENCE_S)
    stage.world.end_faults()
    await restart_with(stage, HEALING)


async def _store(stage: Stage, path: str) -> int:
    """Write a file to all owners, and return the number of stored chunks."""
    expect(await stage.put("n1", path, path, LARGE), "a write fails")
    await asyncio.sleep(1.0)
    return chunk_count(stage)


async def _delete(stage: Stage, *paths: str) -> None:
    for path in paths:
        expect(await stage.client.delete("n2", Target("demo", path)), "a delete fails")


async def _expect_left(stage: Stage, count: int) -> None:
    found = await reclaim(stage.client, "n1")
    expect(found.is_complete, f"a reclaim fails: {found}")
    expect(chunk_count(stage) == count, f"a reclaim leaves {chunk_count(stage)} chunks instead of {count}")


def _deleted_bytes(stage: Stage) -> set[int]:
    return {node.services.collector.backlog.size_bytes for node in stage.world.nodes.values()}


@scenario()
async def reclaim_frees_what_is_deleted(stage: Stage) -> None:
    """Deleted data is counted, also after a restart, and a reclaim frees it. The parts of a completed upload and the
    source of a copy are deleted too, but their chunks live on."""
    async with long_grace(stage) as client:
        expect(await put_in_parts(client, stage.history, ["n1"], FILE, "parts", LARGE, 4096), "an upload fails")
        kept = await _store(stage, "source")
        expect(await copy(client, "n1", Target("demo", "copy"), "source", "copy"), "a copy fails")
        await _store(stage, "gone")
        await _delete(stage, "source", "gone")
        for _ in range(2):
            await asyncio.sleep(1.0)
            expect(_deleted_bytes(stage) == {LARGE}, f"{_deleted_bytes(stage)} bytes count as deleted")
            await restart_with(stage, LONG_GRACE)
        await _store(stage, "gone")
        expect(_deleted_bytes(stage) == {0}, "bytes that were uploaded again count as deleted")
        await _delete(stage, "gone")
        await _expect_left(stage, kept)
        expect(_deleted_bytes(stage) == {0}, "freed bytes count as deleted")


@scenario(faults=("filling_disk",))
async def full_disk_reclaims_by_itself(stage: Stage) -> None:
    """One disk is full before a delete, and one fills later. Both free the file; the third waits for the grace."""
    async with long_grace(stage):
        stored = await _store(stage, "f")
        nodes = stage.world.nodes
        nodes["n1"].platter.used_share = 0.96
        await _delete(stage, "f")
        await asyncio.sleep(30.0)
        expect(chunk_count(stage) == 2 * stored // 3, "a full disk keeps a deleted file")
        nodes["n2"].platter.used_share = 0.96
        await asyncio.sleep(30.0)
        expect(chunk_count(stage) == stored // 3, "a disk that has filled keeps a deleted file")


@scenario(faults=("filling_disk",))
async def disk_stays_full_while_clients_delete(stage: Stage) -> None:
    """Scans take long, and each delete frees next to nothing. The members do not scan all the time."""
    async with long_grace(stage):
        paths = [f"f{number}" for number in range(5)]
        node = stage.world.nodes["n1"]
        for path in paths:
            await _store(stage, path)
        node.platter.used_share = 0.96
        slow = Obstacle(stage, "holds", lambda _, request: isinstance(request, ScanUses))
        stage.world.loop.call_later(30.0, slow.lift)
        for path in paths:
            await _delete(stage, path)
            await asyncio.sleep(15.0)
        expect(node.services.reclaimer.job.status.begun == 1, "reclaims follow each other without a pause")


@scenario()
async def hints_bring_a_deleted_file(stage: Stage) -> None:
    """A straggler is to get two files by hints. One is deleted before, and is not sent. The other's release overtakes
    its chunk, which a reclaim frees all the same."""

    def is_for_straggler(node: str, request: object) -> bool:
        return node == "n3" and isinstance(request, StoreChunk)

    async with long_grace(stage):
        stop_jobs(stage, "handoff", "anti-entropy")
        lost = Obstacle(stage, "fails", is_for_straggler)
        keeper = stage.world.nodes["n1"]
        for path in ("early", "late"):
            expect(await stage.put("n1", path, path, 1000), "a write fails")
        for one in await keeper.store.scan_references(b"", 10):
            await keeper.services.cluster.call("n1", StoreHint("n3", one.key, one.chunk_id, one.upload_id))
        lost.lift()
        slow = Obstacle(stage, "holds", is_for_straggler)
        for path, then in ("early", keeper.services.handoff.job.run_now), ("late", slow.lift):
            await _delete(stage, path)
            await asyncio.sleep(1.0)
            then()
            await asyncio.sleep(1.0)
        expect(chunk_count(stage) == 5, f"{chunk_count(stage) - 4} chunks were handed over instead of one")
        expect(0 not in _deleted_bytes(stage), "a chunk that was handed over does not count as deleted")
        await _expect_left(stage, 0)


@scenario(faults=("lost_disk",))
async def refill_keeps_live_and_deleted_data_apart(stage: Stage) -> None:
    """A new disk gets the references of a living file as such, and gives collection nothing to check."""
    async with long_grace(stage):
        stored = await _store(stage, "f")
        node = stage.world.nodes["n3"]
        stage.world.kill("n3")
        node.replace_disk()
        stage.world.start()
        stop_jobs(stage, "collection")
        await until(lambda: chunk_count(stage) == stored, poll_s=0.01)
        await asyncio.sleep(1.0)
        expect(not await node.store.scan_queue(b"", 1), "the references of a living file arrive as released ones")


async def _begin_download(stage: Stage, client: SimClient, goes_on: asyncio.Event) -> Awaitable[bool]:
    download = asyncio.create_task(download_slowly(client, stage.history, "n3", FILE, goes_on.wait))
    await asyncio.sleep(1.0)
    return download


@scenario()
async def reclaim_spares_a_download(stage: Stage) -> None:
    """Of two deleted files, the one that a client is downloading stays until the download has ended."""
    async with long_grace(stage) as client:
        kept = await _store(stage, FILE.path)
        goes_on = asyncio.Event()
        await _store(stage, "gone")
        download = await _begin_download(stage, client, goes_on)
        await _delete(stage, FILE.path, "gone")
        await reclaim(client, "n1")
        goes_on.set()
        expect(await download, "the download fails")
        expect(chunk_count(stage) == kept, "a download keeps another file from being freed")
        await _expect_left(stage, 0)


@scenario()
async def download_begins_during_a_reclaim(stage: Stage) -> None:
    """The record was read before the delete, but the download opens after the first round of the confirmation."""
    async with long_grace(stage) as client:
        await _store(stage, FILE.path)
        goes_on = asyncio.Event()
        files = stage.world.nodes["n3"].services.files
        wait_before(files, "open", partial(asyncio.sleep, 6.0), stage)
        download = await _begin_download(stage, client, goes_on)
        await _delete(stage, FILE.path)
        await reclaim(client, "n1")
        goes_on.set()
        expect(await download, "the download fails")


@scenario()
async def member_cannot_confirm(stage: Stage) -> None:
    """The node with a download takes part in checks and scans, but not in the confirmation. It is named, and nothing is
    freed."""
    async with long_grace(stage) as client:
        stored = await _store(stage, FILE.path)
        goes_on = asyncio.Event()
        download = await _begin_download(stage, client, goes_on)
        await _delete(stage, FILE.path)
        Obstacle(stage, "fails", lambda node, request: node == "n3" and isinstance(request, ConfirmTransfers))
        found = await reclaim(client, "n1")
        goes_on.set()
        expect(await download and chunk_count(stage) == stored, "chunks were freed without a member's word")
        expect(all([*one.unconfirmed] == ["n3"] for one in found.nodes), f"the member is not named: {found}")


@scenario()
async def reclaim_spares_copies(stage: Stage) -> None:
    """The sources of a copy and of a copied part are deleted before the new references arrive."""

    async def copy_part(services: Services) -> None:
        source = Target("demo", "gone").file
        upload_id, session = await begin_upload(services, FILE, "part")
        version = await services.gateway.newest(source)
        with keeps_its_chunks("copy of a part"):
            await services.multipart.copy_part(upload_id, 1, session, source, version, 0, LARGE)
        await services.multipart.abort(upload_id)

    async with long_grace(stage) as client:
        await _store(stage, "source")
        await _store(stage, "gone")
        late = Obstacle(stage, "holds", lambda _, request: isinstance(request, ConfirmReferences))
        copies = asyncio.gather(copy(client, "n3", FILE, "source", "copy"), client.ask("n2", copy_part))
        await asyncio.sleep(1.0)
        await _delete(stage, "source", "gone")
        await reclaim(client, "n1")
        late.lift()
        expect((await copies)[0], "the copy fails")


async def _release_all(stage: Stage) -> None:
    """Release the references of an upload that is being committed. An owner does so when a concurrent write replaces
    the version, although its coordinator may then offer it again with a higher stamp."""
    await asyncio.sleep(1.0)
    for node in stage.world.nodes.values():
        for one in await node.store.scan_references(b"", 100):
            await node.store.release_reference(one.chunk_id, one.upload_id)


async def _expect_whole(stage: Stage, upload: Awaitable[bool]) -> None:
    await upload
    await asyncio.sleep(1.0)
    expect(await stage.get("n2", FILE.path) and stage.last(FILE.path) == "v", "a file was stored without its chunks")


@scenario()
async def reclaim_spares_a_commit(stage: Stage) -> None:
    """The commit of a released upload stands still at its entry node."""
    async with long_grace(stage) as client:
        goes_on = asyncio.Event()
        wait_before(stage.world.nodes["n3"].services.committer, "commit", goes_on.wait, stage)
        upload = asyncio.create_task(client.put("n3", FILE, "v", MIDDLE))
        await _release_all(stage)
        await reclaim(client, "n1")
        goes_on.set()
        await _expect_whole(stage, upload)


@scenario(WITH_ENTRY_NODE)
async def reclaim_waits_for_a_forwarded_commit(stage: Stage) -> None:
    """The commit of a released upload stands still at an owner, for longer than its entry node waits."""
    async with long_grace(stage) as client:
        goes_on = asyncio.Event()
        for name in stage.owners(FILE.path):
            wait_before(stage.world.nodes[name].services.committer, "commit", goes_on.wait, stage)
        upload = asyncio.create_task(client.put(ENTRY_NODE, FILE, "v", MIDDLE))
        await _release_all(stage)
        await reclaim(client, "n1")
        goes_on.set()
        await _expect_whole(stage, upload)


async def _hold_commit(stage: Stage, client: SimClient) -> tuple[Awaitable[bool], Obstacle]:
    """Upload through the node outside the ring, whose commit does not arrive yet."""
    await stage.put("n1", FILE.path, "small")
    late = Obstacle(stage, "holds", lambda _, request: isinstance(request, CommitVersion))
    upload = asyncio.create_task(client.put(ENTRY_NODE, FILE, "v", MIDDLE))
    await late.met()
    return upload, late


@scenario(WITH_ENTRY_NODE)
async def write_arrives_during_a_reclaim(stage: Stage) -> None:
    """The commit of a released upload is in the network, where no member sees it, for as long as a message can be."""
    async with long_grace(stage) as client:
        upload, late = await _hold_commit(stage, client)
        await _release_all(stage)
        stage.world.loop.call_later(stage.world.nodes["n1"].services.cluster.limits.delivered_s, late.lift)
        await reclaim(client, "n1")
        await _expect_whole(stage, upload)


@scenario(WITH_ENTRY_NODE)
async def reclaim_after_a_power_cut(stage: Stage) -> None:
    """All members lose their power, and find the chunks of an upload in their segments. The upload goes on at a node
    that no reclaim asks."""
    async with long_grace(stage) as client:
        # A probe would sync the index of an owner, which then need not recover the chunks from its segments.
        probes = Obstacle(stage, "fails", lambda _, request: isinstance(request, ProbeCommit))
        upload, late = await _hold_commit(stage, client)
        probes.lift()
        stage.world.cut_power(*stage.owners(FILE.path))
        stage.world.start()
        await stage.world.wait_connected()
        await reclaim(client, "n1")
        late.lift()
        await _expect_whole(stage, upload)


@scenario(WorldOptions(nodes=1, n=1, r=1, w=1, caps={"LATE_S_MIN": 1}))
async def backlog_of_collection_is_reported(stage: Stage) -> None:
    """Steady overwrites keep a backlog, and cause no warning. One comes while the job is paused, although the node
    keeps restarting, and ends after it."""
    problems = stage.world.nodes["n1"].services.backlogs.problems
    for number in range(16):
        expect(await stage.put("n1", "f", f"v{number}", MIDDLE), "a write fails")
        await asyncio.sleep(20.0)
        expect(not problems(), f"a job that keeps pace is reported: {problems()}")
    for _ in range(4):
        await restart_with(stage, HEALING)
        stop_jobs(stage, "collection")
        await asyncio.sleep(90.0)
    problems = stage.world.nodes["n1"].services.backlogs.problems
    expect("collection is falling behind" in str(problems()), "a backlog that stays is not reported")
    resume_jobs(stage)
    await until(lambda: not problems(), poll_s=0.01)
