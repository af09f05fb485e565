"""After a start, requests wait until a peer has checked that the disk did not go back in time."""

import asyncio

import pytest

from dynafs.core.wire.messages.positions import ReportPosition
from dynafs.core.wire.messages.records import CountHints, ReadRecord, StoreRecord
from dynafs.errors import PeerUnreachable, RingBehind, RingOutdated, StoreFailed
from tests.support.simulated.peer_requests import KEY, RECORD, requests_by
from tests.support.simulated.replicas import OK, OUT, on_nodes, outcome
from tests.support.world_steps import block

pytestmark = pytest.mark.everyday


def uncheck(replica, *peers):
    """Keep these peers from checking the disk, until the result is lifted."""
    obstacle = block(replica.bucket, ReportPosition)
    replica.services.disk.checked_by.difference_update(peers)
    return obstacle


async def waiting(work):
    """Start something, and see that it waits."""
    task = asyncio.ensure_future(work)
    await asyncio.sleep(0.2)
    assert not task.done()
    return task


@on_nodes(3)
async def test_only_the_peer_that_has_not_checked_the_disk_is_refused(replica):
    call = replica.services.cluster.call
    uncheck(replica, "n2")
    assert [await replica.outcome(ReadRecord(KEY), sender=one) for one in ("n1", "n2", "n3")] == [OK, RingBehind, OK]
    assert [await outcome(call(one, ReadRecord(KEY))) for one in ("n1", "n2", "n3")] == [OK, PeerUnreachable, OK]
    assert await replica.outcome(CountHints(), sender="n2") == OK
    assert await outcome(call("n2", CountHints())) == OK

    replica.world.kill("n2")
    await asyncio.sleep(1)
    assert isinstance(call("n2", ReadRecord(KEY)).exception(), PeerUnreachable)


@on_nodes(2)
async def test_requests_in_both_directions_go_on_after_the_check(replica):
    obstacle = uncheck(replica, "n2")
    incoming = await waiting(replica.copy(KEY, RECORD, sender="n2"))
    outgoing = await waiting(outcome(replica.services.cluster.call("n2", StoreRecord(KEY), RECORD)))
    obstacle.lift()
    assert await incoming == OK
    assert replica.store.read_record(KEY) == RECORD
    assert await outgoing == OK
    assert replica.peer("n2").store.read_record(KEY) == RECORD


@on_nodes(2)
async def test_request_that_has_waited_is_judged_by_the_state_after_its_wait(replica):
    checked_by = replica.services.disk.checked_by
    uncheck(replica, "n2")
    incoming = await waiting(replica.copy(KEY, RECORD, sender="n2"))
    replica.see_ring(away={"n2": OUT})
    checked_by.add("n2")
    assert await incoming == RingOutdated

    replica.see_ring(away={})
    checked_by.clear()
    incoming = await waiting(replica.outcome(*requests_by(replica, 1)["compare records"], sender="n2"))
    outgoing = await waiting(outcome(replica.services.cluster.call("n2", StoreRecord(KEY), RECORD)))
    await replica.roll_back(is_swept=False)
    replica.store.progress.failure = "the data directory is gone"
    checked_by.add("n2")
    assert [await incoming, await outgoing] == [StoreFailed, PeerUnreachable]


@on_nodes(2)
async def test_own_reads_wait_for_any_peer_but_only_for_one_timeout(replica):
    """With R = 1, nothing else would make them wait."""
    loop = replica.world.loop
    request_s = replica.services.cluster.limits.request_s

    async def wait_s(request, body=b""):
        began_s = loop.time()
        await replica.ask(request, body)
        return round(loop.time() - began_s)

    replica.services.gate.hold_own_reads()
    assert await wait_s(ReadRecord(KEY)) == 0
    uncheck(replica, "n2")
    assert await wait_s(StoreRecord(KEY), RECORD) == 0
    assert await wait_s(ReadRecord(KEY)) == request_s
    assert await wait_s(ReadRecord(KEY)) == 0
