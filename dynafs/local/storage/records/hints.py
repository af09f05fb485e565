"""Stores the hints for hinted handoff.

A hint's "item" is the record or chunk to deliver.
"""

import asyncio

from dynafs.local.ports import Hint
from dynafs.local.storage.disk import Disk
from dynafs.local.storage.index.row_codecs import decode_hint, encode_hint, hint_row
from dynafs.local.storage.index.scans import (
    hint_targets,
    scan_hints,
)
from dynafs.local.storage.index.stored import decode_stored
from dynafs.local.storage.records.lane import RecordLane


class HintTable:
    """Stores and finds hints. `RecordTable.put_record` can also store a record and its hint in one batch."""

    def __init__(self, disk: Disk, lane: RecordLane) -> None:
        self._disk = disk
        self._index = disk.index
        self._lane = lane

    def put_hint(self, hint: Hint) -> asyncio.Future[None]:
        """Store a hint for an item that is already stored."""
        return self._lane.put("hints", hint_row(hint), encode_hint(hint))

    def remove_hint(self, hint: Hint) -> asyncio.Future[None]:
        """Remove the hint for this target and item, even if it is newer than the given one. The item stays.

        The caller must know that the item was delivered, that the hint may expire, or that the target is no longer an
        owner and the new owners are provided for.
        """
        return self._lane.put("hints", hint_row(hint), b"")

    def stored_hint(self, hint: Hint) -> Hint | None:
        """Return the hint for the same target and item, durable or not; None if there is none."""
        row = hint_row(hint)
        value = self._index.get("hints", row)
        return None if value is None else decode_stored("hint", lambda data: decode_hint(row, data), value)

    async def scan_hints(self, target: str, after: Hint | None, limit: int) -> list[Hint]:
        """Return up to `limit` hints for a node, after one of them."""
        return await self._disk.read(scan_hints, self._index, target, after, limit)

    async def hint_targets(self) -> list[str]:
        """Return the nodes that have hints here."""
        return await self._disk.read(hint_targets, self._index)
