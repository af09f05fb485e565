"""Ring changes under load."""

import asyncio
import random

from dynafs.core.files import BucketPolicy, FileName
from dynafs.core.ring import file_hash
from dynafs.core.ring.change import Change
from dynafs.core.ring.transition import Step
from dynafs.errors import DynafsError
from dynafs.sim.client import SimClient, Target
from dynafs.sim.environment.network import NetworkConditions
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.operators import moved
from dynafs.sim.scenarios.stage import LARGE, MIDDLE, SMALL, Stage, expect, resume_jobs, scenario, stop_jobs

#: Virtual seconds in which a change must end without faults.
CHANGE_MAX_S = 120.0


async def change(stage: Stage, *changes: Change) -> None:
    """Have a ring change decided, through the first node that can."""
    for name in stage.world.running:
        consensus = stage.world.nodes[name].services.consensus
        try:
            await consensus.propose(moved(consensus.state, *changes))
        except DynafsError:
            continue
        return
    expect(condition=False, message="no node could have a change decided")


async def settled(stage: Stage, but: str = "") -> None:
    """Wait until every running node except `but` has the same ring state, and no change is under way."""
    for _ in range(int(CHANGE_MAX_S)):
        await asyncio.sleep(1.0)
        names = [name for name in stage.world.running if name != but]
        states = [stage.world.nodes[name].services.consensus.state for name in names]
        if all(state == states[0] and state.step is Step.STABLE for state in states):
            return
    known = [(state.version, str(state.step)) for state in states]
    jobs = [stage.world.nodes[name].services.rebalancer.job.status for name in stage.world.running]
    expect(condition=False, message=f"the ring change did not end: {known} {jobs}")


@scenario(WorldOptions(nodes=5, founders=3))
async def nodes_join_while_clients_write(stage: Stage) -> None:
    """Two nodes join a cluster of three under load. No request fails, and the new nodes get their share of the data.
    Then one of the first nodes leaves, and keeps no data."""
    rng = random.Random(f"{stage.world.options.seed} joins")  # noqa: S311
    is_over = False

    async def work() -> None:
        number = 0
        while not is_over:
            number += 1
            path = f"f{rng.randrange(12)}"
            size = rng.choice([SMALL, MIDDLE, LARGE])
            node = rng.choice(stage.world.names)
            expect(await stage.put(node, path, f"v{number}", size), "a write failed while the ring changed")
            node = rng.choice(stage.world.names)
            expect(await stage.get(node, path), "a read failed while the ring changed")
            expect(stage.last(path) == f"v{number}", "a read returned an older value than the last write")
            await asyncio.sleep(0.05)

    task = asyncio.create_task(work())
    await asyncio.sleep(2.0)
    await change(stage, Change("join", "n4"), Change("join", "n5"))
    await settled(stage)
    expect(all(stage.world.ring_state.ring.loads[name] for name in ("n4", "n5")), "a newcomer owns nothing")
    await change(stage, Change("leave", "n1"))
    await settled(stage)
    expect("n1" not in stage.world.ring_state.nodes, "a node that left is still in the ring")
    is_over = True
    await task


REPLACED = (Change("replace", "n1", by="n4"), Change("replace", "n2", by="n5"), Change("replace", "n3", by="n6"))


async def see_all(stage: Stage, expected: dict[str, str], when: str) -> None:
    """Read files through every running node; each must have its last value."""
    for path, value in expected.items():
        for node in stage.world.running:
            expect(await stage.get(node, path), f"{path} cannot be read through {node} {when}")
            expect(stage.last(path) == value, f"{path} through {node} is {stage.last(path)}, not {value}, {when}")


@scenario(WorldOptions(nodes=7, founders=3))
async def all_owners_are_replaced(stage: Stage) -> None:
    """Three nodes replace all owners. While the new ones are paused, reads do not use them, and every node sees new
    writes.

    Afterwards the old owners lose power, and no file is missing. An entry node that missed the whole change gets the
    new ring when an owner rejects its request.
    """
    expected = {}
    for number in range(6):
        path = f"f{number}"
        expected[path] = f"v{number}"
        expect(await stage.put("n1", path, expected[path], [SMALL, LARGE][number % 2]), "a write is refused")
    unread = {"unread": "u"}
    expect(await stage.put("n2", "unread", "u", LARGE), "a write is refused")
    # The walk and anti-entropy would copy what the pull misses.
    stop_jobs(stage, "anti-entropy", "walk", "scrub", "collection")
    for name in ("n4", "n5", "n6", "n7"):
        stage.world.nodes[name].services.jobs["ring"].pause()
    await change(stage, *REPLACED)
    await asyncio.sleep(5.0)
    expect(stage.world.ring_state.step is Step.MOVING, "the ring moved on without its new owners")
    await see_all(stage, expected, "while the ring moves")
    for number in range(0, 6, 2):
        expected[f"f{number}"] = f"w{number}"
        expect(await stage.put("n3", f"f{number}", f"w{number}"), "a write is refused while the ring moves")
    await see_all(stage, expected, "after writes while the ring moves")
    for name in ("n4", "n5", "n6"):
        stage.world.nodes[name].services.jobs["ring"].resume()
    await settled(stage, but="n7")
    stage.world.cut_power("n1", "n2")
    expected["f0"] = "last"
    expect(await stage.put("n5", "f0", "last"), "a write is refused after the change")
    await see_all(stage, expected, "after the change")
    stage.world.cut_power("n3")
    await see_all(stage, expected | unread, "without those that were replaced")
    resume_jobs(stage)


@scenario(WorldOptions(nodes=6, founders=3))
async def change_is_given_up(stage: Stage) -> None:
    """Clients write during a ring change, which is then cancelled.

    The current owners have everything, and the others nothing.
    """
    expected = {}
    for name in ("n4", "n5", "n6"):
        stage.world.nodes[name].services.jobs["ring"].pause()
    await change(stage, *REPLACED)
    await asyncio.sleep(3.0)
    for number in range(6):
        path = f"f{number}"
        expected[path] = f"v{number}"
        node = stage.world.names[number]
        expect(await stage.put(node, path, expected[path], [SMALL, LARGE][number % 2]), "a write is refused")
    consensus = stage.world.nodes["n1"].services.consensus
    await consensus.propose(consensus.state.cancelled())
    resume_jobs(stage)
    await settled(stage)
    stage.world.cut_power("n4", "n5", "n6")
    await see_all(stage, expected, "after the change was cancelled")


@scenario(WorldOptions(nodes=6, founders=5))
async def fallbacks_are_left_over(stage: Stage) -> None:
    """Owners of a file in an available bucket are down, and fallbacks take a write for them. Before the owners return,
    the ring changes and the file gets new owners. The write reaches them."""
    policy = BucketPolicy(r=1, w=2, consistency="available")
    stage.history.available["loose"] = "last-writer-wins"
    await stage.world.nodes["n1"].services.buckets.make("loose", policy)
    target = Target("loose", "f")
    owners = stage.world.owners(file_hash(FileName("loose", "f").key))
    others = [name for name in stage.world.names if name not in owners]
    stage.world.kill(*owners[:2])
    await asyncio.sleep(4.0)
    stop_jobs(stage, "handoff", "anti-entropy", "walk")
    expect(await stage.client.put(others[0], target, "v", SMALL), "an available write is refused")
    stage.world.start()
    await stage.world.wait_connected()
    await change(stage, Change("leave", owners[0]), Change("leave", owners[1]), Change("join", "n6"))
    await settled(stage)
    resume_jobs(stage)


async def write_to_last_owner(stage: Stage) -> None:
    """Write a file that only its last owner takes, since the disks of the others are full."""
    stop_jobs(stage, "anti-entropy", "walk", "handoff")
    *others, last = stage.owners("f")
    for node in stage.world.names:
        expect(await stage.put(node, f"other-{node}", "x"), "a write fails with all nodes up")
    for name in others:
        stage.world.nodes[name].platter.used_share = 0.96
    await asyncio.sleep(1.0)
    expect(not await stage.put(last, "f", "blind"), "a write that two of three owners refused succeeded")
    for name in others:
        stage.world.nodes[name].platter.used_share = 0.0


async def create_at_second_owner(stage: Stage, owners: tuple[str, ...]) -> None:
    """Create the same file if it is absent. The first two owners promise that, and only the second one stores it. Then
    that one ends."""
    first, second, third = owners
    world = stage.world
    world.network.cut([third], [first, second])
    world.network.cut([first, second], [third])
    for name in (first, "n4"):
        world.nodes[name].platter.used_share = 0.96
    await asyncio.sleep(5.0)
    creator = SimClient(world, stage.history, "creator")
    expect(not await creator.put(second, Target("demo", "f"), "created", 200, is_swap=True), "one owner is no quorum")
    for name in (first, "n4"):
        world.nodes[name].platter.used_share = 0.0
    world.kill(second)
    world.network.heal()


async def see_one_file(stage: Stage, away: str) -> None:
    """Read through the owners before and after one of them returns. The checker of the history judges the result."""
    for _ in range(3):
        await stage.get("n4", "f")
    stage.world.start(away)
    await stage.world.wait_connected()
    for name in stage.world.names * 2:
        await stage.get(name, "f")
    resume_jobs(stage)


@scenario(WorldOptions(nodes=4, founders=3))
async def promise_from_before_the_ring_changes(stage: Stage) -> None:
    """One owner has a write that the others refused, another one a conditional write that got no further. The third is
    replaced while the second is away. What clients read then must stay when the second returns."""
    owners = first, second, _ = stage.owners("f")
    await write_to_last_owner(stage)
    await create_at_second_owner(stage, owners)
    await change(stage, Change("replace", first, by="n4"))
    await settled(stage, but=second)
    await see_one_file(stage, second)


@scenario(WorldOptions(nodes=4, founders=3))
async def promise_while_the_ring_changes(stage: Stage) -> None:
    """The same, but the conditional write comes when the change has begun, and before a new owner copies anything."""
    owners = first, second, third = stage.owners("f")
    await write_to_last_owner(stage)
    for name in ("n4", second, third):
        stage.world.nodes[name].services.jobs["ring"].pause()
    await change(stage, Change("replace", first, by="n4"))
    await asyncio.sleep(5.0)
    await create_at_second_owner(stage, owners)
    for name in ("n4", third):
        stage.world.nodes[name].services.jobs["ring"].resume()
    await settled(stage, but=second)
    await see_one_file(stage, second)


@scenario(WorldOptions(nodes=4, founders=4))
async def removed_node_is_started_again(stage: Stage) -> None:
    """A node dies and is removed. Files are deleted, and later their tombstones go. They must not come back with the
    node, nor when it joins again."""
    paths = [f"f{number}" for number in range(8)]
    for path in paths:
        expect(await stage.put("n1", path, "v"), "a write fails with all nodes up")
    await asyncio.sleep(5.0)
    stage.world.cut_power("n4")
    await asyncio.sleep(5.0)
    await change(stage, Change("leave", "n4"))
    await settled(stage, but="n4")
    for path in paths:
        expect(await stage.client.delete("n1", Target("demo", path)), "a delete fails without the removed node")
    await asyncio.sleep(1500.0)
    stage.world.start("n4")
    for again in (False, True):
        await asyncio.sleep(200.0)
        if again:
            await change(stage, Change("join", "n4"))
            await settled(stage)
        for path in paths:
            expect(await stage.get("n1", path), "a read fails after the node has returned")
            expect(stage.last(path) is None, "a deleted file is back")


@scenario(faults=("lost_disk",))
async def disks_replaced_one_after_the_other(stage: Stage) -> None:
    """Two of three nodes lose their votes with their disks, an hour apart. The ring can still change afterwards."""
    await stage.put("n1", "f", "v", LARGE)
    for name in ("n2", "n3"):
        stage.world.cut_power(name)
        stage.world.nodes[name].replace_disk()
        stage.world.start(name)
        await stage.world.wait_connected()
        await asyncio.sleep(3600.0)
    await change(stage, Change("weight", "n1", weight=2.0))
    await settled(stage)


@scenario(WorldOptions(nodes=4, founders=3))
async def throttle_that_was_a_mistake(stage: Stage) -> None:
    """An operator limits a ring change to a byte per second, and lifts the limit soon. The change goes on at once."""
    for number in range(8):
        await stage.put("n1", f"f{number}", f"v{number}", LARGE)
    await change(stage, Change("replace", "n1", by="n4"))
    maintenance = stage.world.nodes["n1"].services.maintenance
    await maintenance.limit("ring", 1)
    await asyncio.sleep(10.0)
    await maintenance.limit("ring", 0)
    await settled(stage)


@scenario(WorldOptions(nodes=7, n=5, r=5, w=3, network=NetworkConditions(delay_s=0.05, jitter_s=0.05)))
async def distant_nodes_settle_promises(stage: Stage) -> None:
    """Conditional writes get no further than their promises while a node is down. When the ring changes, five owners
    settle the same files, and must not keep each other from it."""
    targets = [Target("demo", f"f{number}") for number in range(12)]
    for target in targets:
        expect(await stage.client.put("n1", target, "v", SMALL), "a write fails with all nodes up")
    stage.world.cut_power("n5")
    await asyncio.gather(*(stage.client.put("n2", target, "w", SMALL, is_swap=True) for target in targets))
    stage.world.start("n5")
    await stage.world.wait_connected()
    await change(stage, Change("leave", "n1"))
    await settled(stage)
