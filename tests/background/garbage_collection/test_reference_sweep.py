"""Which references the sweep and an operator's search hand to the collector."""

import asyncio

import pytest

from dynafs.background.garbage_collection.reference_sweep import ReferenceSweep
from dynafs.background.garbage_collection.suspects import is_suspected
from dynafs.core.ring import file_hash
from dynafs.core.wire.messages.references import FindUploads
from tests.support.simulated.collection import body_owned_by, commit, idle_job, pass_time, queue, reference
from tests.support.simulated.replicas import on_nodes
from tests.support.world_steps import block

pytestmark = pytest.mark.everyday

AGE_S = 10


def sweep_of(replica, job=None):
    return ReferenceSweep(replica.services.cluster, replica.store, replica.node.clock, job or idle_job(replica), AGE_S)


@on_nodes(2, n=1)
async def test_young_references_are_queued_only_if_they_belong_to_another_node(replica, monkeypatch):
    monkeypatch.setattr("dynafs.background.garbage_collection.reference_sweep.PAGE_REFERENCES", 2)
    queued = set()
    for age_s, owner, is_queued in [
        (AGE_S + 1, "n1", True),
        (AGE_S - 1, "n1", False),
        (-5, "n1", True),
        (0, "n1", False),
        (0, "n2", True),
    ]:
        replica.node.clock.offset_ms = -1000 * age_s
        one = await reference(replica, body=body_owned_by(replica, owner))
        queued |= {one.upload_id} if is_queued else set()
    await sweep_of(replica).run()
    assert (await queue(replica)).keys() == queued


@on_nodes(2, n=1, founders=1)
async def test_sweep_is_due_after_a_start_a_ring_change_half_the_age_and_always_outside_the_ring(replica):
    sweep, outside = sweep_of(replica), sweep_of(replica.peer("n2"))
    assert sweep.is_due()
    await asyncio.gather(sweep.run(), outside.run())
    assert outside.is_due()
    await asyncio.sleep(AGE_S / 2 - 0.5)
    assert not sweep.is_due()
    await asyncio.sleep(1)
    assert sweep.is_due()
    await sweep.run()
    replica.see_ring(version=2)
    assert sweep.is_due()


@on_nodes(1)
async def test_sweep_resumes_after_a_restart_only_under_the_same_ring(replica):
    job = idle_job(replica)
    await reference(replica)
    await sweep_of(replica, job).run()
    pass_time(replica, AGE_S + 1)
    await sweep_of(replica, job).run()
    assert not await queue(replica)
    replica.see_ring(version=2)
    await sweep_of(replica, job).run()
    assert await queue(replica)


@on_nodes(2, n=1)
async def test_search_suspects_the_young_references_that_no_walk_has_seen_and_whose_owner_has_no_version(replica):
    grace = replica.services.collector.grace
    failed, stored = [[await reference(replica) for _ in range(4)] for _ in range(2)]
    for one in stored:
        await commit(one, replica.peer(*replica.world.owners(file_hash(one.key))))
    await reference(replica, "listed")

    async def suspects():
        await sweep_of(replica).search(grace)
        return {entry.reference for entry in (await queue(replica)).values() if is_suspected(entry, grace)}

    obstacle = block(replica.bucket, FindUploads, "n2")
    assert await suspects() == set()
    obstacle.lift()
    assert await suspects() == set(failed)

    # A confirmation ends the suspicion.
    await replica.store.confirm_reference(*failed[0][:3], is_listed=True)
    assert await suspects() == set(failed[1:])
