"""Counts the commits of a store, so that a disk that has gone back in time can be recognized.

A "run" lasts from the opening of a store to its close, and has a random id. A "position" is a run and a number of
commits in it.

Each batch of records also writes the number of commits of the current run. The rows of earlier runs stay, so the index
can tell whether any position is part of its history, however far it has moved on since a restore. Before a batch is
confirmed, its position is also noted outside the index: RocksDB opens a damaged, truncated or missing log without an
error, and silently drops the writes after the damage.
"""

from functools import partial

from dynafs.errors import StoreFailed
from dynafs.local.observe.events import get_logger
from dynafs.local.ports.progress import Doubt, Position
from dynafs.local.storage.disk import Batch, Disk, Index
from dynafs.local.storage.index.stored import decode_stored

log = get_logger()

#: In `node`: the earliest value that `upgraded_ms` has had. It comes from a file's time, which a copy may renew.
_UPGRADED_KEY = b"upgraded_ms"


class DiskProgress:
    """Counts and confirms the commits of one run. Implements the port `Progress`.

    position: that of the last confirmed commit, None before the first one of this run.
    missing: the confirmed position that the index lacked when it was opened, if any.
    doubt: while it is set, the position outside the index is not overwritten, because it is the evidence.
    has_changed: set by each commit that changes data, and reset by `membership.rollback_watch`.
    has_new_chunks: set when chunks were appended, until a commit of records has followed them.
    failure: why the store confirms no more writes until it is restarted; normally empty.
    """

    def __init__(self, disk: Disk) -> None:
        self._disk = disk
        #: the data directory's files outside the index, where the confirmed position is noted
        self._root = disk.root
        self._commits = 0
        self._run_key = run_key(disk.root.run)
        self.position: Position | None = None
        self.has_changed = True
        self.failure = ""
        self.has_new_chunks = False
        #: the position of the last `mark_new_chunks`
        self._mark: Position | None = None
        self.interrupted_chunks = 0
        self.may_be_old_image = False
        self.upgraded_ms = self._root.upgraded_ms
        if stored := disk.index.get("node", _UPGRADED_KEY):
            self.upgraded_ms = min(self.upgraded_ms, decode_stored("time of the upgrade", int, stored))
        #: whether the last `check_in_place` could not examine the directory; `count` then checks again, so that no
        #: batch is written that cannot be confirmed
        self._is_unchecked = False
        noted = self._root.noted
        self.missing = None if noted is None or self.has_reached(noted) else noted
        self.doubt = self._root.doubt if self.missing is None else Doubt.BEHIND
        # The index's files were hard-linked before it was opened (`held_index`). Keep the links only after a loss.
        self._root.release_index(is_damaged=self.doubt is Doubt.BEHIND)

    def has_reached(self, position: Position) -> bool:
        """Return whether the disk contains all commits up to a position. Raises StoreError."""
        return has_reached(self._disk.index, position)

    def judge_unindexed(self, chunks: int) -> None:
        """Decide whether the chunks that a start has found only in the segments show a crash or an outdated index.

        Call it before new segment numbers are reserved. Raises StoreError.
        """
        if self.missing is not None:
            return
        mark = self._root.segments_mark
        noted = self._root.noted
        if mark is not None and not self.has_reached(mark):
            self.missing = mark
            self.doubt = Doubt.BEHIND
            # The next start finds these chunks indexed, so it needs other evidence.
            self._root.note(mark)
            self._root.sync()
        elif mark is None or noted is None or mark.run != noted.run or self._has_later_segments():
            self.may_be_old_image = True
        elif self.doubt is None and self._root.was_interrupted:
            self.interrupted_chunks = chunks

    def _has_later_segments(self) -> bool:
        """Return whether the position file is older than a segment, as when it was restored along with the index."""
        return max(self._disk.segments.numbers(), default=0) > self._root.reserve_segments(0)

    def count(self, batch: Batch) -> Position:
        """Add the next position to a batch of records and return it. Raises StoreFailed."""
        if self.failure or self._is_unchecked:
            self.check_in_place()
        if self.position is None:
            batch.put("node", _UPGRADED_KEY, b"%d" % self.upgraded_ms)
        self._commits += 1
        batch.put("node", self._run_key, b"%d" % self._commits)
        return Position(self._root.run, self._commits)

    def confirm(self, position: Position) -> None:
        """Note the position of a durable batch, before its writers are answered. Raises StoreFailed."""
        self.check_in_place()
        if self.doubt is None:
            self._root.note(position)
        if self.position is None:
            self._root.mark_segments(position)
        self.position = position

    def note_appended(self, last_segment: int) -> None:
        """Note new chunks, in the thread that appends them. Any other would wait for the lock of the file."""
        self.has_new_chunks = True
        if self._mark is not None:
            self._root.mark_segment(last_segment, self._mark)

    def mark_new_chunks(self, position: Position) -> None:
        """Note with the segments that this commit has records, which may list the new chunks (`segments_mark`)."""
        self.has_new_chunks = False
        self._mark = position
        self._root.mark_segments(position)

    def clear_doubt(self) -> None:
        """Drop the doubt, so that the next commit overwrites the noted position that was the evidence for it."""
        self.doubt = None
        self.has_changed = True

    def check_in_place(self) -> None:
        """Raise StoreFailed, now and from now on, if the data directory was removed, replaced or unmounted.

        If a missing permission prevents the check, the error is raised only until that is corrected.
        """
        try:
            is_in_place = self._root.is_in_place()
        except StoreFailed:
            self._is_unchecked = True
            raise
        self._is_unchecked = False
        if not is_in_place:
            self._fail("the data directory was removed, replaced or unmounted")
        if self.failure:
            raise StoreFailed(self.failure)

    def check_reopened(self) -> None:
        """Stop confirming writes if the index came back from a failure with less than it had confirmed."""
        if self.position is not None and not self.has_reached(self.position):
            self.doubt = Doubt.BEHIND
            self._fail(self.doubt.value)

    def _fail(self, reason: str) -> None:
        if not self.failure:
            self.failure = reason
            log.error("store.detached", reason=reason)

    async def sync(self) -> None:
        """Make the position that is kept outside the index durable."""
        await self._disk.read(self._root.sync)

    async def renew(self, generation: str) -> None:
        """Store a new generation of the data directory. Raises StoreError."""
        self.check_in_place()
        await self._disk.read(self._root.renew, generation)

    async def raise_format(self, number: int) -> None:
        """Durably raise the directory format, so that versions that would misread the data refuse to open it."""
        if self._root.format < number:
            self.check_in_place()
            await self._disk.read(self._root.raise_format, number)

    async def set_aside(self, *, is_former: bool = False) -> str:
        """Preserve the current records and chunks for the operator; return the folder. Raises StoreError."""
        self.check_in_place()
        return await self._disk.read(partial(self._root.set_aside, is_former=is_former))


def has_reached(index: Index, position: Position) -> bool:
    """Return whether an index contains all commits up to a position. Raises StoreError."""
    stored = index.get("node", run_key(position.run)) or b"0"
    return decode_stored("position", int, stored) >= position.commits


def run_key(run: str) -> bytes:
    """Return the key in `node` for the number of commits of a run."""
    return b"run:" + run.encode()
