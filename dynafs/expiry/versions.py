"""Which noncurrent versions and delete markers a lifecycle rule may remove.

A version's time starts when its successor was created, and a rule may keep a number of newer versions, so versions are
judged in the order of a quorum listing. The listing may be outdated by the time of the removal. The owner of the file
therefore checks the locks, and that the version has not been current since.
"""

from collections.abc import AsyncIterator
from typing import NamedTuple

from dynafs.catalog.versions import START, Position, VersionLister
from dynafs.files import FileName, Version
from dynafs.files.history.changes import Guard, Purge
from dynafs.files.lifecycle import Due, Lifecycle
from dynafs.jobs.job import Job
from dynafs.quorum import QuorumPolicy

PAGE_VERSIONS = 256


class Candidate(NamedTuple):
    """A noncurrent version, or a delete marker that is all that is left of its file.

    replaced_ms: when its successor was created, None for such a marker. newer: noncurrent versions above it.
    """

    name: FileName
    version: Version
    replaced_ms: int | None = None
    newer: int = 0

    def due(self, rules: Lifecycle) -> Due | None:
        """Return when it is removed: not before its retention ends, and never under a legal hold."""
        if self.replaced_ms is None:
            return rules.marker_due(self.name.path, self.version.modified_ms)
        due, lock = rules.version_due(self.name.path, self.replaced_ms, self.newer), self.version.lock
        if due is None or lock.legal_hold:
            return None
        return due if lock.retention is None else max(due, Due(lock.retention.until_ms, due.rule_id))

    @property
    def purge(self) -> Purge:
        """The change that removes it, unless it has changed since it was listed."""
        version = self.version
        assert version.history is not None
        # The internal id, because "null" may name a newer version by then.
        if self.replaced_ms is None:
            return Purge(version.internal_id, guard=Guard.LONE_MARKER)
        return Purge(version.internal_id, guard=Guard.NONCURRENT, revision=version.history.revision)


async def candidates(
    lister: VersionLister, bucket: str, prefix: str, policy: QuorumPolicy, job: Job
) -> AsyncIterator[Candidate]:
    """Yield the candidates under a prefix. Raises ReadQuorumLost."""
    after: Position | None = START
    replaced_ms = newer = 0
    while after is not None:
        await job.step()
        page = await lister.page(bucket, prefix, "", after, PAGE_VERSIONS, policy)
        for one in page.versions:
            name, history = FileName(bucket, one.path), one.version.history
            if not one.is_latest:
                yield Candidate(name, one.version, replaced_ms, newer)
            elif history is not None and history.is_marker and not history.older:
                yield Candidate(name, one.version)
            replaced_ms, newer = one.version.modified_ms, 0 if one.is_latest else newer + 1
        after = page.after
