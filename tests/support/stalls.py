"""`--stalls`: real nodes are late now and then, as on a busy machine, so that a test with a race fails in a few runs.

Delays reorder nothing within a connection or a commit queue and stay below the timeouts that tests set. They are not
seeded, because the order of threads is not either. Simulated nodes are left alone.
"""

import asyncio
import random
import time

from dynafs.cluster.jobs.job import Job
from dynafs.local.peers.connection import FramedConnection
from dynafs.local.storage.posix_disk import PosixDisk, ThreadWorker
from dynafs.system import SystemClock

#: Set for the commands that tests fork.
VARIABLE = "TESTS_WITH_STALLS"
STALL_S_MIN, STALL_S_MAX = 0.001, 0.25
_chance = random.SystemRandom()


def stall_s(probability):
    """Return 0, or a delay of which each order of magnitude is equally likely."""
    if _chance.random() >= probability:
        return 0
    return STALL_S_MIN * (STALL_S_MAX / STALL_S_MIN) ** _chance.random()


def install():
    """Delay commits, their results, disk reads, frames to peers, the event loop and background jobs in this process."""
    wait, call_soon, read = ThreadWorker.wait, ThreadWorker.call_soon, PosixDisk.read
    send, create_job = FramedConnection.send, Job.__init__

    def wake_late(self):
        wait(self)
        self.pause(stall_s(0.1))

    def report_late(self, *arguments):
        time.sleep(stall_s(0.03))
        return call_soon(self, *arguments)

    def read_late(self, function, *arguments):
        return read(self, lambda: time.sleep(stall_s(0.03)) or function(*arguments))

    def send_late(self, *arguments, **named):
        if delay_s := stall_s(0.003):
            time.sleep(delay_s)
        if self.is_proved and not self._corked and (delay_s := stall_s(0.05)):
            # With something corked, `send` leaves the writing to whoever corked it.
            self._corked.append(b"")
            self._loop.call_later(delay_s, self._uncork)
        send(self, *arguments, **named)

    def create_slow_job(self, status, work, clock, *arguments, **named):
        async def work_late(job):
            # A run has several steps that can be late.
            await asyncio.sleep(4 * stall_s(0.5))
            await work(job)

        create_job(self, status, work_late if isinstance(clock, SystemClock) else work, clock, *arguments, **named)

    ThreadWorker.wait, ThreadWorker.call_soon, PosixDisk.read = wake_late, report_late, read_late
    FramedConnection.send, Job.__init__ = send_late, create_slow_job
