"""The commit sequence of every write to a file: idempotency, quota, commit, event, and cleanup of unused chunks."""

from collections.abc import Awaitable, Callable
from functools import partial
from typing import NamedTuple

import msgspec

from dynafs.catalog.quotas import Quotas
from dynafs.causality import Context
from dynafs.contents.files import FileReader
from dynafs.contents.lease import Lease
from dynafs.contents.outcomes import Outcomes, RequestKey
from dynafs.coordinator.commit import UNSTAMPED, Committer
from dynafs.coordinator.forwarding import Receipt
from dynafs.errors import (
    BucketStateInvalid,
    ClocksDisagree,
    DynafsError,
    KeyReused,
    LockNotEnabled,
    NotFound,
    PreconditionFailed,
    QuotaExceeded,
    RequestUnderWay,
    StoreFull,
    VersionLocked,
    WriteQuorumLost,
)
from dynafs.events.announcer import Announcer, Cause, Commit
from dynafs.events.event import Actor, FindActor
from dynafs.files import FileName, Version, VersionKind
from dynafs.files.history.changes import Add
from dynafs.files.history.fields import History
from dynafs.files.history.locks import NO_LOCK, Lock
from dynafs.files.version import UPLOAD_ID_SIZE_BYTES
from dynafs.files.write_condition import WriteCondition
from dynafs.ports import Clock
from dynafs.quorum import QuorumPolicy

#: Awaited before a commit, which may come long after its request was authorized. It raises to refuse the write.
Recheck = Callable[[], Awaitable[None]]
#: Runs the commit of a draft, or raises to refuse it.
CommitWrapper = Callable[[Version, Commit], Awaitable[Receipt]]


class WriteTarget(NamedTuple):
    """The file that gets a new version.

    keeps_both: whether its bucket keeps concurrent versions. condition: on the file that is replaced. request: the
    idempotency key. replaces: context of the versions to replace in a keep-both bucket; with None, a new version
    replaces nothing and a delete everything. is_renamed: another name of this bucket is deleted for it, which may free
    quota. lock: of the new version. marks_missing: the bucket is versioned, and a delete adds a marker even if
    there is no file. is_restored: see `Quotas.check`. event: the name of a stored file's event, empty if neither that
    nor a delete has one. is_joined: it is made of the parts of an upload.
    """

    name: FileName
    policy: QuorumPolicy
    keeps_both: bool = False
    condition: WriteCondition | None = None
    request: RequestKey | None = None
    replaces: Context | None = None
    is_renamed: bool = False
    lock: Lock = NO_LOCK
    marks_missing: bool = False
    is_restored: bool = False
    recheck: Recheck | None = None
    event: str = ""
    actor: FindActor = Actor
    is_joined: bool = False
    commit_wrapper: CommitWrapper | None = None


class Held(NamedTuple):
    """The chunks of a draft. release: has their owners check them; called once the draft is refused."""

    lease: Lease
    release: Callable[[], None]


class Publisher:
    """Makes new versions and deletes visible. One per node."""

    def __init__(
        self,
        committer: Committer,
        files: FileReader,
        outcomes: Outcomes,
        quotas: Quotas,
        clock: Clock,
        events: Announcer,
    ) -> None:
        self._committer, self._files, self._outcomes = committer, files, outcomes
        self._quotas, self._clock, self.events = quotas, clock, events

    async def precheck(self, target: WriteTarget, size_bytes: int) -> None:
        """Refuse a write that cannot succeed, before the client sends its body. Raises QuotaExceeded,
        PreconditionFailed, NotSupported, QuorumError."""
        if target.request is not None:
            return  # a retry must not be refused because of what its first attempt wrote
        await self._check_quota(target, size_bytes)
        if target.condition is not None:
            await self._committer.check_condition(target.name.key, target.condition, target.policy)

    async def publish(
        self,
        target: WriteTarget,
        draft: Version,
        held: Held | None = None,
        context: Awaitable[Context] | None = None,
    ) -> Receipt:
        """Commit a draft as the newest version of the target. A retry gets the receipt of its first attempt.

        held: None without chunks. context: see `Committer.begin_context`. Raises QuotaExceeded, and what
        `target.recheck`, `Lease.commit`, `Committer.commit`, `Committer.commit_if` and `Outcomes.write_once` raise.
        """
        if target.lock != NO_LOCK:
            draft = msgspec.structs.replace(draft, history=History(lock=target.lock))
        is_begun, lease = False, None if held is None or draft.manifest is None else held.lease
        try:
            if target.recheck is not None:
                await target.recheck()
            is_begun = True
            commit = partial(self._commit, target, draft, lease, context)
            receipt = await self.once(target, draft, commit)
        except DynafsError as error:
            if held is not None and (not is_begun or _is_not_written(error) or _found_no_room(error)):
                held.release()
            raise
        if held is not None and target.request is not None and receipt.version.upload_id != draft.upload_id:
            held.release()
        return receipt

    async def delete(self, target: WriteTarget) -> Receipt:
        """Write a tombstone over a file, whatever the quota. Raises NotFound, and otherwise like `publish`."""
        if target.recheck is not None:
            await target.recheck()
        upload_id = b"" if target.request is None else self._clock.random_bytes(UPLOAD_ID_SIZE_BYTES)
        tombstone = Version(UNSTAMPED, VersionKind.TOMBSTONE, upload_id)
        return await self.once(target, tombstone, partial(self._delete, target, upload_id))

    def once(self, target: WriteTarget, draft: Version, commit: Commit) -> Awaitable[Receipt]:
        """Commit a draft and store its event, unless the request was carried out before."""
        cause = None
        if target.event and self.events.is_wanted(target.name.bucket):
            cause = Cause(target.event, target.actor())
            commit = partial(self._announced, target, cause, draft, commit)
        if target.request is None:
            return commit()
        return self._outcomes.write_once(target.request._replace(cause=cause), target.name, draft, commit)

    async def resend_event(self, target: WriteTarget, upload_id: bytes = b"") -> None:
        """See `Announcement.repeat`."""
        if self.events.is_wanted(target.name.bucket):
            announcement = await self.events.prepare(target.name, Cause(target.event, target.actor()), target.policy)
            await announcement.repeat(upload_id)

    async def _announced(self, target: WriteTarget, cause: Cause, draft: Version, commit: Commit) -> Receipt:
        announcement = await self.events.prepare(target.name, cause, target.policy)
        return await announcement.of_write(commit, draft.upload_id if draft.is_file else b"")

    async def _commit(
        self, target: WriteTarget, draft: Version, lease: Lease | None, context: Awaitable[Context] | None
    ) -> Receipt:
        await self._check_quota(target, draft.size_bytes)
        offer = partial(self._offer, target, draft, context)
        if target.commit_wrapper is not None:
            offer = partial(target.commit_wrapper, draft, offer)
        return await (offer() if lease is None else lease.commit(offer, target.policy))

    def _offer(self, target: WriteTarget, draft: Version, context: Awaitable[Context] | None) -> Awaitable[Receipt]:
        if target.condition is not None:
            return self._committer.commit_if(target.name.key, draft, target.condition, target.policy)
        return self._committer.commit(target.name.key, draft, target.policy, context, seen=target.replaces)

    async def _delete(self, target: WriteTarget, upload_id: bytes = b"") -> Receipt:
        if target.marks_missing:
            marker = Add(Version(UNSTAMPED, VersionKind.TOMBSTONE, upload_id), target.condition, marks_missing=True)
            return await self._committer.change(target.name.key, marker, target.policy)
        if target.condition is not None:
            return await self._files.delete_if(target.name, target.policy, target.condition, upload_id)
        return await self._files.delete(target.name, target.policy, target.replaces, upload_id)

    def _check_quota(self, target: WriteTarget, size_bytes: int) -> Awaitable[None]:
        replaced = (target.replaces or {}) if target.keeps_both else None
        return self._quotas.check(
            target.name,
            size_bytes,
            target.policy,
            replaced,
            is_renamed=target.is_renamed,
            is_restored=target.is_restored,
            with_uploads=not target.is_joined,
        )


def _found_no_room(error: DynafsError) -> bool:
    """Return whether full disks have refused a record, which its own chunks may have filled. A slower owner may still
    store it; the checks of collection then find it there."""
    return isinstance(error, WriteQuorumLost) and not error.answered and {*error.failures.values()} == {StoreFull.code}


def _is_not_written(error: DynafsError) -> bool:
    if isinstance(error, WriteQuorumLost):
        return error.evidence["outcome"] == "not_written"
    return isinstance(
        error,
        PreconditionFailed
        | KeyReused
        | NotFound
        | QuotaExceeded
        | RequestUnderWay
        | LockNotEnabled
        | ClocksDisagree
        | BucketStateInvalid
        | VersionLocked,
    )
