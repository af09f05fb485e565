"""The record of a delete stays until every collector has had time to ask for it."""

import asyncio

import pytest

from dynafs.background.garbage_collection.recorded_deletes import PERIODS_KEPT
from dynafs.core.ring.transition import Step
from dynafs.core.wire.messages.references import ReleaseUploads
from tests.support.simulated.collection import idle_job, pass_time
from tests.support.simulated.replicas import OUT, on_nodes, upload
from tests.support.world_steps import block

pytestmark = pytest.mark.everyday

PERIOD_S = 30
FIRST, SECOND, THIRD = map(upload, (1, 2, 3))


async def ages_after(replica, seconds):
    """Return {upload: the periods since its delete}, after the collector has run some seconds later."""
    pass_time(replica, seconds)
    await replica.services.collector.deletes.age(idle_job(replica))
    return await replica.store.ended_uploads.scan(b"", 10)


@on_nodes(1)
async def test_delete_is_forgotten_after_seven_periods(replica, monkeypatch):
    monkeypatch.setattr("dynafs.background.garbage_collection.recorded_deletes.ROWS_MAX", 1)
    await replica.store.ended_uploads.add([FIRST, THIRD])
    assert await ages_after(replica, 0) == {FIRST: 1, THIRD: 1}
    await replica.store.ended_uploads.add([SECOND])
    for age in range(2, PERIODS_KEPT):
        assert await ages_after(replica, PERIOD_S) == {FIRST: age, SECOND: age - 1, THIRD: age}
    assert await ages_after(replica, PERIOD_S) == {SECOND: PERIODS_KEPT - 1}


@on_nodes(1)
async def test_period_is_not_shortened_by_a_restart_and_a_jump_of_the_clock_costs_one(replica):
    await replica.store.ended_uploads.add([FIRST])
    assert await ages_after(replica, 0) == {FIRST: 1}
    await replica.restart()
    for seconds, age in [(PERIOD_S - 2, 1), (2, 2), (100 * PERIOD_S, 3), (0, 3), (-100 * PERIOD_S, 4)]:
        assert await ages_after(replica, seconds) == {FIRST: age}


@on_nodes(3)
async def test_deletes_do_not_age_during_an_absence_or_a_ring_change(replica):
    await replica.store.ended_uploads.add([FIRST])
    replica.see_ring(away={"n2": OUT})
    assert await ages_after(replica, PERIOD_S) == {FIRST: 0}
    replica.see_ring(away={}, step=Step.MOVING, next_ring=replica.services.cluster.ring)
    assert await ages_after(replica, PERIOD_S) == {FIRST: 0}
    replica.see_ring(step=Step.STABLE, next_ring=None)
    assert await ages_after(replica, PERIOD_S) == {FIRST: 1}
    replica.world.kill("n3")
    await asyncio.sleep(1)
    assert await ages_after(replica, PERIOD_S) == {FIRST: 1}


@on_nodes(3, n=2, founders=2)
async def test_node_that_has_left_forgets_its_deletes_only_when_n_members_have_them(replica):
    former = replica.peer("n3")

    async def holders(upload_id):
        return {name for name in replica.world.names if await replica.peer(name).store.ended_uploads.among([upload_id])}

    await replica.store.ended_uploads.add([FIRST])
    await replica.services.collector.deletes.hand_over()
    assert await holders(FIRST) == {"n1"}

    await former.store.ended_uploads.add([SECOND])
    obstacle = block(replica.bucket, ReleaseUploads, "n2")
    await former.services.collector.deletes.hand_over()
    assert "n3" in await holders(SECOND)
    obstacle.lift()
    await former.services.collector.deletes.hand_over()
    assert await holders(SECOND) == {"n1", "n2"}
