"""Quorum reads and writes of rows."""

from collections.abc import Awaitable, Callable

from msgspec.structs import replace

from dynafs.cluster.coordinator.decision import Decider
from dynafs.cluster.coordinator.goal import Goal
from dynafs.cluster.coordinator.records import ReplicatedRecords
from dynafs.cluster.jobs.tasks import gather_bounded
from dynafs.core.causality import Stamp
from dynafs.core.files import FileName, Version
from dynafs.core.files.history.fields import History
from dynafs.core.files.history.rows import is_below, resolve, version_in, with_note
from dynafs.core.files.history.rule import no_version
from dynafs.core.quorum import QuorumPolicy

#: Returns the name of the row that follows another one of the same file, None if there is none.
NextRow = Callable[[FileName, QuorumPolicy], Awaitable[FileName | None]]


async def read_version(records: ReplicatedRecords, name: FileName, version_id: str, policy: QuorumPolicy) -> Version:
    """Return the version or delete marker with a client's id. Raises NotFound, ReadQuorumLost."""
    missing = ""
    # Another null version may have replaced the one that the head named, so a missing row needs a second look.
    while (head := (await records.read(name.key, policy)).newest) is not None:
        row_id = resolve(head, version_id)
        if row_id in ("", missing):
            break
        if (version := await _read(records, name.row(row_id), head, policy)) is not None:
            return version
        missing = row_id
    raise no_version(name, version_id)


async def _read(records: ReplicatedRecords, row: FileName, head: Version, policy: QuorumPolicy) -> Version | None:
    if row.row_id == head.internal_id:
        return head
    return version_in((await records.read(row.key, policy)).newest, head)


class Rows:
    """The rows of files, for the owner that decides their heads. Calls raise QuorumError."""

    def __init__(self, records: ReplicatedRecords, decider: Decider, next_row: NextRow) -> None:
        self._records = records
        self._decider = decider
        self._next_row = next_row

    async def read(self, row: FileName, policy: QuorumPolicy) -> Version | None:
        """Return a row as it is stored, whatever its head says."""
        return (await self._records.read(row.key, policy)).newest

    async def version(self, name: FileName, head: Version, row_id: str, policy: QuorumPolicy) -> Version | None:
        """Return the version with an internal id, current or not; None if there is none."""
        return await _read(self._records, name.row(row_id), head, policy)

    async def successor(self, name: FileName, head: Version, policy: QuorumPolicy) -> Version | None:
        """Return the newest noncurrent version, None if there is none."""
        if head.history is None or not head.history.older:
            return None
        row = name.row(head.internal_id)
        while (following := await self._next_row(row, policy)) is not None:
            if (version := await _read(self._records, following, head, policy)) is not None:
                return version
            row = following
        return None

    async def apply_note(self, name: FileName, history: History, stamp: Stamp, policy: QuorumPolicy) -> None:
        """Update the rows as the note in a head describes. For `stamp`, see `store`."""
        note = history.note
        assert note is not None
        rows = list(map(name.row, note.row_ids))
        before = None if note.is_removed else await self.read(rows[0], policy)
        if (after := with_note(before, note, history.revision)) is None:
            return
        if len(rows) == 1:
            await self.store(rows[0], after, stamp, policy)
        else:
            await gather_bounded((self.store(row, after, stamp, policy) for row in rows), len(rows))

    async def store(
        self, row: FileName, version: Version, stamp: Stamp, policy: QuorumPolicy, *, is_forced: bool = False
    ) -> None:
        """Write a row, unless it already has this revision or a later one.

        stamp: the promise under which the head was read. A later head is only ever read under a greater promise, so
            these stamps order rows as their revisions do, and one round is enough. If the row's owners have seen a
            greater stamp, the revisions have to be compared.
        is_forced: write the row even on full disks.
        """
        assert version.history is not None
        revision = version.history.revision
        goal = Goal(row.key, policy, lambda held: version if is_below(held, revision) else None, is_forced=is_forced)
        if not await self._decider.try_store(goal, replace(version, stamp=stamp, lineage=None)):
            goal.exceed(stamp.time)
            await self._decider.decide(goal)
