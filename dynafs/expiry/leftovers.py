"""Deletes records of the cluster's own that clients left behind, such as uploads that were never completed."""

from dynafs.contents.files import FileReader
from dynafs.contents.outcomes import KEPT_S
from dynafs.coordinator.commit import Committer
from dynafs.errors import DynafsError, NotFound
from dynafs.expiry.own_files import OwnFiles
from dynafs.files import FileName
from dynafs.files.name import OUTCOMES_BUCKET, UPLOADS_BUCKET
from dynafs.jobs.job import Job, JobRegistry
from dynafs.membership.cluster import Cluster
from dynafs.multipart.upload_sessions import LIFETIME_S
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
    ) -> None:
        """policy: quorum of these records."""
        self._files, self._committer, self._policy = files, committer, policy
        self.job = jobs.add("expiry", self._expire, INTERVAL_S, within_s=INTERVAL_S)
        self._own = OwnFiles(cluster, store, self.job)

    async def _expire(self, job: Job) -> None:
        for bucket, lifetime_s in LIFETIMES_S.items():
            now_ms = await self._committer.checked_wall_ms(FileName(bucket, "").key, self._policy)
            await self._expire_in(bucket, now_ms - lifetime_s * 1000, job)

    async def _expire_in(self, bucket: str, oldest_ms: int, job: Job) -> None:
        """Delete each record of a bucket that was written before a time."""
        await self._own.begin(bucket)
        async for path, version in self._own.under(bucket):
            if version.stamp.wall_ms < oldest_ms:
                await job.step()
                await self._delete(FileName(bucket, path), oldest_ms)

    async def _delete(self, name: FileName, oldest_ms: int) -> None:
        try:
            # This node may have missed a later write.
            if (await self._files.newest(name, self._policy)).stamp.wall_ms < oldest_ms:
                await self._files.delete(name, self._policy)
                self.job.status.items += 1
        except NotFound:
            return
        except DynafsError as error:
            self.job.note(error)
