"""Threads switch sooner while any of them does bulk work or clients share the loop, and only then."""

import asyncio
import sys
import threading
from dataclasses import dataclass

import pytest

from dynafs.cluster.admission.scheduler import SHARED_S, Scheduler
from dynafs.cluster.admission.thread_share import ThreadShare
from dynafs.local.storage.commit_lane import SHORT_BATCH_LENGTH_MAX, CommitLane
from dynafs.local.storage.posix_disk import ThreadWorker
from dynafs.local.threads.bulk import BulkExecutor, note_sharing, run_as_bulk

pytestmark = pytest.mark.everyday

USUAL_S = 0.005


@pytest.fixture(autouse=True)
def _usual_interval():
    note_sharing(is_shared=False)  # the node of an earlier test may have stopped while it was shared
    assert sys.getswitchinterval() == pytest.approx(USUAL_S)


def is_short():
    return sys.getswitchinterval() < USUAL_S / 10


def test_interval_is_short_until_the_last_of_two_jobs_ends():
    begun = threading.Event()
    may_end = threading.Event()
    with BulkExecutor(2) as threads:
        long = threads.submit(lambda: begun.set() or may_end.wait())
        begun.wait()
        seen = [threads.submit(is_short).result(), is_short()]
        may_end.set()
        long.result()
    assert (seen, is_short()) == ([True, True], False)


def test_interval_is_short_while_clients_share_the_loop():
    now_s = 0.0
    scheduler = Scheduler(lambda: now_s, ThreadShare(bool), 10)
    scheduler.on_sharing = note_sharing
    seen = []
    for client, pause_s in (("a", 0), ("a", 0), ("b", 0), ("a", 0), ("a", 2 * SHARED_S)):
        now_s += pause_s
        scheduler.turn(scheduler.account_of(client))
        run_as_bulk(int)
        seen.append(is_short())
    assert seen == [False, False, True, True, False]


def test_failed_job_restores_the_interval():
    with pytest.raises(ZeroDivisionError):
        run_as_bulk(lambda: 1 / 0)
    assert not is_short()


@dataclass
class Write:
    future: asyncio.Future
    is_bulk: bool
    error: Exception | None = None
    size_bytes: int = 0


@pytest.mark.parametrize(
    ("kinds", "is_bulk"),
    [
        ([False] * SHORT_BATCH_LENGTH_MAX, False),
        ([False] * (SHORT_BATCH_LENGTH_MAX + 1), True),
        ([False, True], True),
    ],
)
async def test_only_large_commits_are_bulk_work(kinds, is_bulk):
    seen = {}
    first_begun = threading.Event()
    queued = threading.Event()

    def commit(batch):
        seen[len(batch)] = is_short()
        first_begun.set()
        queued.wait()

    lane = CommitLane("test", ThreadWorker("test"), commit, is_bulk=lambda write: write.is_bulk)
    loop = asyncio.get_running_loop()
    lane.submit(Write(loop.create_future(), is_bulk=False))
    await asyncio.to_thread(first_begun.wait)
    for kind in kinds:
        lane.submit(Write(loop.create_future(), kind))
    queued.set()
    await lane.close()
    assert seen == {1: False, len(kinds): is_bulk}
