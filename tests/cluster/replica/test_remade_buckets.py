"""Two records of one bucket that know nothing of each other."""

import pytest

from dynafs.cluster.replica.remade_buckets import merge_records
from dynafs.core.causality.stamp import Stamp, hybrid_time
from dynafs.core.files import FileName, Record, Version, VersionKind
from dynafs.core.files.bucket_fields import CREATED, GUESSED, KNOWN_SINCE, MAY_DENY, created_ms
from dynafs.core.files.versioning import VERSIONING, Versioning, VersioningMode, versioning_of

pytestmark = pytest.mark.everyday

KEY = FileName.of_bucket("demo").key
FRESH, CHANGED, MARKED = {}, {CREATED: "1000"}, {GUESSED: "true"}
DENYING, DELETED = CHANGED | {MAY_DENY: "1"}, None
LOCKED = {VERSIONING: Versioning(VersioningMode.ENABLED, object_lock=True).setting}
STRONG, AVAILABLE = b'{"r":2,"w":2}', b'{"r":1,"w":1,"consistency":"available"}'


def record(actor, wall_ms, metadata, policy=None):
    stamp = Stamp(hybrid_time(wall_ms), actor)
    if metadata is DELETED:
        return Record.of({}, [Version(stamp, VersionKind.TOMBSTONE)])
    return Record.of({}, [Version(stamp, VersionKind.FILE, metadata=metadata, inline=policy or actor.encode())])


@pytest.mark.parametrize(
    ("first", "last", "stays"),
    [
        (FRESH, MARKED, b"first"),
        (DENYING, FRESH, b"first"),
        (DENYING | MARKED, MARKED, b"first"),
        (FRESH, DELETED, b"first"),
        (LOCKED, FRESH, b"first"),
        ({"maker": "a"}, FRESH, b"first"),
        (FRESH, {KNOWN_SINCE: "1500"}, b"first"),
        ({"maker": "a"}, {KNOWN_SINCE: "500"}, b"last"),
        (FRESH, {KNOWN_SINCE: "9000"}, b"last"),
        (FRESH, FRESH, b"last"),
        (MARKED, MARKED, b"last"),
        (CHANGED, {MAY_DENY: "1"}, b"last"),
        (CHANGED, {MAY_DENY: "1", KNOWN_SINCE: "1500"}, b"last"),
        (DELETED, MARKED, b"last"),
    ],
)
def test_first_bucket_stays_unless_it_may_have_failed_or_been_deleted(first, last, stays):
    earlier, later = record("first", 1000, first), record("last", 2000, last)
    merged = merge_records(KEY, earlier, later)
    assert merged == merge_records(KEY, later, earlier)
    assert (merged.newest.inline, created_ms(merged.newest)) == (stays, 1000 if stays == b"first" else 2000)
    # Nodes without the rule come to the same result.
    assert merged.merge(earlier).resolved() == merged.merge(later).resolved() == merged


@pytest.mark.parametrize("policy", [STRONG, AVAILABLE])
@pytest.mark.parametrize(("wall_ms", "metadata"), [(1000, CHANGED), (3000, {"maker": "a"}), (3000, {MAY_DENY: "1"})])
def test_bucket_that_stays_gets_the_lock_of_the_other(wall_ms, metadata, policy):
    merged = merge_records(
        KEY, record("locked", 2000, LOCKED, STRONG), record("other", wall_ms, metadata, policy)
    ).newest
    assert versioning_of(merged.metadata).object_lock
    assert merged.metadata.items() >= metadata.items()
    assert merged.inline == STRONG


def test_files_follow_the_last_write():
    merged = merge_records(FileName("demo", "f").key, record("first", 1000, CHANGED), record("last", 2000, MARKED))
    assert merged.newest.inline == b"last"
