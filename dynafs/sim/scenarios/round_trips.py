"""Requests that save a round trip, or go on without the slowest node, when nodes differ or compete."""

import asyncio
import random

from dynafs.core.files import FileName
from dynafs.core.files.versioning import VersioningMode
from dynafs.objects.gateway import BodyInfo, Write
from dynafs.services import Services
from dynafs.sim.assembling import copy
from dynafs.sim.checks.checkers import newest_of
from dynafs.sim.client import Target
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.environment.world import CHUNK_SIZE_BYTES
from dynafs.sim.scenarios.conditions import SMALL_WORLD
from dynafs.sim.scenarios.stage import SMALL, Stage, expect, resume_jobs, scenario, stop_jobs

FILE = Target("demo", "f")
REPAIR_JOBS = ("handoff", "anti-entropy", "walk")


async def _warm_up(stage: Stage) -> None:
    """Write through each node, so that others have checked its clock."""
    stage.world.network.conditions.jitter_s = 0.0
    stop_jobs(stage, *REPAIR_JOBS)
    for node in stage.world.names:
        expect(await stage.put(node, "f", f"old {node}"), "a write is refused though nothing is wrong")
    await asyncio.sleep(0.1)


async def _miss(stage: Stage, node: str, value: str | None, path: str = "f", size_bytes: int = SMALL) -> None:
    """Write a file, or with None delete it, while the messages to a node are lost."""
    others = [name for name in stage.world.names if name != node]
    stage.world.network.cut(others, [node])
    done = (
        stage.client.delete(others[0], Target("demo", path))
        if value is None
        else stage.put(others[0], path, value, size_bytes)
    )
    expect(await done, "two owners of three cannot write")
    stage.world.network.cuts.clear()


@scenario(SMALL_WORLD)
async def delete_through_a_node_that_missed_one(stage: Stage) -> None:
    """A node still has a file that was deleted. A delete through it finds no file. After a write that it has missed,
    its delete removes that one, also if its clock is behind."""
    await _warm_up(stage)
    await _miss(stage, "n1", None)
    expect(not await stage.client.delete("n1", FILE), "a file was deleted twice")
    for offset_ms in (0, -5000):
        expect(await stage.put("n1", "f", f"seen {offset_ms}"), "a write fails")
        await asyncio.sleep(0.1)
        stage.world.nodes["n1"].clock.offset_ms = offset_ms
        await _miss(stage, "n1", f"missed {offset_ms}")
        expect(await stage.client.delete("n1", FILE), "a file cannot be deleted")
        expect(await stage.get("n3", "f") and stage.last("f") is None, "a deleted file is still there")
    resume_jobs(stage)


@scenario(SMALL_WORLD)
async def reply_to_a_tombstone_is_lost(stage: Stage) -> None:
    """A node has missed a write with a later stamp than its own, and deletes the file. One owner refuses the tombstone,
    and the reply of the other is lost. It may have stored it, so the delete must not start again with a new stamp."""
    await _warm_up(stage)
    world = stage.world
    world.nodes["n2"].clock.offset_ms = 5000
    await _miss(stage, "n1", "missed")
    world.network.cut(["n3"], ["n1"])
    expect(not await stage.client.delete("n1", FILE), "a delete was repeated although its outcome is unknown")
    world.network.cuts.clear()
    await world.wait_connected()
    expect(await stage.client.delete("n1", FILE), "the client's next attempt fails")
    resume_jobs(stage)


@scenario(SMALL_WORLD)
async def listing_through_a_node_that_missed_writes(stage: Stage) -> None:
    """The third node is far away. Listings through a node that has missed writes and deletes show them all."""
    await _warm_up(stage)
    stage.world.network.slow = {link: 75.0 for node in ("n1", "n2") for link in ((node, "n3"), ("n3", node))}
    for path, value in (("new", "new"), ("f", None), ("f", "again")):
        await _miss(stage, "n1", value, path)
        expect(await stage.client.list("n1", "demo"), "a listing fails")
    resume_jobs(stage)


@scenario(SMALL_WORLD)
async def copy_is_confirmed_late(stage: Stage) -> None:
    """A copy does not wait for a slow owner of its chunk, which gets the reference nevertheless. It does wait if
    another owner lacks the chunk."""
    await _warm_up(stage)
    expect(await stage.put("n1", "whole", "whole", CHUNK_SIZE_BYTES), "a write fails")
    await _miss(stage, "n2", "short", "short", CHUNK_SIZE_BYTES)
    for source in ("whole", "short"):
        await asyncio.sleep(0.1)
        arrives_s = stage.world.network.clogged[("n1", "n3")] = stage.world.loop.time() + 1.0
        path = f"copy of {source}"
        expect(await copy(stage.client, "n1", Target("demo", path), source, path), "a copy fails")
        expect(source == "short" or stage.world.loop.time() < arrives_s, "a copy has waited for the slowest owner")
        expect(len(_referring(stage, path)) >= 2, "fewer than W owners have the reference of a copy")
        await asyncio.sleep(1.5)
        expect("n3" in _referring(stage, path), "the slow owner never got the reference")
    resume_jobs(stage)


def _referring(stage: Stage, path: str) -> list[str]:
    """Return the nodes that have the reference of a file with one chunk."""
    version = newest_of(stage.world, f"demo/{path}")
    assert version is not None
    assert version.manifest is not None
    reference = version.manifest.ids, version.upload_id
    return [name for name, node in stage.world.nodes.items() if node.store.reference(*reference)]


@scenario(WorldOptions(partitions=8))
async def distant_owners_change_one_file(stage: Stage) -> None:
    """Nodes are 300 ms apart, and each starts to write the same versioned file at about the same time. All succeed,
    and each write stays a version."""
    world = stage.world
    rng = random.Random(f"{stage.world.options.seed} distant")  # noqa: S311
    name = FileName("versioned", "f")

    async def prepare(services: Services) -> None:
        await services.buckets.find_or_make(name.bucket)
        await services.versioning.set_mode(name.bucket, VersioningMode.ENABLED)

    async def put(node: str, path: str) -> None:
        await asyncio.sleep(rng.uniform(0, 0.3))
        write = Write(FileName(name.bucket, path))
        await stage.client.ask(node, lambda services: services.gateway.put(write, BodyInfo(1), b"x"))

    await stage.client.ask("n1", prepare)
    world.network.conditions.delay_s = 0.15
    await asyncio.gather(*(put(node, f"{node} {number}") for node in world.names for number in range(3)))
    for _ in range(2):
        await asyncio.gather(*(put(node, name.path) for node in world.names))
    found = await stage.client.ask("n1", lambda services: services.versions.of_file(name, "", 100, services.own_quorum))
    expect(len(found.versions) == 6, f"six writes have left {len(found.versions)} versions")
    world.network.conditions.delay_s = 0.001
