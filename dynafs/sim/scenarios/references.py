"""Chunks that many files share, and copies that lack some of their references."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from itertools import permutations

from dynafs.core.files import FileName
from dynafs.core.files.manifest import split_ids
from dynafs.core.ring import file_hash
from dynafs.core.ring.change import Change
from dynafs.core.ring.transition import Step
from dynafs.core.ring.view import RingView
from dynafs.errors import ChunkCorrupt
from dynafs.sim.assembling import copy
from dynafs.sim.checks.checkers import Converged, newest_of
from dynafs.sim.client import SimClient, Target
from dynafs.sim.environment.caps import SMALL_MANIFESTS
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.environment.world import CHUNK_SIZE_BYTES, HEALING
from dynafs.sim.operators import moved
from dynafs.sim.run import CONVERGE_MAX_S, wait_for
from dynafs.sim.scenarios.ring import REPLACED, change, settled
from dynafs.sim.scenarios.stage import LARGE, MIDDLE, Stage, chunk_count, expect, resume_jobs, scenario, stop_jobs

#: Virtual seconds in which a collector that trusts its references would have removed a chunk.
COLLECTED_S = HEALING.reference_age_s + 2 * HEALING.collection_grace_s


async def _share(stage: Stage, count: int) -> list[str]:
    """Store one chunk under many names; return them in the order of their references."""
    paths = [f"f{number}" for number in range(count)]
    for path in paths:
        expect(await stage.put("n1", path, "same", CHUNK_SIZE_BYTES), "a write fails")
    return sorted(paths, key=lambda path: _reference_of(stage, path))


def _reference_of(stage: Stage, path: str) -> tuple[bytes, bytes]:
    """Return the ids in a file's manifest, and its upload id. With one chunk, that is its reference."""
    version = newest_of(stage.world, f"demo/{path}")
    assert version is not None
    assert version.manifest is not None
    return version.manifest.ids, version.upload_id


async def _outlive_the_others(stage: Stage, paths: list[str]) -> None:
    """Delete all files but the last, which must survive their collection."""
    for path in paths[:-1]:
        expect(await stage.client.delete("n1", Target("demo", path)), "a delete fails")
    await asyncio.sleep(COLLECTED_S)
    expect(await stage.get("n1", paths[-1]), "a file was collected with others that had the same contents")
    resume_jobs(stage)


@scenario(faults=("lost_disk",))
async def shared_chunk_comes_back_by_read_repair(stage: Stage) -> None:
    """Each disk is replaced in turn, and gets a shared chunk back through a read of one of its files. Then no owner has
    the references of the other files. They outlive the one that was read."""
    world = stage.world
    paths = await _share(stage, 3)
    stop_jobs(stage, "walk", "anti-entropy")
    for name in world.names:
        world.kill(name)
        world.nodes[name].replace_disk()
        world.start(name)
        stop_jobs(stage, "walk", "anti-entropy", "refill")
        await world.wait_connected()
        expect(await stage.get(name, paths[0]), "a read fails")
        await wait_for(Converged(), CONVERGE_MAX_S, world, stage.history)
    resume_jobs(stage)
    stop_jobs(stage, "walk")
    await _outlive_the_others(stage, paths)


@scenario(WorldOptions(nodes=6, founders=3))
async def shared_chunk_moves_to_new_owners(stage: Stage) -> None:
    """All owners of a chunk with more than a page of references are replaced. The new ones get every reference."""
    stop_jobs(stage, "walk", "handoff")
    paths = await _share(stage, 20)
    await change(stage, *REPLACED)
    await settled(stage)
    for name in stage.world.ring_state.nodes:
        expect(stage.world.nodes[name].store.reference(*_reference_of(stage, paths[-1])), f"{name} lacks a reference")
    await _outlive_the_others(stage, paths)


async def _begin_change_without_pull(stage: Stage) -> None:
    stop_jobs(stage, "ring", "walk", "anti-entropy")
    await change(stage, *REPLACED)
    await asyncio.sleep(1.0)


@scenario(WorldOptions(nodes=7, founders=3))
async def copy_while_the_ring_changes(stage: Stage) -> None:
    """A file is copied before new owners have pulled it, also through an entry node that has missed the change. The
    copy is acknowledged only when W owners in each ring have its reference."""
    for node in ("n1", "n7"):
        expect(await stage.put(node, node, node, CHUNK_SIZE_BYTES), "a write fails")
    await _begin_change_without_pull(stage)
    expect(await copy(stage.client, "n1", Target("demo", "copy"), "n1", "copy"), "a copy fails")
    chunk_id, upload_id = _reference_of(stage, "copy")
    for owners in stage.world.nodes["n1"].services.cluster.view.writers(chunk_id):
        holders = [name for name in owners if stage.world.nodes[name].store.reference(chunk_id, upload_id)]
        expect(len(holders) >= stage.world.options.w, f"of {owners}, only {holders} have the reference of a copy")
    # A whole copy would learn the new ring when it reads its source.
    chunk_id = _reference_of(stage, "n7")[0]
    key = FileName("demo", "late").key
    lacking = await stage.client.ask(
        "n7", lambda services: services.references.unconfirmed(key, upload_id, [chunk_id], services.own_quorum)
    )
    expect(lacking, "a reference was confirmed by an outdated ring")
    resume_jobs(stage)


@scenario(WorldOptions(nodes=6, founders=3))
async def long_upload_while_the_ring_changes(stage: Stage) -> None:
    """An upload renews its references while new owners have not pulled its first chunks. It succeeds."""
    slow = SimClient(stage.world, stage.history, "slow client", patience_s=100.0)
    upload = asyncio.create_task(slow.put("n1", Target("demo", "f"), "v", LARGE, piece_bytes=1024, pause_s=3.0))
    await asyncio.sleep(10.0)
    await _begin_change_without_pull(stage)
    expect(await upload, "a long upload fails though nothing is broken")
    resume_jobs(stage)


@scenario(WorldOptions(nodes=8, founders=6, r=2, w=3))
async def owner_misses_a_ring_change(stage: Stage) -> None:
    """With W = 3, a member is down while it becomes an owner, and has nothing. It is not enough as the only source of
    the next change, in which the newcomers cannot reach the two other owners."""
    world = stage.world
    # n1 drives both changes, and needs all owners of the bucket's policy for that.
    needed = {"n1", *world.owners(file_hash(FileName("", "demo").key))}
    spare = [name for name in world.ring_state.nodes if name not in needed]
    without = {name: RingView(moved(world.ring_state, Change("leave", name)).advanced()) for name in spare}
    first, absent, path = next(
        (first, absent, path)
        for path in map(str, range(1000))
        for first, absent in permutations(spare, 2)
        if "n1" not in stage.owners(path)
        and {*without[first].readers(file_hash(FileName("demo", path).key))} ^ {*stage.owners(path)} == {first, absent}
    )
    second, third = (name for name in stage.owners(path) if name != first)
    expect(await stage.put("n1", path, "v"), "a write fails")
    world.kill(absent)
    stop_jobs(stage, "walk", "anti-entropy", "handoff")
    await change(stage, Change("leave", first))
    await settled(stage)
    world.start(absent)
    stop_jobs(stage, "walk", "anti-entropy", "handoff")
    await world.wait_connected()
    await settled(stage)
    world.network.cut([second, third], ["n7", "n8"])
    world.network.cut(["n7", "n8"], [second, third])
    await change(stage, Change("replace", second, by="n7"), Change("replace", third, by="n8"))
    await asyncio.sleep(60.0)
    if world.ring_state.step is not Step.MOVING:
        expect(await stage.get("n7", path) and stage.last(path) == "v", "the ring switched to owners without the file")
    resume_jobs(stage)


@scenario()
async def collection_overtakes_a_delete(stage: Stage) -> None:
    """Collectors run all the time while files are deleted. None takes a delete that is not durable yet for a live file,
    which would keep its chunk until the reference is old."""
    for path in await _share(stage, 5):
        for node in stage.world.nodes.values():
            node.disk_conditions.sync_s = 0.5
        delete = asyncio.create_task(stage.client.delete("n1", Target("demo", path)))
        while not delete.done():
            for node in stage.world.nodes.values():
                node.services.collector.job.run_soon()
            await asyncio.sleep(0.02)
    await asyncio.sleep(2 * HEALING.collection_grace_s)
    expect(not chunk_count(stage), "the chunk of deleted files is still stored")


async def _damage_a_page(stage: Stage, path: str) -> Callable[[], Awaitable[None]]:
    """Damage every copy of a file's first manifest page, and return what brings them back."""
    page_ids, upload_id = _reference_of(stage, path)
    page_id = split_ids(page_ids)[0]
    key = FileName("demo", path).key
    nodes = stage.world.nodes
    page = await nodes["n1"].store.read_chunk(page_id)
    for node in nodes.values():
        node.platter.rot(node.disk.rng, page_id)
        with suppress(ChunkCorrupt):
            await node.store.read_chunk(page_id)

    async def restore() -> None:
        for node in nodes.values():
            await node.store.put_chunk(page_id, upload_id, key, page)

    return restore


@scenario(WorldOptions(caps=SMALL_MANIFESTS), faults=("rot",))
async def accepted_loss_lets_collection_go_on(stage: Stage) -> None:
    """No node can read a file's list of chunks. Once that loss is accepted, garbage is collected. Collection waits
    again for a second such file, whose chunks have only a deleted twin's references. Both are whole when their lists
    return."""
    stop_jobs(stage, "walk", "anti-entropy")
    for path, value in (("accepted", "a"), ("awaited", "b"), ("twin", "b")):
        expect(await stage.put("n1", path, value, MIDDLE), "a write fails")
    expect(await stage.put("n1", "garbage", "c", CHUNK_SIZE_BYTES), "a write fails")
    await asyncio.sleep(1.0)
    stores = [node.store for node in stage.world.nodes.values()]
    garbage_id = _reference_of(stage, "garbage")[0]
    restore_accepted = await _damage_a_page(stage, "accepted")
    await stage.client.ask("n2", lambda services: services.loss_search.page("", 10, accepts=True))
    expect(await stage.client.delete("n1", Target("demo", "garbage")), "a delete fails")
    await asyncio.sleep(COLLECTED_S)
    expect(all(one.chunk_state(garbage_id) == "missing" for one in stores), "collection waits for an accepted loss")

    upload_id = _reference_of(stage, "awaited")[1]
    for store in stores:
        references = await store.scan_references(b"", 100)
        await asyncio.gather(
            *(store.drop_reference(one, keeps_last=True) for one in references if one.upload_id == upload_id)
        )
    restore_awaited = await _damage_a_page(stage, "awaited")
    expect(await stage.client.delete("n1", Target("demo", "twin")), "a delete fails")
    await asyncio.sleep(COLLECTED_S)
    await restore_accepted()
    await restore_awaited()
    for path in ("accepted", "awaited"):
        expect(await stage.get("n3", path), f"chunks of {path} were collected while its list could not be read")
        expect(await stage.client.delete("n1", Target("demo", path)), "a delete fails")
    resume_jobs(stage)
