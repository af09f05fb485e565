"""The `expiry` job: deletes the internal records that clients have left behind, after a fixed lifetime.

These are the records of multipart uploads and their parts, and the stored outcomes of idempotent writes. Each node
looks for them in its own index, and confirms their age at a quorum before it deletes them. The same goes for what
is kept of deleted buckets, whose lifetime is that of their trash, and for links to folders.
"""

from functools import partial

from dynafs.background.expiry.bookmark import Bookmark
from dynafs.background.expiry.own_files import PAGE_FILES, OwnFiles
from dynafs.background.expiry.pace import Pace
from dynafs.background.expiry.pauses import Pauses
from dynafs.cluster.coordinator.batch_delete import Chooses
from dynafs.cluster.coordinator.bulk.waves import WIDTH_MAX
from dynafs.cluster.coordinator.commit import Committer
from dynafs.cluster.coordinator.forwarding import Receipt
from dynafs.cluster.jobs.cluster_throttle import ClusterThrottle
from dynafs.cluster.jobs.job import Job, JobRegistry
from dynafs.cluster.membership.cluster import Cluster
from dynafs.cluster.membership.peer_clocks import PeerClocks
from dynafs.core.access.teams.records import LINK_PREFIX
from dynafs.core.files import FileName, Version
from dynafs.core.files.name import KEYS_BUCKET, OUTCOMES_BUCKET, TRASH_STATE_BUCKETS, UPLOADS_BUCKET
from dynafs.core.quorum import QuorumPolicy
from dynafs.errors import DynafsError, NotFound
from dynafs.local.ports import Store
from dynafs.objects.auditing.own_deletes import EXPIRE_UPLOAD, Expired, OwnDeletes
from dynafs.objects.catalog.links import Links
from dynafs.objects.contents.files import ReplicatedFiles
from dynafs.objects.contents.outcomes import KEPT_S
from dynafs.objects.multipart.upload_records import LIFETIME_S, unfinished_upload
from dynafs.objects.multipart.upload_sessions import began_ms_of
from dynafs.objects.past.deleted_buckets import DeletedBuckets

INTERVAL_S = 3600.0
#: Most pages that are read while old records wait for their batch to fill.
WAITING_PAGES_MAX = 64
#: {bucket: seconds after which a record that was not written again is deleted}
LIFETIMES_S = {UPLOADS_BUCKET: LIFETIME_S, OUTCOMES_BUCKET: KEPT_S}
#: For the audit log.
UPLOAD_RULE = f"uploads-last-{LIFETIME_S // 86_400}-days"


class LeftoverKeeper:
    """Deletes the old records in the buckets of `LIFETIMES_S` of which this node is the first live owner."""

    def __init__(
        self,
        cluster: Cluster,
        store: Store,
        files: ReplicatedFiles,
        committer: Committer,
        jobs: JobRegistry,
        throttle: ClusterThrottle,
        policy: QuorumPolicy,
        clocks: PeerClocks,
        audit: OwnDeletes,
        pauses: Pauses,
        deleted: DeletedBuckets,
        links: Links,
    ) -> None:
        """Register the job. `policy` gives the quorums of the internal records."""
        self._files = files
        self._committer = committer
        self._policy = policy
        self._clocks = clocks
        self._audit = audit
        self._pauses = pauses
        self._deleted = deleted
        self._links = links
        self.job = jobs.add("expiry", self._expire, INTERVAL_S, within_s=INTERVAL_S, frees_space=True)
        self._own = OwnFiles(cluster, store, self.job)
        self._pace = Pace(self.job, throttle, cluster.me, pauses)
        pauses.guard(self.job)
        self.problems = self._pace.backlog.problems

    async def _expire(self, job: Job) -> None:
        """Go through the internal buckets, from where the last run was interrupted."""
        if self._pauses.defers(job):
            return
        # Ask the peers when clocks were behind, or records from those times would seem older than they are.
        await self._clocks.learn_early_dates()
        start = Bookmark.of(job)
        try:
            for bucket in sorted(LIFETIMES_S):
                if (after := start.after(bucket)) is not None:
                    await self._expire_in(bucket, after)
            for bucket in TRASH_STATE_BUCKETS:
                await self._forget_in(bucket)
            await self._expire_links()
        finally:
            self._pace.backlog.end_run()

    async def _expire_links(self) -> None:
        """Remove the expired links. A node that is responsible for no link asks no other."""
        if any([page.files async for page in self._own.pages(KEYS_BUCKET, LINK_PREFIX, "")]):
            try:
                await self._links.remove_expired()
            except DynafsError as error:
                self.job.note(error)

    async def _forget_in(self, bucket: str) -> None:
        """Remove the records of deleted buckets that are no longer needed."""
        counted_ms = self._clocks.last_run.counted_ms
        async for page in self._own.pages(bucket, "", ""):
            await self.job.step()
            if not page.files:
                continue
            now_ms = await self._committer.checked_wall_ms(FileName(bucket, "").key, self._policy)

            def is_older(time_ms: int, age_s: float, now_ms: int = now_ms) -> bool:
                return counted_ms(time_ms) + 1000 * age_s < now_ms

            for name, _ in page.files:
                try:
                    self.job.status.items += await self._deleted.forget(name, is_older)
                except DynafsError as error:
                    self.job.note(error)

    async def _expire_in(self, bucket: str, after: str) -> None:
        """Delete the records of a bucket, after a path, that are old by a time that other nodes have checked."""
        now_ms = await self._committer.checked_wall_ms(FileName(bucket, "").key, self._policy)
        oldest_ms = now_ms - LIFETIMES_S[bucket] * 1000

        def is_old(key: bytes, version: Version) -> bool:
            return self._written_ms(FileName.from_key(key), version) < oldest_ms

        await self._own.begin(bucket)
        keys: list[bytes] = []
        pages_waited = 0
        async for page in self._own.pages(bucket, "", after):
            old = [name.key for name, version in page.files if is_old(name.key, version)]
            await self._pace.end_page(len(old))
            keys = keys + old
            pages_waited += 1
            is_batch_full = len(keys) + PAGE_FILES > WIDTH_MAX
            if not keys or is_batch_full or pages_waited >= WAITING_PAGES_MAX:
                await self._delete_all(keys, is_old)
                await Bookmark(bucket, path=page.after).save(self.job)
                keys = []
                pages_waited = 0
        await self._delete_all(keys, is_old)

    def _written_ms(self, name: FileName, version: Version) -> int:
        """Return the time from which a record's lifetime counts. No part goes before its upload has expired."""
        # `counted_ms` moves a date forward if it comes from a clock that was behind. The start of an upload may thus
        # count as later than the write of one of its parts.
        counted_ms = self._clocks.last_run.counted_ms
        written_ms = version.stamp.wall_ms
        began_ms = began_ms_of(name.path.rpartition("\0")[2]) if name.bucket == UPLOADS_BUCKET else written_ms
        return max(counted_ms(written_ms), counted_ms(min(began_ms, written_ms)))

    async def _delete_all(self, keys: list[bytes], is_old: Chooses) -> None:
        """Judge records again at a quorum, since this node may have missed a later write, and delete them."""
        if not keys:
            return
        # The versions that the quorum has shown are remembered for the audit log.
        judged: dict[bytes, Version] = {}

        def chooses(key: bytes, version: Version) -> bool:
            judged[key] = version
            return is_old(key, version)

        async with self._pace.deleting():
            delete_one = partial(self._delete, chooses)
            outcomes = await self._committer.bulk.delete_records(keys, self._policy, delete_one, chooses)
            for key, outcome in zip(keys, outcomes, strict=True):
                self._note(FileName.from_key(key), judged.get(key), outcome)

    def _note(self, name: FileName, version: Version | None, outcome: Receipt | DynafsError) -> None:
        """Count the outcome of a delete, and audit it if the record was an unfinished upload."""
        error = outcome if isinstance(outcome, DynafsError) else None
        if error is None:
            self.job.status.items += 1
        else:
            self._pace.note(error)
        if version is not None and (upload := unfinished_upload(name, version)) is not None:
            self._audit.add(Expired(EXPIRE_UPLOAD, upload.name, name.path), UPLOAD_RULE, error)

    async def _delete(self, is_old: Chooses, key: bytes) -> Receipt:
        """Delete one record if a quorum read finds its newest version old. Raises NotFound otherwise."""
        name = FileName.from_key(key)
        if not is_old(key, await self._files.newest(name, self._policy)):
            raise NotFound("file", str(name))
        return await self._files.delete(name, self._policy)
