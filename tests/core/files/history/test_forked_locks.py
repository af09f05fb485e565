"""The lock of a version that both sides of a fork have written."""

import pytest
from msgspec.structs import replace

from dynafs.core.files.history.fields import History
from dynafs.core.files.history.forked_locks import with_lock_of
from dynafs.core.files.history.locks import NO_LOCK, Lock, Retention, RetentionMode
from dynafs.core.files.version import UNSTAMPED, Version, VersionKind

pytestmark = pytest.mark.everyday

NOW_MS = 1000
ENDED, SHORT, LONG = (Lock(Retention(RetentionMode.COMPLIANCE, until_ms)) for until_ms in (500, 2000, 3000))
GOVERNED = Lock(Retention(RetentionMode.GOVERNANCE, 4000))
HELD, LIFTED = Lock(legal_hold=True), Lock(legal_hold=False)


def version(revision, lock, number=1):
    return Version(UNSTAMPED, VersionKind.FILE, bytes(16), history=History(revision, number, lock=lock))


@pytest.mark.parametrize(
    ("older", "newer", "kept"),
    [
        (NO_LOCK, GOVERNED, GOVERNED),
        (GOVERNED, NO_LOCK, NO_LOCK),
        (LONG, SHORT, LONG),
        (SHORT, LONG, LONG),
        (LONG, GOVERNED, LONG),
        (ENDED, GOVERNED, GOVERNED),
        (HELD, LONG, Lock(LONG.retention, legal_hold=True)),
        (HELD, LIFTED, LIFTED),
        (LIFTED, HELD, HELD),
        (LONG, NO_LOCK, LONG),
        (LONG, HELD, Lock(LONG.retention, legal_hold=True)),
    ],
)
def test_later_change_counts_unless_no_request_could_have_made_it(older, newer, kept):
    both = version(1, older), version(2, newer)
    for winner, loser in (both, both[::-1]):
        merged = with_lock_of(winner, loser, NOW_MS) or winner
        assert merged.lock == kept
        assert all(with_lock_of(merged, one, NOW_MS) is None for one in both)


def test_lock_stays_with_its_version():
    assert with_lock_of(version(2, NO_LOCK, number=2), version(1, LONG), NOW_MS) is None


def test_winner_gets_the_higher_revision_with_the_lock():
    assert with_lock_of(version(5, NO_LOCK), version(3, LONG), NOW_MS) == version(5, LONG)
    assert with_lock_of(version(3, NO_LOCK), version(5, LONG), NOW_MS) == version(5, LONG)


def test_winner_counts_as_the_later_change_at_equal_revisions():
    assert with_lock_of(version(3, HELD), version(3, LIFTED), NOW_MS) is None


def test_only_files_with_history_give_or_take_a_lock():
    winner = version(1, NO_LOCK, number=0)
    loser = version(2, LONG, number=0)
    assert with_lock_of(winner, loser, NOW_MS) == loser
    for fields in ({"history": None}, {"kind": VersionKind.TOMBSTONE}):
        assert with_lock_of(replace(winner, **fields), loser, NOW_MS) is None
        assert with_lock_of(winner, replace(loser, **fields), NOW_MS) is None
