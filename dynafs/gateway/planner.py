"""Turns a client's write into a plan, by the policy of its bucket."""

from dynafs.catalog.bucket_writes import BucketWrite, BucketWrites
from dynafs.causality import Context
from dynafs.contents.chunker import BodyInfo, EncryptionPlan, UploadPlan
from dynafs.contents.file_keys import FileKeys
from dynafs.contents.files import SEEN_SIZE_BYTES_MAX
from dynafs.contents.publish import WriteTarget
from dynafs.coordinator.records import ReplicatedRecords
from dynafs.errors import RequestInvalid
from dynafs.files import FileName, StoredPolicy
from dynafs.files.envelope import BLOCK_SIZE_BYTES, PLAINTEXT_SIZE_BYTES
from dynafs.files.file_key import FileKey
from dynafs.files.history.locks import NO_LOCK
from dynafs.files.history.rule import check_lockable
from dynafs.files.manifest import FILE_CHUNKS_MAX
from dynafs.gateway.requests import Replaces, Write
from dynafs.ports import Clock
from dynafs.quorum import QuorumPolicy


class Planner:
    """Decides how files are stored."""

    def __init__(
        self,
        writes: BucketWrites,
        records: ReplicatedRecords,
        clock: Clock,
        chunk_size_bytes: int | None,
        keys: FileKeys,
    ) -> None:
        """chunk_size_bytes: overrides that of every bucket."""
        self._writes, self._buckets, self._clock = writes, writes.buckets, clock
        self._records, self._chunk_size_bytes, self.keys = records, chunk_size_bytes, keys

    def protect_bucket(self, write: Write) -> BucketWrite:
        """Return a context in which the bucket of a write cannot be deleted. Its value is the bucket's policy."""
        return self._writes.of(write.name.bucket, is_new=write.creates_bucket and write.lock == NO_LOCK)

    async def target(self, write: Write, policy: StoredPolicy) -> WriteTarget:
        """Return the target of a write in a bucket of this policy. Raises PolicyRefused, ReadQuorumLost, and like
        `check_lock`."""
        name, replaces = write.name, write.replaces
        quorum = self._buckets.quorum(policy, *write.quorum, is_write=True)
        if replaces is Replaces.CURRENT:
            replaces = await self._current(name, quorum) if policy.keeps_both else None
        if write.lock is not NO_LOCK:
            await self.check_lock(write)
        marks_missing = write.marks_missing and (await self._buckets.versioning(name.bucket)).is_versioned
        return WriteTarget(
            name,
            quorum,
            policy.keeps_both,
            write.condition,
            write.request,
            replaces,
            lock=write.lock,
            marks_missing=marks_missing,
            recheck=write.recheck,
            event=write.event,
            actor=write.actor,
        )

    async def check_lock(self, write: Write) -> None:
        """Refuse the lock of a write before its body is sent. Raises LockNotEnabled, RetentionInvalid."""
        if write.lock != NO_LOCK:
            check_lockable(write.name.bucket, await self._buckets.versioning(write.name.bucket))
        if write.lock.retention is not None:
            write.lock.retention.check(self._clock.wall_ms())

    async def key(self, write: Write) -> FileKey | None:
        """Return the key of a new file, None if it is plain. Raises like `FileKeys.new`."""
        return await self.keys.new(await self.keys.chosen(write.name.bucket, write.encryption))

    def plan(self, target: WriteTarget, policy: StoredPolicy, body: BodyInfo, key: FileKey | None = None) -> UploadPlan:
        """Return the plan of an upload. Raises RequestInvalid, with `size_bytes_max`, if the file is too large."""
        chunk_size_bytes = self.chunk_size_bytes(policy)
        limit = FILE_CHUNKS_MAX * chunk_size_bytes
        if key is not None:
            limit = limit // BLOCK_SIZE_BYTES * PLAINTEXT_SIZE_BYTES
        if (body.size_bytes or 0) > limit:
            message = f"an object of {body.size_bytes} bytes is too large; the limit in this bucket is {limit}"
            raise RequestInvalid("Content-Length", message, size_bytes_max=limit)
        return UploadPlan(target, chunk_size_bytes, body, None if key is None else EncryptionPlan(key))

    def chunk_size_bytes(self, policy: StoredPolicy) -> int:
        """Return the chunk size of new files in a bucket of this policy."""
        return self._chunk_size_bytes or policy.chunk_size_bytes

    async def _current(self, name: FileName, quorum: QuorumPolicy) -> Context:
        return (await self._records.read(name.key, quorum)).shown_context(SEEN_SIZE_BYTES_MAX)
