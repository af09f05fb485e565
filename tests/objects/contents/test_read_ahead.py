"""What an upload reads from its client while it waits. In virtual time."""

import asyncio
import random
from itertools import pairwise

import pytest

from dynafs.errors import BodyIncomplete, StoreFailed, StoreFull
from dynafs.objects.contents import read_ahead
from dynafs.objects.contents.chunker import BodyInfo
from dynafs.objects.contents.read_ahead import ReadAhead
from dynafs.sim.environment.loop import run_virtually

pytestmark = pytest.mark.everyday

MIB = 1 << 20
DATA = random.Random(0).randbytes(30 * MIB)


class Spool:
    """In memory, since threads do not run in virtual time."""

    def __init__(self, slots_max=1000):
        self.slots, self._slots_max, self._count = {}, slots_max, 0

    @property
    def held_bytes(self):
        return len(self.slots) * MIB

    async def write(self, pieces):
        await asyncio.sleep(0.01)
        if len(self.slots) >= self._slots_max:
            raise StoreFull("full")
        self._count += 1
        self.slots[self._count] = bytearray().join(pieces)
        assert len(self.slots[self._count]) <= MIB
        return self._count

    async def read(self, slots, room):
        await asyncio.sleep(0.01)
        room[:] = self.slots[slots[0]]

    def release(self, slots):
        for slot in slots:
            del self.slots[slot]


class Sender:
    """A client. reads: (time, bytes so far) of each piece that was taken from it."""

    def __init__(self, rng=None, error=None):
        self.reads, self._rng, self._error = [], rng, error

    async def pieces(self):
        start = 0
        while start < len(DATA):
            size = self._rng.choice([1, 5000, 300_000, 1_500_000]) if self._rng else 1 << 16
            await asyncio.sleep(self._rng.choice([0, 0, 9]) if self._rng else 0)
            start += size
            self.reads.append((asyncio.get_running_loop().time(), start))
            yield DATA[start - size : start]
            if self._error and start > MIB:
                raise self._error

    def upload(self, spool):
        return ReadAhead(self.pieces(), BodyInfo(len(DATA), client=self), spool)


def test_blocked_client_is_read_in_steps_and_its_last_bytes_at_once():
    async def main():
        sender, spool = Sender(), Spool()
        async with sender.upload(spool) as pieces:
            await anext(pieces)
            await asyncio.sleep(60)
            assert 4 * MIB <= sender.reads[-1][1] <= 8 * MIB
            await asyncio.sleep(60)
            assert sender.reads[-1][1] == len(DATA)
            assert max(later[0] - earlier[0] for earlier, later in pairwise(sender.reads)) <= 16
            assert sender.reads[-1][0] - next(at for at, size in sender.reads if size > 20 * MIB) < 1
        assert not spool.slots

    run_virtually(main())


def test_upload_that_keeps_moving_spools_nothing():
    async def main():
        async with Sender().upload(Spool(slots_max=0)) as pieces:
            async for piece in pieces:
                assert len(piece) == 1 << 16
                await asyncio.sleep(11)

    run_virtually(main())


@pytest.mark.parametrize("slots_max", [0, 3, 1000])
def test_bytes_keep_their_order_also_when_the_spool_is_full(slots_max, rng):
    async def main():
        spool, found = Spool(slots_max), []
        async with Sender(rng).upload(spool) as pieces:
            async for piece in pieces:
                found.append(piece)
                await asyncio.sleep(rng.choice([0, 0, 0, 15, 17, 40]))
            assert not spool.slots
        assert b"".join(found) == DATA

    run_virtually(main())


def test_reading_ahead_stops_at_its_share_of_the_spool(monkeypatch):
    monkeypatch.setattr(read_ahead, "SPOOLED_BYTES_MAX", 3 * MIB)

    async def main():
        sender, spool = Sender(), Spool()
        async with sender.upload(spool):
            await asyncio.sleep(600)
            assert (len(spool.slots), sender.reads[-1][1]) == (3, MIB)

    run_virtually(main())


@pytest.mark.parametrize("error", [BodyIncomplete("broke off"), None], ids=["client", "spool"])
def test_broken_body_fails_the_upload(error):
    async def main():
        spool = Spool()
        async with Sender(error=error).upload(spool) as pieces:
            await asyncio.sleep(20)
            spool.slots[1][0] ^= error is None
            with pytest.raises(BodyIncomplete if error else StoreFailed):
                await anext(pieces)
        assert not spool.slots

    run_virtually(main())
