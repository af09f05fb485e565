"""Deletes records of the cluster's own that clients left behind, such as uploads that were never completed."""

from dynafs.contents.files import FileReader
from dynafs.contents.outcomes import KEPT_S
from dynafs.coordinator.commit import Committer
from dynafs.errors import DynafsError, NotFound
from dynafs.expiry.own_files import OwnFiles
from dynafs.files import FileName, Version
from dynafs.files.name import OUTCOMES_BUCKET, UPLOADS_BUCKET
from dynafs.jobs.job import Job, JobRegistry
from dynafs.membership.cluster import Cluster
from dynafs.membership.peer_clocks import PeerClocks
from dynafs.multipart.upload_sessions import LIFETIME_S, began_ms_of
from dynafs.ports import Store
from dynafs.quorum import QuorumPolicy

INTERVAL_S = 3600.0
#: {bucket: seconds after which a record that was not written again is deleted}
LIFETIMES_S = {UPLOADS_BUCKET: LIFETIME_S, OUTCOMES_BUCKET: KEPT_S}


class LeftoverKeeper:
    """Deletes the old records of `LIFETIMES_S` that this node owns first."""

    def __init__(
        self,
        cluster: Cluster,
        store: Store,
        files: FileReader,
        committer: Committer,
        jobs: JobRegistry,
        policy: QuorumPolicy,
        clocks: PeerClocks,
    ) -> None:
        """policy: quorum of these records."""
        self._files, self._committer, self._policy, self._clocks = files, committer, policy, clocks
        self.job = jobs.add("expiry", self._expire, INTERVAL_S, within_s=INTERVAL_S)
        self._own = OwnFiles(cluster, store, self.job)

    async def _expire(self, job: Job) -> None:
        await self._clocks.learn_early_dates()
        for bucket, lifetime_s in LIFETIMES_S.items():
            now_ms = await self._committer.checked_wall_ms(FileName(bucket, "").key, self._policy)
            await self._expire_in(bucket, now_ms - lifetime_s * 1000, job)

    async def _expire_in(self, bucket: str, oldest_ms: int, job: Job) -> None:
        """Delete each record of a bucket that was written before a time."""
        await self._own.begin(bucket)
        async for path, version in self._own.under(bucket):
            if self._written_ms(FileName(bucket, path), version) < oldest_ms:
                await job.step()
                await self._delete(FileName(bucket, path), oldest_ms)

    def _written_ms(self, name: FileName, version: Version) -> int:
        """Return the time from which a record's lifetime counts. No part goes before its upload has expired."""
        counted_ms, written_ms = self._clocks.last_run.counted_ms, version.stamp.wall_ms
        began_ms = began_ms_of(name.path.rpartition("\0")[2]) if name.bucket == UPLOADS_BUCKET else written_ms
        return max(counted_ms(written_ms), counted_ms(min(began_ms, written_ms)))

    async def _delete(self, name: FileName, oldest_ms: int) -> None:
        try:
            # This node may have missed a later write.
            if self._written_ms(name, await self._files.newest(name, self._policy)) < oldest_ms:
                await self._files.delete(name, self._policy)
                self.job.status.items += 1
        except NotFound:
            return
        except DynafsError as error:
            self.job.note(error)
