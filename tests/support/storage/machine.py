"""A store on a simulated disk in virtual time, with the accidents that can happen to it.

Nothing is left to chance: a power cut loses everything that was not synced.
"""

import asyncio
import random
from contextlib import contextmanager
from functools import wraps

from dynafs.config import StorageSettings
from dynafs.local.storage import LocalStore
from dynafs.sim.environment.disk import DiskConditions, SimDisk
from dynafs.sim.environment.loop import Life, run_virtually
from dynafs.sim.environment.medium import Platter, PlatterFile

_lives: list[Life] = []


def virtually(test):
    """Run a coroutine as a test in virtual time, and end the stores that it has started."""

    async def main(**arguments):
        try:
            await test(**arguments)
        finally:
            while _lives:
                _lives.pop().end()

    @wraps(test)
    def run(**arguments):
        run_virtually(main(**arguments))

    return run


async def settle():
    """Let the store commit the writes that it has queued by itself."""
    await asyncio.sleep(0.1)


def replace_segment(platter, segment, contents):
    """Give a segment file other contents, or remove it if they are None."""
    if contents is None:
        del platter.files[segment]
        return
    file = platter.files.setdefault(segment, PlatterFile(platter))
    file.content[:] = contents
    file.synced[:] = contents


class _WorstLuck(random.Random):
    """Decides what a power cut does to unsynced writes."""

    def choice(self, _fates):
        return "lost"

    def randint(self, fewest, _most):
        return fewest


class _EvenDisk(SimDisk):
    """Takes the same time for every operation of a kind."""

    def latency_s(self, mean_s):
        return mean_s


class Machine:
    """A disk, a clock, and the store that runs on them.

    now_ms: the wall clock, which only the test moves.
    """

    def __init__(self, **settings):
        self.settings = StorageSettings(**settings)
        self.platter = Platter(_WorstLuck())
        self.conditions = DiskConditions(cached=1.0)
        self.now_ms = 1000
        self._starts = 0
        self._writers = 0
        self.start()

    def start(self):
        self._starts += 1
        self._life = Life("n1", self._starts)
        _lives.append(self._life)
        self.disk = _EvenDisk(self._life, self.platter, self.conditions, random.Random(1))
        self.disk.index.kept_open = self._kept_open
        self.store = LocalStore(self.disk, self.settings, lambda: self.now_ms)
        return self.store

    def kill(self):
        self._life.end()

    def restart(self):
        """Kill the process, which loses nothing that it has written, and return the next store."""
        self.kill()
        return self.start()

    def cut_power(self):
        """Lose all unsynced writes, and return the next store."""
        self.kill()
        self.platter.cut_power()
        return self.start()

    @contextmanager
    def _kept_open(self):
        self._writers += 1
        try:
            yield
        finally:
            self._writers -= 1

    def reopen_index(self):
        """Lose the unsynced rows, as after a failed write of another thread, unless a writer keeps the index open."""
        if not self._writers:
            self.platter.index.cut_power(_WorstLuck())
            self.disk.index.opening += 1
            self.disk.index.on_reopened()

    def operation(self, number):
        """Return a future that resolves during the disk operation with this number, counted from now and from 1."""
        reached = asyncio.get_running_loop().create_future()
        due = self.disk.operations + number
        self.disk.on_operation = lambda count: count == due and reached.set_result(None)
        return reached

    async def fill(self, used_share):
        """Let other programs use a share of the disk, and wait until the store measures it again."""
        self.platter.used_share = used_share
        await asyncio.sleep(1)

    def file(self, segment):
        """Return the contents of a segment file."""
        return bytes(self.platter.files[segment].content)

    def replace_file(self, segment, contents):
        replace_segment(self.platter, segment, contents)

    def flip(self, segment, offset):
        """Flip a bit of a segment file; a second call repairs it."""
        file = self.platter.files[segment]
        file.content[offset] ^= 1
        file.synced[offset] ^= 1

    def place(self, chunk_id):
        """Return where the index has a chunk, None if it has none."""
        return self.platter.index.chunk(chunk_id)

    def damage(self, chunk_id, offset=0):
        """Flip a bit of a chunk's stored bytes."""
        place = self.place(chunk_id)
        self.flip(place.segment, place.offset + offset)
