"""Deletes many files and versions of one bucket for one request, each with an outcome of its own."""

from collections import Counter
from collections.abc import Sequence
from functools import partial
from typing import NamedTuple, Protocol

from dynafs.admission.tickets import charged, next_turn
from dynafs.catalog.buckets import Buckets
from dynafs.contents.publish import Recheck
from dynafs.coordinator.batch_delete import DeleteBatch
from dynafs.coordinator.bulk.waves import BulkDeleter, Deletion, Waves
from dynafs.coordinator.forwarding import Receipt
from dynafs.errors import DynafsError, NotFound, OutcomeUnknown
from dynafs.events.announcer import Announcement, Announcer, Cause, durable
from dynafs.events.event import Actor, FindActor
from dynafs.files import FileName, Version
from dynafs.files.history.changes import Purge
from dynafs.files.history.ids import ID_PATTERN
from dynafs.files.notifications import DELETE
from dynafs.gateway.files import FileGateway
from dynafs.gateway.requests import NO_OVERRIDE, QuorumOverride, Write
from dynafs.jobs.tasks import gather_bounded
from dynafs.quorum import QuorumPolicy

#: What one request has in flight: entries that are being admitted, or batches.
DELETES_AT_ONCE = 16
#: The files in those batches.
BATCHED_FILES_MAX = 400


class Removal(NamedTuple):
    """The permanent removal of one version of a file. recheck, actor: as in `Write`."""

    name: FileName
    purge: Purge
    recheck: Recheck | None = None
    actor: FindActor = Actor


class DeletionEntry(Protocol):
    """One entry of a request, in the terms of its API."""

    @property
    def path(self) -> str:
        """As the client has sent it."""
        ...

    @property
    def version_id(self) -> str | None:
        """As the client has sent it, None without one."""
        ...

    async def admit(self) -> Write | Removal:
        """Authorize the entry, and return what it asks for; its quorum is that of the request. Raises DynafsError."""
        ...

    def end(self, outcome: Version | DynafsError) -> None:
        """Take the outcome as soon as it is known: the tombstone, the marker, the removed version, or the error."""
        ...


#: {its `_slot`: an entry that is admitted and has not ended, and what it asks for}
_Left = dict[bytes, tuple[DeletionEntry, Write | Removal]]


class DeletionGateway:
    """Gives each entry the outcome that `FileGateway.delete` or `change` would. They share their messages."""

    def __init__(self, buckets: Buckets, files: FileGateway, bulk: BulkDeleter, events: Announcer) -> None:
        self._buckets = buckets
        self._files = files
        self._batches = bulk.batches
        self._events = events
        self._bulk = bulk

    async def delete(self, wanted: Write | Removal, override: QuorumOverride = NO_OVERRIDE) -> Version:
        """Carry out one delete; return its tombstone or marker, or the removed version. Raises like `FileGateway`."""
        if isinstance(wanted, Removal):
            await _recheck(wanted)
            return await self._files.change(wanted.name, wanted.purge, override, wanted.actor)
        return (await self._files.delete(wanted._replace(quorum=override))).receipt.version

    async def delete_many(
        self, bucket: str, entries: Sequence[DeletionEntry], override: QuorumOverride = NO_OVERRIDE
    ) -> bool:
        """Carry out all entries, those with the same path as if in their order. Return whether the bucket is available.

        Raises NotFound for a missing bucket, PolicyRefused and ReadQuorumLost, before anything is deleted.
        """
        quorum = self._buckets.quorum(await self._buckets.find(bucket), *override, is_write=True)
        waves = Waves(self._bulk)
        for some in _in_turns(entries):
            admitted = await gather_bounded((charged(_admit(one)) for one in some), min(len(some), DELETES_AT_ONCE))
            left = {_slot(wanted): (entry, wanted) for entry, wanted in zip(some, admitted, strict=True) if wanted}
            try:
                await self._delete_batches(bucket, left, quorum)
                await waves.run_all([self._deletion(slot, left, override) for slot in left])
            finally:
                # Only after an interruption. The audit log has no other record of which files may be gone.
                for entry, _ in left.values():
                    entry.end(OutcomeUnknown())
        return quorum.is_available

    async def _delete_batches(self, bucket: str, left: _Left, quorum: QuorumPolicy) -> None:
        """End those entries that batches can delete, and take them out of `left`."""
        versioning = self._buckets.cached_versioning(bucket)
        if versioning is not None and versioning.is_versioned:
            return  # spares the reads; it is the gate of each batch that decides
        is_announced = self._events.is_wanted(bucket)

        async def delete(batch: DeleteBatch) -> None:
            announcements: dict[bytes, Announcement] = {}
            try:
                await next_turn()
                for key in batch.keys:
                    await _recheck(wanted := left[key][1])
                    if is_announced:
                        cause = Cause(DELETE, wanted.actor())
                        announcements[key] = await self._events.prepare(wanted.name, cause, quorum)
            except DynafsError:
                return  # single deletes give each entry its own outcome
            deleting = self._delete_announced(batch, announcements) if is_announced else self._batches.delete(batch)
            for key, outcome in (await deleting).items():
                left.pop(key)[0].end(outcome if isinstance(outcome, DynafsError) else outcome.version)

        batches = self._batches.batches((key for key, (_, wanted) in left.items() if _is_plain(wanted)), quorum)
        largest = max((len(batch.keys) for batch in batches), default=1)
        deleting = (charged(delete(batch)) for batch in batches)
        await gather_bounded(deleting, min(len(batches), DELETES_AT_ONCE, BATCHED_FILES_MAX // largest))

    async def _delete_announced(
        self, batch: DeleteBatch, announcements: dict[bytes, Announcement]
    ) -> dict[bytes, Receipt | DynafsError]:
        """Delete a batch and store its events. Missing files are left to single deletes, which look for a retry."""
        try:
            outcomes = dict(await self._batches.delete(batch))
        except BaseException as error:
            for announcement in announcements.values():
                announcement.failed(error)
            raise
        stored = {}
        for key, outcome in outcomes.items():
            if isinstance(outcome, DynafsError):
                announcements[key].failed(outcome)
            else:
                stored[key] = announcements[key].written(outcome.version)
        for key, one in stored.items():
            try:
                await durable(one)
            except DynafsError as error:
                outcomes[key] = error
        return {key: outcome for key, outcome in outcomes.items() if not isinstance(outcome, NotFound)}

    def _deletion(self, slot: bytes, left: _Left, override: QuorumOverride) -> Deletion:
        wanted = left[slot][1]
        run = partial(self._delete_one, slot, left, override)
        return Deletion(wanted.name.key, run, is_purge=isinstance(wanted, Removal))

    async def _delete_one(self, slot: bytes, left: _Left, override: QuorumOverride) -> None:
        """End one entry, and take it out of `left`."""
        outcome: Version | DynafsError
        try:
            outcome = await self.delete(left[slot][1], override)
        except DynafsError as error:
            outcome = error
        left.pop(slot)[0].end(outcome)


def _slot(wanted: Write | Removal) -> bytes:
    """Return what tells the entries of a turn apart: the key of the file, and the id if a version is removed."""
    return wanted.name.key + (b"\0" + wanted.purge.version_id.encode() if isinstance(wanted, Removal) else b"")


def _in_turns(entries: Sequence[DeletionEntry]) -> list[list[DeletionEntry]]:
    """Return the first entry of each path, then the second ones, and so on. Consecutive removals of distinct versions
    share a turn, because their order does not matter. "null" can be a second name of a version, or mean the file."""
    turns: list[list[DeletionEntry]] = []
    counts = Counter[str]()
    removed: dict[str, set[str]] = {}
    for entry in entries:
        version_id = entry.version_id or ""
        ids = removed.setdefault(entry.path, set())
        has_id = ID_PATTERN.fullmatch(version_id) is not None
        if not (has_id and ids) or version_id in ids:
            counts[entry.path] += 1
            ids.clear()
        if has_id:
            ids.add(version_id)
        turn = counts[entry.path] - 1
        if turn == len(turns):
            turns.append([])
        turns[turn].append(entry)
    return turns


async def _admit(entry: DeletionEntry) -> Write | Removal | None:
    try:
        await next_turn()
        return await entry.admit()
    except DynafsError as error:
        entry.end(error)
        return None


async def _recheck(wanted: Write | Removal) -> None:
    if wanted.recheck is not None:
        await wanted.recheck()


def _is_plain(wanted: Write | Removal) -> bool:
    return isinstance(wanted, Write) and wanted.condition is None and wanted.request is None
