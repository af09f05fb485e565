"""Heads that have forked: both stay versions of their file.

Problem: a current version exists only in its file's head. A majority on empty or restored disks changes heads that it
has lost or that are outdated. When the other members return, one head replaces the other as the last write, and takes
an acknowledged version with it, even a locked one. So does a later head, if the rows below it were lost.

Rule: a node whose review finds that a quorum has lost its disks merges with care until it has all records again. The
version of the head that loses becomes a row. Its stamp is as old as the version, so a removal or a later row wins.
`scrub.histories` then spreads the rows and corrects the heads. A disk that is older than the grace of tombstones may
hold versions whose removal is forgotten. It is set aside, and keeps one that the winner has followed only if it is
locked, or if its row may have gone with the lost disks. A version that both sides have written keeps its lock
(`files.history.forked_locks`).

Alternatives: doing so in every merge would turn failed writes into versions, long after readers have missed them.

Tested by `sim.majorities`.
"""

from collections.abc import Callable

from msgspec.structs import replace

from dynafs.causality import Stamp
from dynafs.causality.lineage import Effect, lineage_above
from dynafs.causality.stamp import hybrid_time
from dynafs.errors import ReplicaIncomplete
from dynafs.files import FileName, Record, Version
from dynafs.files.history.forked_locks import with_lock_of
from dynafs.files.history.rows import row_of
from dynafs.files.history.unversioned_writes import as_versions
from dynafs.membership import DiskHistory
from dynafs.membership.facts import put_fact_soon
from dynafs.ports import Store
from dynafs.wire.records import encode_record

#: Not empty from that review until the heads are corrected.
FORK_FACT = "forked_heads"
_ACTOR = "kept"

#: The key and the encoded record of a row.
Row = tuple[bytes, bytes]


def kept_row(key: bytes, head: Version) -> Row | None:
    """Return the row that keeps the current version of a head, None if there is no such version."""
    name = FileName.from_key(key)
    if name.is_row or head.history is None or not head.is_version:
        return None
    row = replace(row_of(head), stamp=Stamp(min(head.history.revision, head.stamp.time), _ACTOR))
    return name.row(head.internal_id).key, encode_record(Record.of({}, [row]))


class ForkedHeads:
    """Guards the merges of heads on one node."""

    def __init__(self, store: Store, disk: DiskHistory, wall_ms: Callable[[], int], grace_s: float) -> None:
        """grace_s: of tombstones."""
        self._store, self._disk, self._wall_ms, self._grace_ms = store, disk, wall_ms, int(1000 * grace_s)
        self.are_expected = bool(store.fact(FORK_FACT))
        #: false only while `row_to_keep` would do nothing, which saves every write a call
        self.is_wary = self.are_expected or disk.must_sweep
        self._is_ruled_out = False
        #: called when a head has to be corrected without a review
        self.on_kept: Callable[[], None] = lambda: None
        disk.observe(self._on_loss)

    def _on_loss(self) -> None:
        self.is_wary = True
        self._is_ruled_out = False

    def rule_out(self) -> None:
        """Merge as usual although the disk has gone back in time: too few others have, for a fork."""
        self._is_ruled_out = True

    @property
    def is_disk_old(self) -> bool:
        """Whether tombstones that this disk has missed may be reaped by now."""
        return self._disk.is_rolled_back and self._disk.used_until < hybrid_time(self._wall_ms() - self._grace_ms)

    async def expect(self, *, is_on: bool) -> None:
        """Begin or end to keep the versions of forked heads, durably. Raises StoreError."""
        self.are_expected, self.is_wary = is_on, True
        await self._store.put_fact(FORK_FACT, b"1" if is_on else b"")

    def _may_be_last(self, own: Version, successor: Version) -> bool:
        """Return whether a head must stay a version although it was followed, and may have been removed since."""
        has_older = successor.history is not None and successor.history.older > 0
        return (self._disk.is_loss_total and has_older) or own.lock.stands(self._wall_ms())

    def rows_of_unversioned(self, key: bytes, plain: Record, head: Version, *, is_pulled: bool) -> list[Row]:
        """Return the rows that keep the objects of a plain record, which a head rejects_unversioned. Raises StoreError,
        and ReplicaIncomplete until the sweep has shown that the head was not removed long ago."""
        if self._disk.may_hold_deleted and not is_pulled:
            raise ReplicaIncomplete(["its peers"])
        rows = [row for one in as_versions(plain, head) if (row := kept_row(key, one)) is not None]
        if rows:
            self.are_expected = self.is_wary = True
            put_fact_soon(self._store, FORK_FACT, b"1")
            self.on_kept()
        return rows

    def relocked(self, held: Record, incoming: Record, *, is_pulled: bool) -> Record | None:
        """Return a record above both if the last write of a version lacks a lock from the other side of a fork.

        Raises ReplicaIncomplete like `row_to_keep`.
        """
        own, other = held.newest, incoming.newest
        if own is None or other is None:
            return None
        loser, winner = (own, other) if own.stamp < other.stamp else (other, own)
        if (version := with_lock_of(winner, loser, self._wall_ms())) is None:
            return None
        # What another node has kept may arrive when this one has corrected its heads.
        if not self.are_expected and not any(one.stamp.actor.endswith(_ACTOR) for one in (own, other)):
            if self._disk.must_sweep and not self._is_ruled_out and not is_pulled:
                raise ReplicaIncomplete(["its peers"])
            return None
        # The same at all nodes, and below any later write.
        stamp = Stamp(winner.stamp.time, f"{winner.stamp.actor}~{loser.stamp.time:x}~{_ACTOR}")
        lineage = lineage_above(winner.stamp, winner.lineage)
        return held.merge(incoming).write(replace(version, stamp=stamp, lineage=lineage))

    def row_to_keep(self, key: bytes, held: Record, incoming: Record, *, is_pulled: bool) -> Row | None:
        """Return the row to store before a merge, if any. is_pulled: by this node's review or refill.

        Raises ReplicaIncomplete if the merge has to wait until the review tells whether there was a fork.
        """
        self.is_wary = self.are_expected or (self._disk.must_sweep and not self._is_ruled_out)
        own, other = held.newest, incoming.newest
        if not self.is_wary or own is None or other is None or own.internal_id == other.internal_id:
            return None
        if other.stamp < own.stamp:
            # Whoever holds a version that this node's head has followed knows best whether it may have been removed.
            row = None if _effect(other, below=own) is Effect.TAKEN else kept_row(key, other)
        else:
            may_be_removed = self.is_disk_old and _effect(own, below=other) in (Effect.TAKEN, Effect.CUT)
            row = None if may_be_removed and not self._may_be_last(own, other) else kept_row(key, own)
        if row is not None and not self.are_expected and not is_pulled:
            raise ReplicaIncomplete(["its peers"])
        return row if self.are_expected else None


def _effect(loser: Version, below: Version) -> Effect:
    """Contexts cannot tell: a restored node writes under its old name, and so covers the writes that it has lost."""
    return Effect.HIDDEN if below.lineage is None else below.lineage.effect([loser.stamp])
