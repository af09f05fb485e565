"""Erasure coding: slots that move to other nodes, and holders that are lost."""

import asyncio

from dynafs.core.ring.change import Change
from dynafs.core.ring.fragments import is_fragment
from dynafs.core.wire.messages.chunks import ReadChunk, StatChunks
from dynafs.core.wire.messages.ring import ReadPulled
from dynafs.sim.checks.checkers import Converged
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.scenarios.coded_stage import (
    POLL_S,
    THREE,
    THREE_AND_ONE,
    Obstacle,
    nodes_with,
    put_coded,
    set_code,
    stores_fragment,
)
from dynafs.sim.scenarios.lost_majority import recover, replace_disks
from dynafs.sim.scenarios.ring import change, settled
from dynafs.sim.scenarios.stage import LARGE, MIDDLE, Stage, expect, resume_jobs, scenario, stop_jobs, until


@scenario(THREE_AND_ONE)
async def stripes_are_written_behind_a_fill(stage: Stage) -> None:
    """Two writes arrive after a new holder has filled its slots: one by the old ring, and one by the moving ring."""
    await set_code(stage)
    stores = Obstacle(stage, "holds", stores_fragment)
    early = asyncio.create_task(stage.put("n1", "f", "v", MIDDLE))
    await stores.met()
    switch = Obstacle(stage, "holds", lambda _, one: isinstance(one, ReadPulled))
    await change(stage, Change("join", "n4", zone="d"))
    await asyncio.sleep(2.0)
    stores.lift()
    expect(await early and await stage.put("n2", "g", "w", MIDDLE), "a write fails while slots move")
    stop_jobs(stage, "handoff", "walk")
    switch.lift()
    await settled(stage)
    stage.world.after_fault()
    resume_jobs(stage)


@scenario(THREE_AND_ONE)
async def slot_returns_during_its_handoff(stage: Stage) -> None:
    """A former holder is handing off a fragment when it gets the slot back. It keeps the fragment."""
    await put_coded(stage, LARGE)
    handoffs = Obstacle(stage, "holds", lambda node, one: node == "n4" and isinstance(one, StatChunks) and one.verify)
    await change(stage, Change("join", "n4", zone="d"))
    await handoffs.met()
    await settled(stage)
    stage.world.nodes["n4"].services.handoff.job.pause()
    await change(stage, Change("weight", "n4", weight=0.1))
    await settled(stage)
    handoffs.lift()
    await asyncio.sleep(2.0)
    resume_jobs(stage)


@scenario(THREE_AND_ONE, faults=("lost_disk",))
async def dead_holder_is_replaced(stage: Stage) -> None:
    """The newcomer has to decode its fragments. It cannot read enough others, then crashes. The switch waits for it."""
    await put_coded(stage)
    stage.world.kill("n3")
    stage.world.nodes["n3"].replace_disk()
    reads = Obstacle(
        stage, "fails", lambda node, one: node == "n2" and isinstance(one, ReadChunk) and is_fragment(one.chunk_id)
    )
    await change(stage, Change("replace", "n3", by="n4"))
    await asyncio.sleep(5.0)
    stage.world.kill("n4")
    await asyncio.sleep(5.0)
    stage.world.after_fault()
    stage.world.start("n4")
    reads.lift()
    await settled(stage)
    stage.world.after_fault()
    stage.world.kill("n1")
    expect(await stage.get("n2", "f"), "a read fails with one machine down")


@scenario(WorldOptions(nodes=4, zones="abcd", partitions=8))
async def member_dies_before_it_fills_its_slots(stage: Stage) -> None:
    """The switch waits for a member that gains slots, although it would not for one that gains only replicas."""
    await put_coded(stage)
    stage.world.kill("n4")
    await change(stage, Change("weight", "n4", weight=4.0))
    expect(stage.world.ring_state.fills("n4"), "n4 gains no slot")
    await asyncio.sleep(15.0)
    expect(stage.world.ring_state.fills("n4"), "the ring has switched to a holder without its fragments")
    stage.world.start("n4")
    await settled(stage)


@scenario(THREE, faults=("lost_disk",))
async def write_counts_a_disk_that_is_lost(stage: Stage) -> None:
    """A holder stores its fragments, loses its disk and fills the new one, all before the others get theirs."""
    await put_coded(stage)
    others = Obstacle(stage, "holds", lambda node, one: node != "n3" and stores_fragment(node, one))
    write = asyncio.create_task(stage.put("n1", "g", "w", 1024))
    await asyncio.sleep(0.1)
    replace_disks(stage, "n3")
    # Otherwise n3 would have a new version of the ring decided, which rejects the write.
    stop_jobs(stage, "walk", "ring")
    await asyncio.sleep(0.5)
    await stage.client.ask("n3", lambda services: services.cluster.catch_up(["n1"]))
    await asyncio.sleep(3.0)
    others.lift()
    expect(await write and not nodes_with(stage, "copies"), "the write does not count the lost disk")
    resume_jobs(stage)
    stop_jobs(stage, "walk")
    await until(lambda: not stage.world.nodes["n3"].services.fragment_refill.is_refilling, POLL_S)
    await stage.world.wait_connected()
    await asyncio.sleep(12.0)
    Converged().check(stage.world, stage.history)
    resume_jobs(stage)


async def _recover_without_zone_c(stage: Stage, *new: str) -> None:
    await put_coded(stage, LARGE)
    await asyncio.sleep(5.0)
    lost = [node for node, zone in stage.world.zones.items() if zone == "c"]
    stage.world.cut_power(*lost)
    await asyncio.sleep(10.0)
    await recover(stage, "n1", *new)
    await settled(stage)
    expect(set(lost).isdisjoint(stage.world.ring_state.nodes), "the ring was not recovered")
    expect(await stage.get("n2", "f") and await stage.put("n1", "g", "w", MIDDLE), "a request fails after the recovery")
    replace_disks(stage, *lost)


@scenario(WorldOptions(nodes=5, founders=4, zones="abccd", partitions=8), faults=("lost_disk",))
async def coded_ring_is_recovered(stage: Stage) -> None:
    """The machine with half of the nodes is gone. A recovery rebuilds its fragments on a new one."""
    await _recover_without_zone_c(stage, "n5")
    expect(stage.world.ring_state.ring.code, "three zones do not keep their code")


@scenario(WorldOptions(nodes=6, zones="aabccc", partitions=8), faults=("lost_disk",))
async def recovery_leaves_two_zones(stage: Stage) -> None:
    """Without a new machine, a recovery rebuilds the fragments on the disks that are left."""
    await _recover_without_zone_c(stage)
    expect(stage.world.ring_state.ring.code, "three disks do not keep their code")


@scenario(WorldOptions(nodes=5, zones="abcab", partitions=8), faults=("lost_disk",))
async def dead_zone_leaves(stage: Stage) -> None:
    """The only node of a zone is permanently gone. The other four rebuild its fragments, and can then lose another."""
    await put_coded(stage, LARGE)
    await asyncio.sleep(5.0)
    stage.world.kill("n3")
    stage.world.nodes["n3"].replace_disk()
    await change(stage, Change("leave", "n3"))
    await settled(stage)
    expect(await stage.put("n1", "g", "w", MIDDLE), "a write fails in two zones")
    expect(not nodes_with(stage, "copies"), "a write stores copies in two zones")
    stage.world.after_fault()
    stage.world.kill("n1")
    expect(await stage.get("n2", "f"), "a read fails with a second node down")


@scenario(WorldOptions(nodes=5, founders=3, zones="aaabc", partitions=8))
async def coded_machine_is_joined(stage: Stage) -> None:
    """One zone of three disks uses the code. Two more join, and the fragments then survive the loss of the first."""
    await put_coded(stage, LARGE)
    for node in ("n4", "n5"):
        await change(stage, Change("join", node, zone=stage.world.zones[node]))
        await settled(stage)
        stage.world.after_fault()
    expect({"n4", "n5"}.issubset(nodes_with(stage, "fragments")), "the new zones get no fragments")
