"""Erasure coding: the conversion of stored data, in both directions."""

import asyncio
from dataclasses import replace

from dynafs.core.files import FileName
from dynafs.core.ring.change import CODE_OFF
from dynafs.core.ring.fragments import is_fragment
from dynafs.core.wire.messages.chunks import ReadChunk, StoreChunk
from dynafs.core.wire.messages.fragments import ListFragments
from dynafs.core.wire.messages.references import ConfirmReferences
from dynafs.sim.checks.leftovers import leftovers
from dynafs.sim.client import SimClient, Target
from dynafs.sim.scenarios.coded_stage import (
    POLL_S,
    THREE,
    THREE_AND_ONE,
    Obstacle,
    last_confirmations,
    nodes_with,
    put_coded,
    set_code,
    stored_file,
)
from dynafs.sim.scenarios.stage import MIDDLE, Stage, expect, resume_jobs, scenario, stop_jobs, until


@scenario(THREE)
async def one_owner_converts_late(stage: Stage) -> None:
    """Neither anti-entropy nor the walk brings back the copies that two owners have converted."""
    await stage.put("n1", "f", "v", MIDDLE)
    stage.world.nodes["n3"].services.conversion.job.pause()
    await set_code(stage)
    await until(lambda: nodes_with(stage, "copies") == ["n3"], POLL_S)
    stop_jobs(stage, "conversion")
    for node in stage.world.nodes.values():
        node.services.walker.job.run_now()
    await asyncio.sleep(45.0)
    expect(nodes_with(stage, "copies") == ["n3"], "repair undoes the conversion")
    resume_jobs(stage)


@scenario(THREE_AND_ONE)
async def conversion_overtakes_reads(stage: Stage) -> None:
    """The copies go while two reads ask for them: one began before the code, and one has found no fragments."""
    client = SimClient(stage.world, stage.history, patience_s=60.0)
    await stage.put("n1", "f", "v", 1024)
    stop_jobs(stage, "conversion")
    copies = Obstacle(stage, "holds", lambda _, one: isinstance(one, ReadChunk) and not is_fragment(one.chunk_id))
    before = asyncio.create_task(client.get("n4", Target("demo", "f")))
    await copies.met()
    await set_code(stage)
    during = asyncio.create_task(client.get("n4", Target("demo", "f")))
    await asyncio.sleep(0.5)
    resume_jobs(stage)
    await until(lambda: not nodes_with(stage, "copies"), POLL_S)
    copies.lift()
    expect(await before, "a read by the ring without a code fails")
    expect(await during, "a read misses both forms")


@scenario(replace(THREE, caps={"RUN_PARTITIONS": 1, "BATCHES_MAX": 1}))
async def fill_is_paused(stage: Stage) -> None:
    """A fill that is paused between two listings leaves no task outside its job."""
    await put_coded(stage)
    listing = Obstacle(stage, "holds", lambda _, one: isinstance(one, ListFragments))
    stage.world.kill("n1")
    stage.world.start("n1")
    await listing.met()
    stop_jobs(stage, "fragments")
    listing.lift()
    await asyncio.sleep(5.0)
    expect(not any("Fill" in leftovers(stage.world, name) for name in stage.world.names), "a fill has left tasks")
    resume_jobs(stage)


@scenario(THREE)
async def code_is_turned_off(stage: Stage) -> None:
    """Fragments stay until every owner has its copy, and the ring keeps its holders until the last fragment is gone."""
    await put_coded(stage)
    third = Obstacle(stage, "fails", lambda node, one: node == "n3" and isinstance(one, StoreChunk))
    stage.world.nodes["n3"].services.conversion.job.pause()
    await set_code(stage, CODE_OFF)
    await third.met()
    await asyncio.sleep(5.0)
    expect(nodes_with(stage, "fragments") == stage.world.names, "fragments go while an owner lacks its copy")
    third.lift()
    await until(lambda: nodes_with(stage, "fragments") == ["n3"], POLL_S)
    await asyncio.sleep(5.0)
    expect(stage.world.ring_state.ring.holders, "the ring gives up holders that have fragments")
    resume_jobs(stage)


async def _hold_last_confirmations(stage: Stage) -> Obstacle:
    """Write demo/f as copies, and let n1 alone convert it, up to the replies after which it drops its copy."""
    await stage.put("n1", "f", "v", 1024)
    stop_jobs(stage, "conversion")
    await set_code(stage)
    replies = Obstacle(stage, "holds reply", last_confirmations())
    stage.world.nodes["n1"].services.conversion.job.resume()
    await replies.met()
    await asyncio.sleep(0.1)
    return replies


@scenario(THREE)
async def ring_changes_before_a_copy_is_dropped(stage: Stage) -> None:
    """The code is turned off after a stripe was confirmed, and no node has converted back yet. The copy stays."""
    replies = await _hold_last_confirmations(stage)
    await set_code(stage, CODE_OFF)
    repairs = Obstacle(stage, "fails", lambda _, one: isinstance(one, StoreChunk))
    replies.lift()
    await asyncio.sleep(0.1)
    expect(nodes_with(stage, "copies") == stage.world.names, "a copy was dropped for a form that the ring has left")
    repairs.lift()
    resume_jobs(stage)


@scenario(THREE)
async def reference_is_renewed_before_a_copy_is_dropped(stage: Stage) -> None:
    """An owner confirms its copy to an upload while it waits for the holders' replies. The copy stays."""
    replies = await _hold_last_confirmations(stage)
    version, (chunk_id,) = stored_file(stage, "f")
    request = ConfirmReferences(chunk_id, version.upload_id, FileName("demo", "f").key, is_upload=True)
    await stage.world.nodes["n2"].services.cluster.call("n1", request)
    replies.lift()
    await asyncio.sleep(0.1)
    expect(nodes_with(stage, "copies") == stage.world.names, "a copy was dropped that an upload counts on")
    resume_jobs(stage)


@scenario(THREE)
async def code_is_turned_off_during_a_conversion(stage: Stage) -> None:
    """An owner learns that its stripe is complete only after others have dropped their fragments. It keeps its copy."""
    replies = await _hold_last_confirmations(stage)
    await set_code(stage, CODE_OFF)
    resume_jobs(stage)
    await until(lambda: nodes_with(stage, "fragments") == ["n1"], POLL_S)
    repairs = Obstacle(stage, "fails", lambda _, one: isinstance(one, StoreChunk))
    replies.lift()
    await asyncio.sleep(1.0)
    expect(nodes_with(stage, "copies") == stage.world.names, "each form was dropped in favour of the other")
    repairs.lift()
