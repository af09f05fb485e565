"""When collectors scan. Here, a scan is announced 10 s ahead, and requests for it are sent 1 s before its start."""

import asyncio

import pytest

from dynafs.background.garbage_collection.scan_schedule import ScanSchedule
from dynafs.core.wire.messages.scans import PlanScan
from tests.support.simulated.replicas import on_nodes

pytestmark = pytest.mark.everyday


def schedule_of(replica, run_collector=lambda _: None):
    return ScanSchedule(replica.services.cluster, replica.store, replica.node.clock, run_collector)


async def seconds(work):
    loop = asyncio.get_running_loop()
    began_s = loop.time()
    await work
    return round(loop.time() - began_s, 1)


async def plan(replica, wait_s):
    """Announce a scan to a node, and return the time until the one that it plans."""
    return round((await replica.ask(PlanScan(1000 * wait_s))).message.wait_ms / 1000, 1)


@on_nodes(2)
async def test_collectors_have_their_turn_from_half_way_until_the_start(replica):
    runs_s = []
    schedule = schedule_of(replica, runs_s.append)
    assert not schedule.take_turn()
    await schedule.ask_for_turn()
    assert round(min(runs_s)) == 5
    assert await plan(replica.peer("n2"), 99) == 10
    for wait_s, has_turn in [(4.8, False), (0.4, True), (4.6, True), (0.4, False)]:
        await asyncio.sleep(wait_s)
        assert schedule.take_turn() == has_turn

    # A turn does not lapse, and asking again does not postpone it.
    await schedule.ask_for_turn()
    await asyncio.sleep(11)
    await schedule.ask_for_turn()
    assert [schedule.take_turn(), schedule.take_turn()] == [True, False]


@on_nodes(2)
async def test_earlier_of_two_plans_holds(replica):
    peer = replica.peer("n2")
    assert [await plan(peer, wait_s) for wait_s in (99, 8, 9, 6)] == [10, 8, 8, 6]
    schedule = schedule_of(replica)
    await schedule.ask_for_turn()
    assert await seconds(schedule.wait_to_read()) == 0
    assert await seconds(schedule.wait_to_ask()) == 5
    assert await seconds(schedule.wait_to_read()) == 1
    assert await seconds(schedule.wait_to_ask()) == 0


@on_nodes(1)
async def test_reclaim_ends_the_wait_for_the_start(replica):
    schedule = schedule_of(replica)
    await schedule.ask_for_turn()
    for _ in range(2):
        replica.world.loop.call_later(2, schedule.end_wait)
        assert await seconds(schedule.wait_to_ask()) == 2


@on_nodes(1)
async def test_pause_after_a_scan_grows_with_its_duration_up_to_the_grace(replica):
    schedule = schedule_of(replica)
    for mark, work, pause_s in [
        ("", [("collector", 9)], 40),
        ("", [("collector", 0.1)], 10),
        ("", [("member", 0.1), ("member", 0.1), ("collector", 0.15)], 20),
        ("soft", [("member", 0.5)], 5),
    ]:
        await replica.fill_disk(mark)
        for role, took_s in work:
            began_s = replica.node.clock.monotonic_s()
            await asyncio.sleep(took_s)
            schedule.note_work(role, began_s)
        await asyncio.sleep(pause_s - 0.5)
        assert not schedule.take_turn(), work
        await asyncio.sleep(1)
        assert schedule.take_turn(), work
