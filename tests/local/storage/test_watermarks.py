"""Watermarks of the disk."""

import asyncio

import pytest

from dynafs.config import StorageSettings
from dynafs.errors import StoreFull
from dynafs.local.storage.watermarks import FREE_SPACE_VALID_S, Watermarks
from dynafs.sim.environment.loop import run_virtually

pytestmark = pytest.mark.everyday


def test_disk_marks_count_writes_since_the_last_measurement() -> None:
    """Writes reach the marks; space freed by other programs lifts them."""

    class Disk:
        free_bytes, is_exhausted = 150, False

        def room_bytes(self) -> tuple[int, int]:
            return 1000, self.free_bytes

        def index_room_bytes(self) -> None:
            return None

    async def main() -> None:
        disk = Disk()
        marks = Watermarks(disk, StorageSettings(soft_mark=0.9, hard_mark=0.95, reserve_mark=0.98))
        marks.check(is_for_others=True)
        marks.add(60)
        with pytest.raises(StoreFull, match="soft"):
            marks.check(is_for_others=True)
        marks.check()
        marks.add(50)
        with pytest.raises(StoreFull, match="hard"):
            marks.check()
        marks.check_reserve()
        marks.add(30)
        with pytest.raises(StoreFull, match="reserve"):
            marks.check_reserve()
        disk.free_bytes = 500
        await asyncio.sleep(2 * FREE_SPACE_VALID_S)
        marks.check(is_for_others=True)

    run_virtually(main())
