"""What a node remembers of its latest commits is bounded, and is looked up by key."""

import time
from types import SimpleNamespace

import pytest

from dynafs.cluster.coordinator.late_writes import REMEMBERED_WRITES, LateWrites
from dynafs.cluster.coordinator.sender import SENDER, Sender
from dynafs.core.files import FileName
from dynafs.errors import Overtaken

pytestmark = pytest.mark.everyday


async def test_late_commit_finds_its_rival_without_reading_other_keys():
    compared = []

    class OtherKey(bytes):
        __hash__ = bytes.__hash__

        def __eq__(self, other):
            compared.append(other)
            return super().__eq__(other)

    clock = SimpleNamespace(monotonic_s=time.monotonic, wall_ms=lambda: int(time.time() * 1000))
    late = LateWrites(None, clock, None)
    key = FileName("demo", "f").key

    async def check_after(keys):
        SENDER.set(Sender(None, time.monotonic()))
        for one in keys:
            late.passes(one, None)
        compared.clear()
        SENDER.set(Sender(None, time.monotonic() - 100, is_repeated=True))
        try:
            await late.check(key, None, None, {}, is_delete=True, is_current=True)
        finally:
            SENDER.set(None)

    others = [OtherKey(b"%d" % number) for number in range(REMEMBERED_WRITES - 2)]
    with pytest.raises(Overtaken):
        await check_after([*others, key, *others])
    assert len(compared) == 0
    await check_after(others * 3)
