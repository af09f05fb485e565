"""Nodes whose timeouts or graces differ, and settings that leave no room for each other."""

import asyncio
import random

from msgspec.structs import replace

from dynafs.config import HealingSettings, TimeoutSettings
from dynafs.core.wire.messages.records import CommitVersion
from dynafs.objects.contents.outcomes import RequestKey
from dynafs.sim.checks.checkers import Converged
from dynafs.sim.client import SimClient, Target
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.environment.world import HEALING
from dynafs.sim.events.workload import subscribe, url_of
from dynafs.sim.scenarios.coded_stage import THREE_AND_ONE, Obstacle, nodes_with, put_coded, stores_fragment
from dynafs.sim.scenarios.lost_majority import replace_disks
from dynafs.sim.scenarios.repeats import PersistentClient
from dynafs.sim.scenarios.stage import (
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

#: n4 is outside the ring, so it forwards every commit.
WITH_ENTRY_NODE = WorldOptions(nodes=4, founders=3, partitions=4)
ENTRY_NODE = "n4"
FILE = Target("demo", "f")
#: Collection takes a reference for old after a second, and frees it a second later.
HASTY = replace(HEALING, reference_age_s=1.0, collection_grace_s=1.0, collection_interval_s=0.5)
POLL_S = 0.1


async def _restart(stage: Stage, name: str, request_s: float = 4.0, healing: HealingSettings = HEALING) -> None:
    """Restart one node with other settings."""
    world = stage.world
    before = (world.timeouts, world.healing)
    world.timeouts = TimeoutSettings(request_s=request_s)
    world.healing = healing
    world.kill(name)
    world.start(name)
    world.timeouts, world.healing = before
    await world.wait_connected()


async def _delay_next_commit(stage: Stage, owner: str, delay_s: float) -> None:
    """Keep the next commit that the entry node forwards on its way for some time."""
    network = stage.world.network
    path = FILE.file.key
    commit = Obstacle(stage, "holds", lambda _, one: isinstance(one, CommitVersion) and one.key == path)
    await commit.met()
    network.clogged[ENTRY_NODE, owner] = stage.world.loop.time() + delay_s
    commit.lift()
    await asyncio.sleep(0.001)
    network.clogged.clear()


@scenario(THREE_AND_ONE, faults=("lost_disk",))
async def patient_gateway_counts_a_disk_that_is_lost(stage: Stage) -> None:
    """A holder stores its fragments and loses its disk. The others get theirs long after its own timeouts, but within
    that of the entry node, which the holder cannot reach any more. It has its fragments when its refill ends."""
    world = stage.world
    await put_coded(stage)
    await _restart(stage, ENTRY_NODE, request_s=70.0)
    others = Obstacle(stage, "holds", lambda node, one: node != "n3" and stores_fragment(node, one))
    write = asyncio.create_task(
        SimClient(world, stage.history, patience_s=60.0).put(ENTRY_NODE, Target("demo", "g"), "w", 1024)
    )
    await asyncio.sleep(0.5)
    world.network.cut([ENTRY_NODE], ["n3"])
    world.network.cut(["n3"], [ENTRY_NODE])
    replace_disks(stage, "n3")
    # Otherwise n3 would have a new version of the ring decided, which rejects the write.
    stop_jobs(stage, "walk", "ring")
    await asyncio.sleep(0.5)
    await stage.client.ask("n3", lambda services: services.cluster.catch_up(["n1"]))
    await asyncio.sleep(15.0)
    others.lift()
    expect(await write and not nodes_with(stage, "copies"), "the write does not count the lost disk")
    world.network.heal()
    resume_jobs(stage)
    stop_jobs(stage, "walk")
    await until(lambda: not world.nodes["n3"].services.fragment_refill.is_refilling, POLL_S)
    await world.wait_connected()
    await asyncio.sleep(12.0)
    Converged().check(world, stage.history)
    resume_jobs(stage)


@scenario(WorldOptions(partitions=4), faults=("lost_disk",))
async def longer_timeout_is_learned_during_a_refill(stage: Stage) -> None:
    """A node with a lost disk has waited by its own timeout when it meets its peers. It answers no reads until the
    operations of the most patient one are over, too."""
    world = stage.world
    expect(await stage.put("n1", FILE.path, "v"), "a write fails")
    await _restart(stage, "n1", request_s=12.0)
    world.partition(["n2", "n3"])
    world.kill("n2")
    world.start("n2")
    replace_disks(stage, "n3")
    lost_s = world.loop.time()
    await asyncio.sleep(15.0)
    world.network.heal()
    await world.wait_connected()
    expect(world.loop.time() - lost_s >= 3 * 12.0, "the refill ended while n1 could still count the old disk")


@scenario(WITH_ENTRY_NODE)
async def patient_first_attempt_arrives_last(stage: Stage) -> None:
    """A forwarded write arrives within its entry node's timeout, but long after those of the node at which the client
    repeats it. A second client then replaces the file. The first attempt must not bring back what was replaced."""
    world = stage.world
    first, second, _ = stage.owners(FILE.path)
    expect(await stage.put(second, FILE.path, "old"), "a write fails")
    await _restart(stage, ENTRY_NODE, request_s=25.0)
    delay = asyncio.create_task(_delay_next_commit(stage, first, 45.0))
    began_s = world.loop.time()
    client = PersistentClient(stage, "persistent", random.Random(f"{world.options.seed} repeats"), [second])  # noqa: S311
    expect(await client.put(ENTRY_NODE, FILE, "new", 30, request=RequestKey.of("client", "key")), "there is no result")
    await delay
    await asyncio.sleep(0.1)
    expect(await stage.put(second, FILE.path, "newer"), "a write fails")
    await asyncio.sleep(began_s + 50.0 - world.loop.time())
    await stage.get(second, FILE.path)


@scenario(WITH_ENTRY_NODE)
async def commit_of_an_intent_takes_minutes(stage: Stage) -> None:
    """A client leaves while its commit is on its way, for minutes but within the timeouts. The write has an event."""
    world = stage.world
    await subscribe(world, stage.history, ["demo"], ["hook"])
    await _restart(stage, ENTRY_NODE, request_s=80.0)
    delay = asyncio.create_task(_delay_next_commit(stage, stage.owners(FILE.path)[0], 150.0))
    expect(
        not await SimClient(world, stage.history, patience_s=2.0).put(ENTRY_NODE, FILE, "left", 30), "the client stays"
    )
    await delay
    await asyncio.sleep(150.0)
    expect(await stage.get("n2", FILE.path) and stage.last(FILE.path) == "left", "the write has not taken effect")
    await asyncio.sleep(30.0)
    expect(any(one.value == "left" for one in world.webhooks.received[url_of("hook")]), "the write has no event")


@scenario(WITH_ENTRY_NODE)
async def owners_have_a_shorter_grace_than_the_gateway(stage: Stage) -> None:
    """A slow upload is not due for a renewal by the grace of its entry node, while its owners' has passed many
    times."""
    expect(await stage.put("n1", FILE.path, "good"), "a write fails")
    await restart_with(stage, HASTY)
    await _restart(stage, ENTRY_NODE, healing=replace(HEALING, collection_grace_s=120.0))
    client = SimClient(stage.world, stage.history, patience_s=60.0)
    expect(await client.put(ENTRY_NODE, FILE, "slow", MIDDLE, piece_bytes=1024, pause_s=14.0), "the upload fails")
    expect(await stage.get("n2", FILE.path), "an acknowledged file cannot be read")
    await restart_with(stage, HEALING)


@scenario(WITH_ENTRY_NODE)
async def commit_outlasts_a_short_grace(stage: Stage) -> None:
    """A commit is on its way for longer than the grace, but within its timeout. Its chunks stay. Those of a deleted
    file go within seconds all the same."""
    expect(await stage.put("n1", FILE.path, "good"), "a write fails")
    await restart_with(stage, replace(HASTY, reference_age_s=0.2, collection_interval_s=0.2))
    delay = asyncio.create_task(_delay_next_commit(stage, stage.owners(FILE.path)[0], 3.5))
    expect(await stage.put(ENTRY_NODE, FILE.path, "late", MIDDLE), "the upload fails")
    await delay
    expect(await stage.get("n2", FILE.path), "an acknowledged file cannot be read")
    await restart_with(stage, replace(HASTY, reference_age_s=HEALING.reference_age_s))
    expect(await stage.client.delete("n1", FILE), "a delete fails")
    await asyncio.sleep(5.0)
    expect(not chunk_count(stage), "the chunks of a deleted file wait for a lease")
    await restart_with(stage, HEALING)
