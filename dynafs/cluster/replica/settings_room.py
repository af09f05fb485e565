"""The room that a full disk keeps for the records of buckets, access keys and event targets.

A replica asks here before it stores a record that takes up space. A filling disk passes three watermarks: soft, hard
and reserve. From the soft mark on it takes no hints. From the hard mark on it is "full", and takes no new contents.
The space above the reserve mark is meant for deletes and compaction.

Problem: to free a full disk, an operator may have to store a lifecycle rule or an access key that may delete. But
clients can create any number of buckets and keys, and must not use up the space that deletes and compaction need.

Rule: while the disk is full, these records may together grow by a small allowance, and new ones get only half of it.
Each counts as `RECORD_BYTES_MIN` at least, so a change within that size is no growth, and works even when the allowance
is used up. But the replaced record takes space until compaction, so above the reserve mark the bytes written are also
limited, to one allowance a minute.

The ring is stored in the node's own metadata, to which no watermark applies.
"""

import asyncio
import math

from dynafs.core.files.history.upkeep import is_setting
from dynafs.errors import StoreFull
from dynafs.local.ports import Store

#: The allowance, and its largest share of a small disk.
ALLOWANCE_BYTES_MAX = 4 << 20
ALLOWANCE_SHARE_MAX = 1 / 128
RECORD_BYTES_MIN = 4096
WINDOW_S = 60.0


class SettingsRoom:
    """Accounts for the space that settings take on one node while its disk is full."""

    def __init__(self, store: Store) -> None:
        self._store = store
        #: growth since the disk last took new contents
        self._taken_bytes = 0
        #: bytes written above the reserve mark in the current window of WINDOW_S
        self._written_bytes = 0
        self._window_began_s = -math.inf

    def check(self, key: bytes, data: bytes, local_data: bytes, *, is_for_others: bool) -> None:
        """Raise StoreFull if the disk is full, unless the record is a setting that fits into the allowance.

        data: the encoded record to store.
        local_data: the record that it replaces, empty if there is none.
        is_for_others: this node stores it as a fallback, for which there is no allowance.
        """
        try:
            self._store.check_room(is_for_others=is_for_others)
        except StoreFull:
            if is_for_others or not is_setting(key):
                raise
            self._take(len(data), len(local_data))
        else:
            self._taken_bytes = 0

    def _take(self, size_bytes: int, replaced_bytes: int) -> None:
        """Charge a record to the allowance.

        replaced_bytes: the size of the record that it replaces, 0 if there is none.
        Raises StoreFull if settings have grown too much or change too often.
        """
        space = self._store.space()
        mark = self._store.reached_mark()
        allowance_bytes = min(ALLOWANCE_BYTES_MAX, ALLOWANCE_SHARE_MAX * space.total_bytes) if space else 0
        growth_bytes = max(size_bytes, RECORD_BYTES_MIN)
        if replaced_bytes:
            growth_bytes -= max(replaced_bytes, RECORD_BYTES_MIN)
        limit_bytes = allowance_bytes if replaced_bytes else allowance_bytes / 2
        if growth_bytes > 0 and self._taken_bytes + growth_bytes > limit_bytes:
            raise StoreFull("the disk is full, and its room for settings is used up; free some space", mark=mark)
        if mark == "reserve":
            now_s = asyncio.get_running_loop().time()
            if now_s - self._window_began_s >= WINDOW_S:
                self._written_bytes = 0
                self._window_began_s = now_s
            if self._written_bytes > allowance_bytes:
                raise StoreFull("the disk is full, and settings change too often; retry in a minute", mark=mark)
            self._written_bytes += size_bytes
        self._taken_bytes += growth_bytes
