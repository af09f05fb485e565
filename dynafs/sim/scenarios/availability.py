"""Available buckets: writes succeed while owners are down, and no accepted write is lost."""

import asyncio
from collections.abc import AsyncIterator
from typing import Literal

from dynafs.cluster.coordinator.forwarding import Receipt
from dynafs.core.causality.stamp import COUNTER_BITS, hybrid_time
from dynafs.core.files import BucketPolicy, FileName, Record, Version
from dynafs.core.ring import file_hash
from dynafs.core.ring.change import Change
from dynafs.core.wire.context_token import ContextTokens
from dynafs.core.wire.records import decode_record
from dynafs.objects.gateway import Attributes, BodyInfo, Replaces, Write
from dynafs.services import Services
from dynafs.sim.checks.checkers import AvailableKept, Converged, TombstonesGone, held_by_owners, holds
from dynafs.sim.client import SimClient, Target
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.run import REAP_MAX_S, wait_for
from dynafs.sim.scenarios.coded_stage import Obstacle
from dynafs.sim.scenarios.ring import change, settled
from dynafs.sim.scenarios.stage import LARGE, Stage, expect, scenario


async def make_available(
    stage: Stage, bucket: str, conflict: Literal["last-writer-wins", "keep-both"], r: int = 1
) -> None:
    """Create an available bucket, and read it through every node so that each caches its policy."""
    stage.history.available[bucket] = conflict
    policy = BucketPolicy(r=r, w=2, consistency="available", conflict=conflict)
    node = stage.world.nodes["n1"]
    assert node.life is not None
    await stage.world.loop.create_task(node.services.buckets.make(bucket, policy), context=node.life.context.copy())
    for name in stage.world.names:
        await stage.client.get(name, Target(bucket, "none"))


@scenario(WorldOptions(nodes=6))
async def both_sides_of_a_partition_write(stage: Stage) -> None:
    """The ring changes. Then the network splits in two halves, and clients of both write the same files. Every write
    succeeds, also where no owner of the bucket's policy is in reach.

    Afterwards the file has all versions in a bucket that keeps both, and the last one where the last writer wins.
    """
    await make_available(stage, "both", "keep-both")
    await make_available(stage, "loose", "last-writer-wins")
    await change(stage, Change("weight", "n2", weight=2.0))
    await settled(stage)
    left = stage.world.names[:3]
    right = stage.world.names[3:]
    stage.world.partition(left, right)
    await asyncio.sleep(4.0)
    for number in range(6):
        for side, name in ((left, "left"), (right, "right")):
            for bucket in ("both", "loose"):
                target = Target(bucket, f"f{number}")
                client = SimClient(stage.world, stage.history, f"client of the {name}")
                value = f"{bucket}{number}.{name}"
                size = (200, LARGE)[number % 2]
                expect(await client.put(side[number % 3], target, value, size), "a write fails with three nodes up")
                expect(await client.get(side[(number + 1) % 3], target), "a written file cannot be read")
    stage.world.network.heal()
    await stage.world.wait_connected()
    for _ in range(120):
        await asyncio.sleep(1.0)
        if holds(Converged(), stage.world, stage.history):
            break
    Converged().check(stage.world, stage.history)


@scenario(WorldOptions(nodes=6))
async def both_sides_of_a_partition_delete(stage: Stage) -> None:
    """Clients of both halves delete the same file. Its two tombstones go like a single one."""
    await make_available(stage, "both", "keep-both")
    left = stage.world.names[:3]
    right = stage.world.names[3:]
    target = Target("both", "f")
    client = SimClient(stage.world, stage.history, "client")
    expect(await client.put(left[0], target, "old", 200), "a write fails")
    await asyncio.sleep(2.0)
    stage.world.partition(left, right)
    await asyncio.sleep(4.0)
    for side in (left, right):
        expect(await client.delete(side[0], target), "a delete fails with three nodes up")
    stage.world.network.heal()
    await wait_for(TombstonesGone(), REAP_MAX_S, stage.world, stage.history)
    AvailableKept().check(stage.world, stage.history)


@scenario(WorldOptions(nodes=6))
async def only_fallbacks_are_left(stage: Stage) -> None:
    """All owners of a file are down for longer than hints are usually kept. Fallbacks take a write, restart, and
    deliver it when the owners are back."""
    await make_available(stage, "loose", "last-writer-wins")
    owners = stage.world.owners(file_hash(FileName("loose", "f").key))
    others = [name for name in stage.world.names if name not in owners]
    stage.world.cut_power(*owners)
    await asyncio.sleep(4.0)
    target = Target("loose", "f")
    client = SimClient(stage.world, stage.history, "patient client")
    expect(await client.put(others[0], target, "v", 200), "a write fails though three nodes are up")
    await asyncio.sleep(1.0)
    stage.world.cut_power(*others)
    stage.world.start(*others)
    await asyncio.sleep(400.0)
    stage.world.start(*owners)
    await stage.world.wait_connected()
    for _ in range(120):
        await asyncio.sleep(1.0)
        if await client.get(owners[0], target) and stage.history.files["loose/f"][-1].value == "v":
            return
    expect(condition=False, message="a write that only fallbacks had is lost")


@scenario(WorldOptions(nodes=4))
async def fallback_answers_before_an_owner(stage: Stage) -> None:
    """One owner is down and another is slow, so a hedge reaches the fallback. A read that finds no file then waits for
    R owners, and not for the one that is down. With fewer than R owners up, it cannot say that the file is missing."""
    await make_available(stage, "loose", "last-writer-wins", r=2)
    target = Target("loose", "missing")
    entry, slow, down = stage.world.owners(file_hash(_key(target)))
    stage.world.cut_power(down)
    await asyncio.sleep(4.0)
    held = Obstacle(stage, "holds", lambda node, one: node == slow and getattr(one, "key", None) == _key(target))
    read = asyncio.create_task(stage.client.get(entry, target))
    await asyncio.sleep(1.0)
    expect(not read.done(), "the read has not waited for a second owner")
    held.lift()
    expect(await read, "a read fails although R owners have replied")
    stage.world.cut_power(slow)
    await asyncio.sleep(4.0)
    expect(not await stage.client.get(entry, target), "one owner and a fallback declare a file missing")


@scenario(WorldOptions(nodes=6))
async def client_claims_what_it_never_read(stage: Stage) -> None:
    """A client sends forged contexts, of its own key or of another file. Each such write is rejected and changes
    nothing.

    The contexts would replace versions that the client never read, move the clocks of nodes, or fill a record with
    actors.
    """
    await make_available(stage, "both", "keep-both")
    target = Target("both", "f")
    other = Target("both", "other")
    for node in ("n1", "n2"):
        writer = SimClient(stage.world, stage.history, f"writer at {node}")
        expect(await writer.put(node, target, f"by.{node}", 200), "a write fails though all is well")
    await asyncio.sleep(2.0)
    before = _records(stage, target)
    actors = {actor for record in before for actor in record.context}
    far = hybrid_time(stage.world.nodes["n3"].clock.wall_ms() + 50_000)
    claims = [dict.fromkeys(sorted(actors), far), {f"invented{number}": far for number in range(500)}]
    claimed = Record.of(claims[0], before[0].versions)
    tokens = stage.world.nodes["n3"].services.context_tokens
    texts = [ContextTokens(bytes(32)).issue(_key(target), Record.of(one, ())) for one in claims]
    texts += [tokens.issue(_key(other), claimed), tokens.issue(_key(target), claimed)[:-1], "AAAA"]
    for number, text in enumerate(texts):
        liar = SimClient(stage.world, stage.history, "liar")
        expect(not await liar.put("n3", target, f"lie{number}", 200, token=text), f"forgery {number} is accepted")
    expect(_records(stage, target) == before, "a refused write changes the file")
    honest = SimClient(stage.world, stage.history, "honest client")
    expect(await honest.put("n3", other, "true", 200), "a write fails though all is well")
    ahead_ms = max(record.time_max for record in _records(stage, other)) >> COUNTER_BITS
    expect(ahead_ms <= stage.world.nodes["n3"].clock.wall_ms(), "a client moves the clock of a node")


@scenario(WorldOptions(nodes=6))
async def fallback_stands_in_again_and_again(stage: Stage) -> None:
    """A node stands in for one owner again and again, and delivers its hints each time. No write is lost.

    It keeps the actor name of the first time, so that the record does not grow without limit.
    """
    await make_available(stage, "both", "keep-both")
    target = Target("both", "f")
    place = file_hash(FileName(target.bucket, target.path).key)
    away = stage.world.owners(place)[0]
    entry_node = stage.world.nodes["n1"].services.cluster.fallbacks(place)[0]
    actors = set[str]()
    for number in range(6):
        stage.world.kill(away)
        await asyncio.sleep(4.0)
        client = SimClient(stage.world, stage.history, f"client {number}")
        if number % 2:
            expect(await client.get(entry_node, target), "a written file cannot be read")
        expect(await client.put(entry_node, target, f"v{number}", 200), "a write fails though five nodes are up")
        stage.world.start(away)
        await stage.world.wait_connected()
        for _ in range(120):
            await asyncio.sleep(1.0)
            if not stage.world.nodes[entry_node].store.read_record(_key(target)):
                break
        expect(
            not stage.world.nodes[entry_node].store.read_record(_key(target)), "a fallback does not deliver its hints"
        )
        actors |= {actor for record in _records(stage, target) for actor in record.context}
    expect(len(actors) == 1, f"one node wrote as {sorted(actors)}")


@scenario()
async def overwrite_without_a_context(stage: Stage) -> None:
    """In a keep-both bucket, a client overwrites a file as S3 does, and changes the attributes of another. Each
    replaces the version that was there, and keeps one that a second client stores meanwhile."""
    await make_available(stage, "both", "keep-both")
    other = SimClient(stage.world, stage.history, "other client")

    async def overwrite(services: Services) -> Receipt:
        async def body() -> AsyncIterator[bytes]:
            await asyncio.sleep(2.0)
            yield stage.history.new_body("new f", 200)

        write = Write(FileName("both", "f"), replaces=Replaces.CURRENT)
        return (await services.gateway.put(write, BodyInfo(metadata={"value": "new f"}), body())).receipt

    async def amend(services: Services) -> Receipt:
        async def attributes(_: Version) -> Attributes:
            await asyncio.sleep(2.0)
            return Attributes(metadata={"value": "new g", "origin": "old g"})

        return (await services.gateway.amend(FileName("both", "g"), attributes)).receipt

    for path, work in (("f", overwrite), ("g", amend)):
        target = Target("both", path, w=3)
        expect(await stage.client.put("n1", target, f"old {path}", 200), "a write fails")
        await stage.client.get("n1", target)  # tells the checker which version may be replaced
        slow = asyncio.create_task(stage.client.write("n1", target, f"new {path}", work))
        await asyncio.sleep(1.0)
        expect(await other.put("n2", target, f"concurrent {path}", 200) and await slow, "a write fails")
        await asyncio.sleep(1.0)
        left = {one.metadata["value"] for record in _records(stage, target) for one in record.files}
        expect(left == {f"new {path}", f"concurrent {path}"}, f"the file has the versions {sorted(left)}")


def _key(target: Target) -> bytes:
    return FileName(target.bucket, target.path).key


def _records(stage: Stage, target: Target) -> list[Record]:
    """Return the owners' records of a file."""
    return [decode_record(data) for data in held_by_owners(stage.world, target.name).values()]
