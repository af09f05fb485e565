"""The wait between the two checks of a reference."""

import random
from itertools import product

import pytest

from dynafs.background.garbage_collection.grace import LONG_WAIT_STEP_S, Clearance, Grace
from dynafs.local.ports import QueueEntry, Reference
from dynafs.local.ports.rows import GUESSED_MS
from dynafs.sim.environment.clock import EPOCH_MS, SimClock
from tests.support.simulated.replicas import UPLOAD, on_nodes

pytestmark = pytest.mark.everyday

DELETED = Reference(bytes(32), UPLOAD, b"key", 0)
GUESSED = DELETED._replace(since_ms=GUESSED_MS)
OLD = DELETED._replace(since_ms=EPOCH_MS)


class Process:
    """One run of a node, with a monotonic clock that the test sets."""

    def __init__(self, replica, now_s=0.0):
        self.now_s = now_s
        self.limits = replica.services.cluster.limits
        self.grace = Grace(replica.store, SimClock(lambda: self.now_s, random.Random(now_s)), self.limits)

    def checked(self, reference):
        return QueueEntry(b"", reference, self.grace.begin(reference))


@on_nodes(1)
async def test_grace_of_an_unreleased_reference_also_outlasts_any_upload(replica):
    process = Process(replica)
    limits = process.limits
    assert limits.unreleased_grace_s > limits.grace_s
    for reference, grace_s in [(DELETED, limits.grace_s), (GUESSED, limits.grace_s), (OLD, limits.unreleased_grace_s)]:
        for waited_s, is_over in [(grace_s - 0.5, False), (grace_s, True)]:
            process.now_s = 100 + waited_s
            assert process.grace.is_over(reference, 100) == is_over, (reference, waited_s)
        assert not process.grace.is_over(reference, None)


@on_nodes(1)
async def test_clearance_ends_the_grace_of_what_it_knows_and_prolongs_that_of_a_running_upload(replica):
    process = Process(replica)
    for reference, has_all_uploads, is_pinned in product((DELETED, GUESSED, OLD), (False, True), (False, True)):
        case = (reference, has_all_uploads, is_pinned)
        process.grace.clearance = Clearance(10, {UPLOAD} if is_pinned else {b"other"}, has_all_uploads)
        process.now_s = 12
        is_cleared = not is_pinned and (has_all_uploads or reference is DELETED)
        assert process.grace.is_over(reference, 10) == is_cleared, case
        assert not process.grace.is_over(reference, 11), case
        process.now_s = 1000
        assert process.grace.is_over(reference, 10) == (not is_pinned or reference is DELETED), case


@on_nodes(1)
async def test_first_check_counts_only_for_the_reference_as_it_was_and_by_the_same_running_time(replica):
    process = Process(replica)
    process.now_s = 5
    entry = process.checked(OLD)
    assert process.grace.first_check_s(entry) == 5
    for changed in (
        entry._replace(reference=OLD._replace(since_ms=EPOCH_MS + 1)),
        entry._replace(reference=DELETED),
        entry._replace(reference=None),
        entry._replace(note=None),
        entry._replace(note=entry.note[:-1]),
        Process(replica, now_s=1).checked(OLD),
    ):
        assert process.grace.first_check_s(changed) is None, changed


@on_nodes(1)
async def test_running_time_goes_on_from_its_stored_value_after_a_crash(replica):
    process = Process(replica)
    stored = process.checked(DELETED)
    process.now_s = 10
    await process.grace.store()
    process.now_s = 20
    unstored = process.checked(DELETED)

    process = Process(replica, now_s=5000)
    assert process.grace.now_s() == 10
    assert process.grace.first_check_s(stored) == 0
    assert process.grace.first_check_s(unstored) is None
    assert (process.grace.left_s, process.grace.unended_left_s) == (process.limits.grace_s - 10, 0)
    process.grace.first_check_s(process.checked(GUESSED))
    process.now_s += 1
    assert process.grace.unended_left_s == process.limits.unreleased_grace_s - 1


@on_nodes(1)
async def test_running_time_is_stored_only_while_something_waits(replica):
    process = Process(replica)

    async def stored_at(now_s):
        process.now_s = now_s
        await process.grace.store()
        return Process(replica).grace.now_s()

    assert await stored_at(10) == 0
    process.checked(OLD)
    assert [await stored_at(now_s) for now_s in (20, 100, 200)] == [20, 100, 100]
    step_s = LONG_WAIT_STEP_S
    process.grace.count_until(2 * step_s)
    process.grace.count_until(0)
    assert [await stored_at(steps * step_s) for steps in (1, 1.5, 3, 5)] == [100, 1.5 * step_s, 3 * step_s, 3 * step_s]
