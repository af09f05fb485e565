"""Promises of one owner: what a conditional write may rely on between looking at a file and replacing it.

Problem: a conditional write judges the newest version and then stores its own. No other write may take effect between
the two, and none may appear below the new version later.

Rule: the coordinator prepares a stamp. An owner that holds or has promised nothing later promises, durably, to store
nothing below it for a coordinator, and to copy nothing below it from another owner. A version with a lineage refuses
everything below it in the same way; it moves to new owners with the record, while promises stay. A node that lost its
disk refuses every stamp that may be as old as what it promised or held, until clocks have passed that time. It still
copies such versions from other owners, and from a coordinator that has reached its quorum without it.

Tested by the model in `tests/model`, by the simulator, and by `tests/replica`.
"""

import msgspec

from dynafs.causality import Stamp
from dynafs.errors import Promised, RingBehind
from dynafs.files.version import Record
from dynafs.membership import DiskHistory
from dynafs.ports import Store
from dynafs.storage.index.stored import decode_stored, stored_record

_decoder = msgspec.msgpack.Decoder(Stamp)
NONE = Stamp(0, "")


class PromiseBook:
    """The promises of one node."""

    def __init__(self, store: Store, disk: DiskHistory) -> None:
        self._store, self._disk = store, disk
        self._settled_version = 0
        #: an attribute, since every write reads it
        self.has_lost_disk = disk.is_lost
        disk.observe(lambda: setattr(self, "has_lost_disk", disk.is_lost))

    def of(self, key: bytes) -> Stamp:
        """Return the highest promise about a file. Raises StoreCorrupt."""
        data = self._store.promise(key)
        return decode_stored("promise", _decoder.decode, data) if data else NONE

    def is_used(self, key: bytes, promised: Stamp) -> bool:
        """Return whether this node holds the version with a promised stamp, or a later one."""
        newest = stored_record(self._store.latest_record(key)).newest
        return newest is not None and newest.stamp >= promised

    def is_settled(self, ring_version: int) -> bool:
        """Return whether no promise from before this ring state can still lead to a write."""
        return ring_version <= self._settled_version

    def note_settled(self, ring_version: int) -> None:
        """Record that `rebalance.promise_settlement` has settled the promises from before this ring state."""
        self._settled_version = ring_version

    def check_settled(self, ring_version: int) -> None:
        """Raise RingBehind if promises from before this ring state may still lead to a write; 0 skips the check."""
        if not self.is_settled(ring_version):
            raise RingBehind("this node still settles promises from before the ring change", version=ring_version)

    async def make(self, key: bytes, stamp: Stamp, held: Record) -> None:
        """Promise to store nothing below the stamp; return when that is durable. held: the latest local record. Raises
        Promised."""
        latest = max(self.of(key).time, self._disk.lost_before, held.time_max)
        if stamp.time <= latest:
            raise Promised(latest)
        await self._store.put_promise(key, msgspec.msgpack.encode(stamp))

    def check_store(self, key: bytes, incoming: Record, held: Record, *, is_accept: bool) -> None:
        """Check a version that a coordinator wants to count as stored. is_accept: it must become the newest one. Raises
        Promised."""
        if not incoming.versions:
            return
        stamp, newest = incoming.versions[0].stamp, held.newest
        promised = self.of(key)
        if stamp < promised or stamp.time < self._disk.lost_before:
            raise Promised(max(promised.time, self._disk.lost_before), is_assumed=stamp >= promised)
        if newest is not None and stamp < newest.stamp and (is_accept or newest.lineage is not None):
            raise Promised(newest.stamp.time)

    def check_nothing_lost(self) -> None:
        """Raise Promised while this node cannot say that it had nothing newer than a version: its lost disk may have
        held one from a wrong clock, which no time that passes exceeds."""
        if self._disk.must_refill:
            raise Promised(self._disk.lost_before, is_assumed=True)

    def check_copy(self, key: bytes, incoming: Record, held: Record) -> None:
        """Check a version that is copied from another node. Raises Promised if it would become the newest one here
        below a promise."""
        if incoming.newest is None or (held.newest is not None and incoming.newest.stamp <= held.newest.stamp):
            return
        promised = self.of(key)
        # A rolled-back disk refills like an empty one: only a quorum lifts a promise, and it may need this node.
        is_void = self._disk.must_refill and promised.time <= self._disk.lost_before
        if incoming.newest.stamp < promised and not is_void:
            raise Promised(promised.time)
