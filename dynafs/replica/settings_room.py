"""The room that a full disk keeps for the records of buckets, access keys and targets.

Problem: a lifecycle rule, or a key that may delete, is the cure for a full disk. But clients can create any number of
buckets and keys, and must not use up the space that deletes and compaction need.

Rule: while the disk is full, these records may together grow by a small allowance, and new ones get only half of it.
Each counts as a few KiB at least, so one that stays smaller can be changed whatever other clients have done. A change
also leaves its former record to compaction. Above the reserve mark, that is limited to one allowance a minute.

The ring is stored in facts, to which no watermark applies.
"""

import asyncio
import math

from dynafs.errors import StoreFull
from dynafs.files.history.upkeep import is_setting
from dynafs.ports import Store

#: The allowance, and its largest share of a small disk.
ALLOWANCE_BYTES_MAX, ALLOWANCE_SHARE_MAX = 4 << 20, 1 / 128
RECORD_BYTES_MIN = 4096
WINDOW_S = 60.0


class SettingsRoom:
    """The allowance of one node."""

    def __init__(self, store: Store) -> None:
        self._store = store
        #: growth since the disk last took new contents
        self._taken_bytes = 0
        self._written_bytes, self._window_began_s = 0, -math.inf

    def check(self, key: bytes, data: bytes, held_data: bytes, *, is_for_others: bool) -> None:
        """Raise StoreFull if the disk has no room for a record that `needs_room`. is_for_others: it has a hint."""
        try:
            self._store.check_room(is_for_others=is_for_others)
        except StoreFull:
            if is_for_others or not is_setting(key):
                raise
            self._take(len(data), len(held_data))
        else:
            self._taken_bytes = 0

    def _take(self, size_bytes: int, held_bytes: int) -> None:
        """Count a record that replaces one of `held_bytes`, 0 for none. Raises StoreFull beyond the allowance."""
        space, mark = self._store.space(), self._store.reached_mark()
        allowance_bytes = min(ALLOWANCE_BYTES_MAX, ALLOWANCE_SHARE_MAX * space.total_bytes) if space else 0
        growth_bytes = max(size_bytes, RECORD_BYTES_MIN) - (max(held_bytes, RECORD_BYTES_MIN) if held_bytes else 0)
        if growth_bytes > 0 and self._taken_bytes + growth_bytes > allowance_bytes / (1 if held_bytes else 2):
            raise StoreFull("the disk is full, and its room for settings is used up; free some space", mark=mark)
        if mark == "reserve":
            if (now_s := asyncio.get_running_loop().time()) - self._window_began_s >= WINDOW_S:
                self._written_bytes, self._window_began_s = 0, now_s
            if self._written_bytes > allowance_bytes:
                raise StoreFull("the disk is full, and settings change too often; retry in a minute", mark=mark)
            self._written_bytes += size_bytes
        self._taken_bytes += growth_bytes
