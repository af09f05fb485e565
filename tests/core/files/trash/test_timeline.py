"""The past of one file, from its record and its trash entries."""

from itertools import pairwise

import pytest
from msgspec.structs import replace

from dynafs.core.causality import Stamp
from dynafs.core.causality.stamp import hybrid_time
from dynafs.core.files import Record
from dynafs.core.files.envelope import CUSTOMER_KEY_ID, Envelope
from dynafs.core.files.history.fields import History
from dynafs.core.files.history.noncurrent import as_noncurrent
from dynafs.core.files.history.rule import without_note
from dynafs.core.files.trash.ledger import Cuts
from dynafs.core.files.trash.provenance import Provenance
from dynafs.core.files.trash.timeline import Change, Kept, NoVersion, Timeline, described_as
from dynafs.core.files.version import CONTENT_FIELDS, EMPTY, MODIFIED_FIELD
from tests.support.trash_versions import DECIDED, by, delete, purging, put, row, versioned

pytestmark = pytest.mark.everyday

ABSENT, NEW, GAP, SIBLINGS = NoVersion
NOW = hybrid_time(10_000)
CHAIN = put(100), put(200, 100, key="other"), delete(300, 200), put(400, 300)
ROWS = [row(*pair) for pair in pairwise(CHAIN)]
NO_CUTS = Cuts()


def timeline(head, *rows, context=None, cuts=NO_CUTS, **options):
    return Timeline("a", Record.of(context or {}, [head]) if head else EMPTY, rows, cuts, **options)


def shown(state):
    """Return the time in the contents of a version, and any other state as it is."""
    return int(state.version.inline) if isinstance(state, Kept) else state


def states(past, *times):
    return [shown(past.at(hybrid_time(ms), NOW)) for ms in times]


def ended(past):
    return [shown(one) for one in past.ended_versions()]


@pytest.mark.parametrize("rows", [ROWS, ROWS[::-1], ROWS + ROWS])
def test_each_write_holds_from_its_time_until_the_next(rows):
    past = timeline(CHAIN[-1], *rows)
    assert states(past, 99, 100, 199, 200, 299, 300, 399, 400) == [NEW, 100, 100, 200, 200, ABSENT, ABSENT, 400]
    assert [shown(past.before(one.stamp)) for one in CHAIN] == [NEW, 100, 200, ABSENT]
    assert [past.at(hybrid_time(ms), NOW).entry_id for ms in (100, 200, 400)] == [ROWS[0][0], ROWS[1][0], ""]
    assert ended(past) == [200, 100]


@pytest.mark.parametrize(
    ("kept", "expected"),
    [
        ([1, 2], [GAP, GAP, 200, ABSENT, 400]),
        ([0, 2], [NEW, 100, GAP, ABSENT, 400]),
        ([0, 1], [NEW, 100, 200, ABSENT, 400]),
        ([0], [NEW, 100, GAP, GAP, 400]),
        ([], [GAP, GAP, GAP, GAP, 400]),
    ],
)
def test_a_missing_entry_leaves_a_gap(kept, expected):
    assert states(timeline(CHAIN[-1], *(ROWS[one] for one in kept)), 50, 150, 250, 350, 450) == expected


def test_a_delete_holds_only_until_an_unknown_write():
    assert states(timeline(put(400, 300), row(put(100), delete(200, 100))), 150, 250) == [100, GAP]


def test_the_past_outlasts_its_record():
    assert states(timeline(None, *ROWS[:2], ("", EMPTY)), 250, 350) == [200, ABSENT]
    assert states(timeline(None), 100) == states(timeline(versioned(put(100))), 100) == [None]


@pytest.mark.parametrize(
    ("first", "context", "expected"),
    [
        (put(100), {}, NEW),
        (put(100), {"n2": 1}, GAP),
        (put(100, 20), {}, GAP),
        (put(100, provenance=None), {}, GAP),
        (delete(100), {}, GAP),
        (put(100, metadata={MODIFIED_FIELD: "50"}), {}, 100),
        (put(100, metadata={MODIFIED_FIELD: "51"}), {}, GAP),
    ],
)
def test_a_file_is_new_only_if_its_first_write_knew_no_other(first, context, expected):
    past = timeline(put(200, 100), row(first, put(200, 100), context))
    assert states(past, 50) == [expected]


def test_a_write_from_a_wrong_clock_was_made_at_an_unknown_time():
    past = timeline(CHAIN[-1], *ROWS)
    found = [shown(past.at(hybrid_time(150), hybrid_time(now_ms))) for now_ms in (199, 200)]
    assert found == [GAP, 100]
    dated = put(9_000_000, provenance=by(follows=100, dated_ms=200))
    past = timeline(dated, row(CHAIN[0], dated))
    assert [*states(past, 199, 200), shown(past.before(dated.stamp))] == [100, 9_000_000, 100]


@pytest.mark.parametrize(
    ("fast_ms", "kept", "cuts", "expected"),
    [
        (900, [0, 1, 2], NO_CUTS, [100, 901, 902]),
        (900, [0, 1, 2], Cuts(expired_ms=300), [GAP, GAP, 902]),
        (900, [0], Cuts(expired_ms=299), [100, 100, 902]),  # no cut explains why a write is missing
        (150, [0], Cuts(ranks={63: 300}), [100, GAP, 902]),
    ],
)
def test_a_fast_clock_does_not_stretch_a_version_over_expired_writes(fast_ms, kept, cuts, expected):
    """The entry that the fast clock has ended expires last, after those of the later writes."""
    chain = (
        put(100),
        put(900, provenance=by(follows=100, dated_ms=fast_ms)),
        put(901, provenance=by(follows=900, dated_ms=200)),
        put(902, provenance=by(follows=901, dated_ms=300)),
    )
    rows = [row(*pair) for pair in pairwise(chain)]
    assert states(timeline(chain[-1], *(rows[one] for one in kept), cuts=cuts), 120, 250, 350) == expected


def test_a_write_that_only_a_context_shows_ends_the_one_before():
    new = put(300, 100)
    past = timeline(new, row(put(100), new), context={"n2": hybrid_time(200), "n3": hybrid_time(50)})
    assert states(past, 199, 200, 299) == [100, GAP, GAP]
    last = put(400, 300)
    rows = row(put(100), new), row(new, last, {"n2": new.stamp.time - 1}), row(new, last)
    assert timeline(last, *rows).before(new.stamp) is GAP
    rows = row(put(100), new), row(new, last, {"n2": hybrid_time(100)})
    assert states(timeline(last, *rows), 299) == [100]


@pytest.mark.parametrize("doubtful", [put(200, 100), delete(200, 100)])
@pytest.mark.parametrize(
    ("new", "ended_by", "is_available", "counts"),
    [
        (put(300, 100), "write", False, True),
        (put(300, 100), "repair", False, False),
        (put(300, 100), "repair", True, True),
        (put(300, 100), "later", False, False),
        (put(300, 100), "both", False, True),
        (put(300, 200), "later", False, True),
        (put(300, 100, lineage=DECIDED), "write", False, False),
        (put(300, 200, lineage=DECIDED), "write", False, True),
    ],
)
def test_a_write_counts_if_the_next_follows_or_has_met_it(doubtful, new, ended_by, is_available, counts):
    last = put(400, 300)
    direct, repaired = row(doubtful, new), row(doubtful, new, is_copy=True)
    rows = {"write": [direct], "repair": [repaired], "later": [row(doubtful, last)], "both": [direct, repaired]}
    expected = [(200 if doubtful.is_file else ABSENT) if counts else GAP]
    assert states(timeline(last, *rows[ended_by], row(new, last), is_available=is_available), 250) == expected
    if ended_by != "later":
        assert states(timeline(last, *rows[ended_by], is_available=is_available), 250) == expected


def test_a_decided_write_is_known_as_such_by_its_own_entry():
    failed, decided, last = put(200, 100), put(300, 100, lineage=DECIDED), put(400, 200)
    assert states(timeline(last, row(failed, last), row(decided, last)), 250) == [GAP]


def test_siblings_are_named_while_both_exist():
    one, other = put(100, keeps_both=True), put(200, actor="n2", keeps_both=True)
    merged, late = put(300, 200, keeps_both=True), put(400, 300, keeps_both=True)
    rows = row(one, late), row(one, merged), row(one, late), row(other, merged), row(merged, late)
    assert states(timeline(late, *rows, is_available=True), 150, 200, 299, 300) == [100, SIBLINGS, SIBLINGS, 300]
    both = Timeline("a", Record.of({}, [one, other]), [], Cuts(), is_available=True)
    assert states(both, 150, 250) == [100, SIBLINGS]


@pytest.mark.parametrize("first", [delete(100, keeps_both=True), put(100)])
def test_only_a_file_that_keeps_both_is_a_sibling(first):
    other, last = put(200, actor="n2"), put(300, 200)
    assert states(timeline(last, row(first, last), row(other, last)), 250) == [200]


def test_an_entry_without_contents_has_those_of_its_successor():
    first = put(100, metadata={"tag": "old"}, content_type="old")
    second = replace(first, stamp=put(200).stamp, provenance=by(follows=100), metadata={}, content_type="")
    third = replace(second, stamp=put(300).stamp, provenance=by(follows=200))
    last = delete(400, 300)
    rows = row(first, second), row(second, third), row(third, last)
    past = timeline(last, *rows)
    version, entry_id = past.at(hybrid_time(150), NOW)
    assert (version.inline, version.metadata, version.content_type) == (b"100", {"tag": "old"}, "old")
    assert [entry_id] == [one.entry_id for one in past.ended_versions()] == [rows[2][0]]
    assert states(timeline(last, *rows[:2]), 150) == [GAP]
    # A replica that has missed the new stamps has the contents, whichever entry comes first.
    for some in (rows[0], row(first, last)), (row(first, last), rows[0]):
        assert timeline(last, *some).at(hybrid_time(150), NOW).entry_id == row(first, last)[0]


def test_inherited_contents_keep_the_fields_that_describe_them():
    field = min(CONTENT_FIELDS)
    new = put(200, metadata={field: "new", "tag": "new"}, envelope=Envelope(1, CUSTOMER_KEY_ID + 1))
    for old in put(100, metadata={field: "old", "own": "old"}), put(100, metadata={"own": "old"}):
        assert described_as(new, old) == replace(new, metadata={field: "new", "own": "old"})
    assert described_as(put(200), put(100, metadata={field: "old"})) == put(200)
    assert described_as(put(200), put(100, content_type="old")) == put(200, content_type="old")


def test_the_first_entry_of_a_version_is_the_one_to_read():
    rows = row(CHAIN[0], CHAIN[2]), ROWS[0]
    head = versioned(put(100))
    removals = row(head, purging(300, head)), row(head, purging(200, head))
    for some in rows, rows[::-1], removals, removals[::-1]:
        assert [one.entry_id for one in timeline(None, *some).ended_versions()] == [some[0][0]]


@pytest.mark.parametrize(
    ("cuts", "left"),
    [(Cuts(199), [200, 100]), (Cuts(200), [200]), (Cuts(erased={"a": 300}), []), (Cuts(erased={"b": 300}), [200, 100])],
)
def test_entries_that_a_cut_covers_are_ignored(cuts, left):
    assert ended(timeline(CHAIN[-1], *ROWS, cuts=cuts)) == left


@pytest.mark.parametrize(
    ("following", "context", "erased_ms", "is_kept"),
    [
        (put(300, 100), {}, 299, True),
        (put(300, 100), {}, 300, False),
        # It has ended at an unknown time before that write.
        (put(300, 200), {}, 100, False),
        (put(300, 200), {}, 99, True),
        (put(300, 100), {"n2": hybrid_time(200)}, 100, False),
    ],
)
def test_an_erased_version_stays_so_although_a_replica_has_ended_it_later(following, context, erased_ms, is_kept):
    stale, cuts = put(400, 100), Cuts(erased={"a": erased_ms})
    rows = row(put(100), stale), row(following, stale, context)
    assert (100 in ended(timeline(stale, *rows, cuts=cuts))) == is_kept


def test_an_erasure_spares_what_was_still_current():
    cuts = Cuts(erased={"": 350})
    sibling, other, last = put(100, keeps_both=True), put(200, actor="n2", keeps_both=True), delete(400, 100)
    assert ended(timeline(last, row(sibling, last), row(other, last), cuts=cuts)) == [200, 100]
    both = Timeline("a", Record.of({}, [put(100), put(200, actor="n2")]), [], cuts, is_available=True)
    assert states(both, 150) == [100]
    rows = row(put(20, keeps_both=True), put(500, 20)), row(put(100), last), row(put(300, 100), last)
    assert ended(timeline(last, *rows, cuts=cuts)) == [300, 20]


def test_changes_name_their_authors_and_the_stretches_that_are_missing():
    known = [Change(one.stamp.time, one.provenance, not one.is_file, one.stamp) for one in CHAIN]
    past = timeline(CHAIN[-1], *ROWS)
    assert [past.changes(hybrid_time(ms)) for ms in (0, 99, 100, 400)] == [known, known, known[1:], []]
    missing = Change(hybrid_time(400), None, stamp=Stamp(hybrid_time(300), ""))
    past = timeline(CHAIN[-1], ROWS[0])
    assert past.changes(hybrid_time(299)) == [missing, known[3]]
    assert past.changes(hybrid_time(300)) == [known[3]]
    unknown = put(100, provenance=Provenance(follows=1))
    assert [one.by for one in timeline(unknown).changes(0)] == [None, unknown.provenance]
    assert [one.by for one in timeline(put(100, provenance=None)).changes(0)] == [None]


def removals():
    """Two versions and a marker are written, and purged newest first. Then there is a new version."""
    first, second, marker = (versioned(one) for one in (put(100), put(200, 100, key="other"), delete(300, 200)))
    again = replace(first, history=replace(first.history, revision=hybrid_time(500), has_own_record=True))
    noncurrent = as_noncurrent(second, range(second.number, marker.number))
    empty = purging(600, first)
    new = versioned(put(700, provenance=replace(by(), follows=without_note(empty).history.revision)))
    return [
        row(marker, purging(500, marker)),
        row(noncurrent, delete(400, key="purger", history=History(hybrid_time(400))), is_noncurrent=True),
        row(again, empty),
        row(empty, new),
    ]


def test_removed_versions_say_when_they_were_current():
    past = timeline(None, *removals())
    found = [past.removed_at(hybrid_time(ms)) for ms in (99, 100, 199, 200, 299, 300, 499, 500, 599, 600, 699, 700)]
    numbers = [one and one.version.number >> 16 for one in found]
    assert numbers == [None, 100, 100, 200, 200, 300, 300, 100, 100, 600, 600, None]
    assert ended(past) == [200, 100]
    assert timeline(None, removals()[2]).removed_at(hybrid_time(150)) is None


def test_of_removed_versions_that_overlap_the_later_one_counts():
    old, new = versioned(put(100)), versioned(put(200, provenance=None))
    rows = row(old, purging(400, old)), row(new, purging(300, new))
    for some in rows, rows[::-1]:
        assert [shown(timeline(None, *some).removed_at(hybrid_time(ms))) for ms in (150, 250, 350)] == [100, 200, 100]


def test_a_removed_version_tells_until_when_its_predecessor_was_current():
    past = timeline(None, removals()[1])
    found = [past.was_current(versioned(put(100)), hybrid_time(ms)) for ms in (99, 100, 199, 200)]
    assert found == [False, True, True, False]
    assert not past.was_current(versioned(put(50)), hybrid_time(150))


def test_only_the_removal_of_a_current_version_is_a_change():
    changes = timeline(None, *removals()).changes(hybrid_time(100))
    assert sorted((one.time >> 16, one.by.key, one.is_delete) for one in changes) == [
        (200, "other", False),
        (300, "k", True),
        (500, "purger", True),
        (600, "purger", True),
        (600, "purger", True),
    ]
