"""Moves that cross, in every kind of bucket."""

import asyncio
import random
from contextlib import suppress

from dynafs.core.files import BucketPolicy, FileName
from dynafs.core.files.versioning import VersioningMode
from dynafs.errors import DynafsError
from dynafs.objects.contents.outcomes import RequestKey
from dynafs.objects.gateway import UNCHANGED, BodyInfo, CopySource, Write
from dynafs.services import Services
from dynafs.sim.client import CLIENT_DELAY_S, Target, pieces_of
from dynafs.sim.scenarios.conditions import SMALL_WORLD, restart_some, trouble
from dynafs.sim.scenarios.repeats import PersistentClient
from dynafs.sim.scenarios.stage import MIDDLE, SMALL, Stage, expect, scenario

#: {bucket: its policy, and the modes of versioning that it goes through}
BUCKETS = {
    "plain": (BucketPolicy(r=2, w=2), ()),
    "versioned": (BucketPolicy(r=2, w=2), (VersioningMode.ENABLED,)),
    "suspended": (BucketPolicy(r=2, w=2), (VersioningMode.ENABLED, VersioningMode.SUSPENDED)),
    "loose": (BucketPolicy(r=1, w=1, consistency="available"), ()),
    "both": (BucketPolicy(r=1, w=1, consistency="available", conflict="keep-both"), ()),
}


async def _make_buckets(services: Services) -> None:
    for bucket, (policy, modes) in BUCKETS.items():
        await services.buckets.make(bucket, policy)
        for mode in modes:
            await services.versioning.set_mode(bucket, mode)


async def _store(stage: Stage, value: str, buckets: list[str], size_bytes: int, count: int) -> list[FileName]:
    """Return a name in each of these buckets, after storing the same file under the first `count` of them."""
    names = stage.history.moved[value] = [FileName(bucket, f"{value}.{i}") for i, bucket in enumerate(buckets)]
    body = stage.history.new_body(value, size_bytes)

    async def work(services: Services) -> None:
        for name in names[:count]:
            info = BodyInfo(len(body), metadata={"value": value})
            await services.gateway.put(Write(name), info, pieces_of(body, MIDDLE, CLIENT_DELAY_S))

    await stage.client.ask("n1", work)
    return names


async def _move(stage: Stage, rng: random.Random, source: FileName, target: FileName) -> None:
    """Move a file after a moment: once, or with a key until there is a result."""
    client = stage.client
    copying = None
    deleting = None
    if rng.choice([True, False]):
        client = PersistentClient(stage, "mover", rng)
        copying, deleting = (RequestKey.of(str(source), part, "move") for part in ("copy", "delete"))
    origin = CopySource(source, is_moved=True, request=deleting)
    write = Write(target, request=copying)
    await asyncio.sleep(rng.choice([0.0, 0.0, rng.expovariate(1 / 0.02)]))
    with suppress(DynafsError, TimeoutError):
        await client.ask(rng.choice(stage.world.names), lambda at: at.gateway.copy(origin, write, UNCHANGED))
        stage.history.count("move done")


@scenario(SMALL_WORLD)
async def moves_that_cross(stage: Stage) -> None:
    """Two or three names form a ring, and clients move each to the next at about the same time, while messages are
    late, clocks apart and nodes restart. Every ring keeps its file."""
    rng = random.Random(f"{stage.world.options.seed} moves")  # noqa: S311
    await stage.client.ask("n1", _make_buckets)
    kinds = [[bucket] * count for bucket in BUCKETS for count in (2, 2, 3)]
    kinds += [rng.sample(sorted(BUCKETS), count) for count in (2, 2, 3)]
    rings = [
        await _store(stage, f"f{number}", buckets, rng.choice([SMALL, MIDDLE]), rng.choice([1, 3, 3]))
        for number, buckets in enumerate(kinds)
    ]
    await asyncio.sleep(1.0)  # until all owners have them: a copy by a slow clock loses to a version that it missed
    trouble(stage, rng)
    moves = [_move(stage, rng, names[i - 1], name) for names in rings for i, name in enumerate(names)]
    await asyncio.gather(restart_some(stage, rng, loses_disk=False), *moves)


@scenario(SMALL_WORLD)
async def moves_cross_in_a_partition(stage: Stage) -> None:
    """Two names in an available bucket have the same file. The network splits, and each side moves one name to the
    other. Neither sees the other's copy, and neither deletes it."""
    stage.history.available |= {"loose": "last-writer-wins", "both": "keep-both"}
    await stage.client.ask("n1", _make_buckets)
    pairs = [await _store(stage, bucket, [bucket] * 2, SMALL, 2) for bucket in ("loose", "both")]
    await asyncio.sleep(1.0)
    for node in stage.world.names:  # so that each knows the buckets
        for name, _ in pairs:
            expect(await stage.client.get(node, Target(name.bucket, "none")), "a read fails though nothing is wrong")
    stage.world.partition(["n1"], ["n2", "n3"])
    await asyncio.sleep(4.0)

    async def move(node: str, source: FileName, target: FileName) -> None:
        origin = CopySource(source, is_moved=True)
        await stage.client.ask(node, lambda at: at.gateway.copy(origin, Write(target), UNCHANGED))

    for one, other in pairs:
        await asyncio.gather(move("n1", one, other), move("n2", other, one))
