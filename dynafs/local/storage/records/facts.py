"""Stores facts: small named values in which a node keeps its own state across restarts, such as counters.

Facts are rows of the index's column family `node`. So is the clock ceiling, an upper bound of the times that the node's
hybrid logical clock has issued.
"""

import asyncio

from dynafs.local.ports.progress import PEER_POSITION_FACT
from dynafs.local.storage.disk import Disk
from dynafs.local.storage.index.stored import decode_stored
from dynafs.local.storage.recent_rows import RecentRows
from dynafs.local.storage.records.lane import RecordLane, RowWrite

_CEILING_KEY = b"clock_ceiling"


class FactTable:
    """Stores facts, and keeps the recent ones in memory."""

    def __init__(self, disk: Disk, lane: RecordLane) -> None:
        self._index = disk.index
        self._lane = lane
        self._loop = asyncio.get_running_loop()
        #: facts are read too seldom to stay in the index's cache
        self._cache = RecentRows(disk.index)
        #: {key: its latest write}, while that write is pending
        self._unwritten_facts: dict[bytes, RowWrite] = {}

    def clock_ceiling(self) -> int:
        """Return the durable ceiling of the hybrid clock."""
        return decode_stored("ceiling of the clock", int, self._index.get("node", _CEILING_KEY) or b"0")

    def put_clock_ceiling(self, ceiling: int) -> asyncio.Future[None]:
        """Store the hybrid clock's ceiling."""
        return self._lane.put("node", _CEILING_KEY, b"%d" % ceiling)

    def fact(self, name: str) -> bytes | None:
        """Return a fact about the node, such as a state or counter, None if it is not set."""
        key = name.encode()
        data = self._cache.get(key)
        if data is None:
            data = self._index.get("node", key) or b""
            if key not in self._unwritten_facts:
                self._cache.keep(key, data)
        return data or None

    def put_fact(self, name: str, value: bytes) -> asyncio.Future[None]:
        """Store a fact about the node."""
        write = RowWrite("node", name.encode(), value, self._loop.create_future())
        self._cache.drop(write.key)
        self._unwritten_facts[write.key] = write
        if name.startswith(PEER_POSITION_FACT):
            # Peers report their disks' positions several times a second. A sync for each would take a fifth of a hard
            # disk's time.
            self._lane.defer(write)
        else:
            self._lane.submit(write)
        return write.future

    def on_settled(self, write: RowWrite, error: Exception | None) -> None:
        """Cache the value of a finished write, unless it has failed or a newer write of the same fact is pending."""
        if self._unwritten_facts.get(write.key) is write:
            del self._unwritten_facts[write.key]
            if error is None:
                self._cache.keep(write.key, write.data)
