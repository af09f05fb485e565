"""Which noncurrent versions and delete markers a lifecycle rule may remove.

A version's time starts when its successor was created, and a rule may keep a number of newer versions, so versions are
judged in the order of a quorum listing. The listing may be outdated by the time of the removal. The owner of the file
therefore checks the locks, and that the version has been neither current nor tagged since.

The nodes share this listing without coordination. The hash of a name makes about one file in `SLICE_RECORDS` a
boundary. Its first owner finds it in its own index, and lists from there up to the next boundary. The first owner of
the bucket's record takes the files before the first one. If a boundary comes or goes meanwhile, a range is judged
twice, or in the next run.
"""

from collections.abc import AsyncIterator, Callable
from typing import NamedTuple

from dynafs.background.expiry.own_files import OwnFiles, OwnPage
from dynafs.core.files import FileName, Version
from dynafs.core.files.history.changes import Purge, RequiredState
from dynafs.core.files.history.ids import NUMBER_MAX, internal_id
from dynafs.core.files.lifecycle import Due, Lifecycle
from dynafs.core.quorum import QuorumPolicy
from dynafs.core.ring import file_hash
from dynafs.objects.catalog.versions import START, Position, VersionLister

PAGE_VERSIONS = 512
#: Mean number of files in a range. Several pages, because the last page of a range reads beyond its end.
SLICE_RECORDS = 1024
#: A listing that continues after this id starts with the current version of its path.
BEFORE_ALL_IDS = internal_id(NUMBER_MAX, b"")


class Candidate(NamedTuple):
    """A noncurrent version, or a delete marker that is all that is left of its file.

    replaced_ms: when its successor was created; None for such a marker.
    newer: the number of newer noncurrent versions of the file.
    """

    name: FileName
    version: Version
    replaced_ms: int | None = None
    newer: int = 0

    def due(self, rules: Lifecycle, counted_ms: Callable[[int], int]) -> Due | None:
        """Return when the rules remove it: not before its retention ends, and never (None) under a legal hold.

        counted_ms: returns the time from which an age counts, which corrects a date from a clock that was behind.
        """
        if self.replaced_ms is None:
            return rules.marker_due(self.name.path, counted_ms(self.version.modified_ms))
        due = rules.version_due(self.name.path, counted_ms(self.replaced_ms), self.newer, self.version)
        lock = self.version.lock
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
            return Purge(version.internal_id, required_state=RequiredState.LONE_MARKER)
        return Purge(version.internal_id, required_state=RequiredState.NONCURRENT, revision=version.history.revision)


def _is_boundary(name: FileName) -> bool:
    # This uses the end of the hash, because its start selects the owners.
    return int.from_bytes(file_hash(name.key)[-4:], "big") % SLICE_RECORDS == 0


def first_range(own: OwnFiles, bucket: str) -> list[Position]:
    """Return the start of the range before the first boundary, if it falls to this node."""
    return [START] if own.is_own(FileName.of_bucket(bucket)) else []


def ranges_in(page: OwnPage) -> list[Position]:
    """Return the starts of the ranges that begin with these files."""
    return [Position(name.path, BEFORE_ALL_IDS) for name, _ in page.files if _is_boundary(name)]


async def candidates(
    lister: VersionLister, bucket: str, prefix: str, start: Position, policy: QuorumPolicy, *, to_the_end: bool = False
) -> AsyncIterator[list[Candidate]]:
    """Yield the candidates of the range that begins at `start`, a page at a time. Raises ReadQuorumLost.

    to_the_end: whether to continue through all later ranges.
    """
    after: Position | None = start
    # A file's versions are listed newest first, so these two carry over from each version to the next older one.
    replaced_ms = 0
    newer = 0
    while after is not None:
        page = await lister.page(bucket, prefix, "", after, PAGE_VERSIONS, policy)
        page_candidates = []
        after = page.after
        for listed in page.versions:
            name = FileName(bucket, listed.path)
            history = listed.version.history
            begins_another_file = listed.is_latest and listed.path != start.path
            if not to_the_end and begins_another_file and _is_boundary(name):
                after = None
                break
            if not listed.is_latest:
                page_candidates.append(Candidate(name, listed.version, replaced_ms, newer))
            elif history is not None and history.is_marker and not history.older:
                page_candidates.append(Candidate(name, listed.version))
            replaced_ms = listed.version.modified_ms
            newer = 0 if listed.is_latest else newer + 1
        yield page_candidates
