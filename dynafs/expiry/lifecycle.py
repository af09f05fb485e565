"""Lifecycle: deletes what the rules of buckets name (`files.lifecycle`), and nothing else.

Problem: a file may be replaced at the moment at which it is due, clocks are apart, and the node that judges a file may
lack its newest version.

Rule: each node goes through its own records a page at a time, and judges the files of which it is the first owner that
is up. It deletes exactly the version that it has judged, so a newer one stays, whichever node has it. A file stays
`GRACE_MS` longer than its rule says, so that clocks may be apart by minutes. A node whose clock is far ahead deletes
nothing, because other nodes check it first. In a versioned bucket this adds a delete marker; the nodes divide its
noncurrent versions among them by ranges of names (`versions`).

Tags of a versioned file change in place, so the delete also requires the tags that made the file due.

Alternatives: listing a bucket at a quorum finds the same files, but each node would ask all others for all rows.

Tested in the simulator: clients replace files while all nodes apply a rule to them.
"""

from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Mapping
from functools import partial

from dynafs.catalog.bucket_settings import BucketSettings, stored_setting
from dynafs.catalog.buckets import Buckets
from dynafs.catalog.listing import ListingReader
from dynafs.catalog.upgrade_gate import UpgradeGate
from dynafs.catalog.version_clauses import check_rules_readable
from dynafs.catalog.versions import VersionLister
from dynafs.contents.files import FileReader
from dynafs.coordinator.commit import Committer
from dynafs.errors import DynafsError, NotFound, PreconditionFailed, VersionLocked
from dynafs.events.announcer import Announcer, Cause, Commit
from dynafs.events.event import Actor
from dynafs.expiry.own_files import OwnFiles
from dynafs.expiry.versions import Candidate, candidates, own_ranges
from dynafs.files import FileName, Version
from dynafs.files.lifecycle import SETTING, Due, Lifecycle
from dynafs.files.name import UPLOADS_BUCKET
from dynafs.files.notifications import DELETE
from dynafs.files.write_condition import WriteCondition
from dynafs.jobs.job import Job, JobRegistry
from dynafs.membership.cluster import Cluster
from dynafs.membership.peer_clocks import PeerClocks
from dynafs.multipart.open_uploads import OpenUpload
from dynafs.multipart.upload_sessions import UploadSessions
from dynafs.observe import metrics
from dynafs.observe.events import get_logger
from dynafs.ports import Store
from dynafs.quorum import QuorumPolicy
from dynafs.wire import features

log = get_logger()

INTERVAL_S = 3600.0
#: Time in which a run should end. Rules count in days.
WITHIN_S = 6 * 3600.0
GRACE_MS = 3_600_000
PAGE_BUCKETS = 256
#: Pause after each deletion of a node.
PAUSE_S = 0.005
#: The owners of this record check the clock.
_CLOCK_KEY = FileName("", "clock").key
_CAUSE = Cause(DELETE, Actor("dynafs:lifecycle"))


class LifecycleKeeper:
    """Applies the rules of all buckets to the files that this node owns first."""

    def __init__(
        self,
        cluster: Cluster,
        store: Store,
        lister: ListingReader,
        buckets: Buckets,
        settings: BucketSettings,
        files: FileReader,
        uploads: UploadSessions,
        committer: Committer,
        jobs: JobRegistry,
        policy: QuorumPolicy,
        versions: VersionLister,
        upgrade: UpgradeGate,
        events: Announcer,
        clocks: PeerClocks,
    ) -> None:
        """policy: quorum of the records of buckets."""
        self._cluster, self._lister, self._policy, self._upgrade = cluster, lister, policy, upgrade
        self._buckets, self._settings, self._versions = buckets, settings, versions
        self._files, self._uploads, self._committer, self._events = files, uploads, committer, events
        self._clocks, self._counted_ms = clocks, clocks.last_run.counted_ms
        self.job = jobs.add("lifecycle", self._apply, INTERVAL_S, within_s=WITHIN_S, frees_space=True)
        self._own = OwnFiles(cluster, store, self.job)

    async def find(self, bucket: str) -> Lifecycle:
        """Return the rules of a bucket for what is only shown: a few seconds old, older while they cannot be read."""
        return Lifecycle.of(await self._settings.shown(bucket))

    async def set(
        self, bucket: str, rules: Lifecycle, condition: WriteCondition | None = None, *, keeps_filtered: bool = False
    ) -> None:
        """Replace the rules of a bucket. Raises RequestInvalid for rules that contradict each other, NotSupported for
        those that would delete files of an available bucket, NotSafe, and what `BucketSettings.change` raises.

        keeps_filtered: see `Lifecycle.keeping_filtered`.
        """
        rules.check_for(await self._buckets.find(bucket))
        check_rules_readable(self._cluster, rules)
        stored = stored_setting(SETTING, rules.stored)
        if rules.has_tag_or_size:
            await self._upgrade.require(features.LIFECYCLE_FILTERS)

        def value(settings: Mapping[str, str]) -> str:
            return rules.keeping_filtered(Lifecycle.of(settings)).stored

        await self._settings.change(bucket, SETTING, value if keeps_filtered else stored, condition)

    async def _apply(self, job: Job) -> None:
        after: bytes | None = b""
        while after is not None:
            page = await self._lister.page("", "", "", after, PAGE_BUCKETS, self._policy)
            ruled = {bucket: rules for bucket, version in page.files if (rules := Lifecycle.of(version.metadata)).rules}
            if ruled:
                await self._clocks.learn_early_dates()
            for bucket, rules in ruled.items():
                await self._apply_to(bucket, rules, job)
            after = page.after

    async def _apply_to(self, bucket: str, rules: Lifecycle, job: Job) -> None:
        """Apply the rules of one bucket. A failure is noted, and tried again in the next run."""
        deleted = Counter[str]()
        try:
            await self._own.begin(bucket)
            for prefix in rules.file_prefixes():
                async for path, version in self._own.under(bucket, prefix):
                    if await self._has_passed(rules.file_due(path, self._counted_ms(version.modified_ms), version)):
                        await self._try(self._delete(FileName(bucket, path), version), "files", job, deleted)
            for prefix in rules.upload_prefixes():
                async for name, _ in self._own.under(UPLOADS_BUCKET, f"{bucket}\0{prefix}"):
                    one = OpenUpload(*name.split("\0")[1:])
                    if await self._has_passed(rules.upload_due(one.path, self._counted_ms(one.began_unix_ms))):
                        await self._try(self._abort(bucket, one), "uploads", job, deleted)
            async for candidate in self._candidates(bucket, rules, job):
                if await self._has_passed(candidate.due(rules, self._counted_ms)):
                    await self._try(self._purge(candidate), "versions", job, deleted)
        except DynafsError as error:
            job.note(error)
        if deleted:
            counts = {what: deleted[what] for what in ("files", "uploads", "versions")}
            log.info("lifecycle.applied", bucket=bucket, **counts)

    async def _candidates(self, bucket: str, rules: Lifecycle, job: Job) -> AsyncIterator[Candidate]:
        if rules.history_prefixes() and (await self._buckets.versioning(bucket)).is_versioned:
            policy = self._buckets.quorum(await self._buckets.find(bucket))
            for prefix in rules.history_prefixes():
                async for start in own_ranges(self._own, bucket, prefix):
                    async for candidate in candidates(self._versions, bucket, prefix, start, policy, job):
                        yield candidate

    async def _has_passed(self, due: Due | None) -> bool:
        """Return whether something is due for long enough. Raises ReadQuorumLost if this node's clock is far ahead."""
        if due is None:
            return False
        return due.unix_ms + GRACE_MS <= await self._committer.checked_wall_ms(_CLOCK_KEY, self._policy)

    async def _try(self, deletion: Awaitable[None], what: str, job: Job, deleted: Counter[str]) -> None:
        """Wait for a deletion, and count it if it took place."""
        try:
            await deletion
        except (NotFound, PreconditionFailed, VersionLocked):
            return  # another client has deleted, replaced or locked it
        except DynafsError as error:
            job.note(error)
            return
        finally:
            await job.step(PAUSE_S)
        deleted[what] += 1
        job.status.items += 1
        metrics.lifecycle_deletions.labels(what).inc()

    async def _rules_now(self, bucket: str) -> Lifecycle:
        """Return the current rules. The bucket may have others since the run began, or be another one of its name."""
        return Lifecycle.of(await self._settings.read(bucket))

    async def _delete(self, name: FileName, version: Version) -> None:
        """Delete a file if this is its version, and still due. Raises NotFound, PreconditionFailed, QuorumError."""
        rules = await self._rules_now(name.bucket)
        due = rules.file_due(name.path, self._counted_ms(version.modified_ms), version)
        if due is None or not await self._has_passed(due):
            raise NotFound("file", str(name))
        policy = self._buckets.quorum(await self._buckets.find(name.bucket), is_write=True)
        condition = WriteCondition(upload_id=version.upload_id, tags=rules.rule(due.rule_id).tags)
        await self._remove(name, policy, partial(self._files.delete_if, name, policy, condition))

    async def _purge(self, candidate: Candidate) -> None:
        """Remove a version if it is still due. Raises NotFound, PreconditionFailed, VersionLocked, QuorumError."""
        name = candidate.name
        if not await self._has_passed(candidate.due(await self._rules_now(name.bucket), self._counted_ms)):
            raise NotFound("version", str(name))
        policy = self._buckets.quorum(await self._buckets.find(name.bucket), is_write=True)
        purge = candidate.purge
        await self._remove(name, policy, partial(self._committer.change, name.key, purge, policy), purge.version_id)

    async def _remove(self, name: FileName, policy: QuorumPolicy, commit: Commit, version_id: str = "") -> None:
        await (await self._events.prepare(name, _CAUSE, policy)).of_removal(commit, version_id)

    async def _abort(self, bucket: str, one: OpenUpload) -> None:
        """Delete an upload if it is not complete, and still due. Raises NotFound, QuorumError."""
        due = (await self._rules_now(bucket)).upload_due(one.path, self._counted_ms(one.began_unix_ms))
        if not await self._has_passed(due) or (await self._uploads.find(one.upload_id)).result:
            raise NotFound("upload", one.upload_id)
        await self._uploads.abort(one.upload_id)
