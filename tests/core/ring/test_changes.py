"""What each kind of staged change does to the members, the number of replicas and the code."""

from dataclasses import astuple

import pytest

from dynafs.core.ring import Member
from dynafs.core.ring.change import Change, changed, code_after, copies_after, replacements
from dynafs.errors import ChangeRefused, RequestInvalid

pytestmark = pytest.mark.everyday

MEMBERS = (
    Member("a", "x", 2.0, "a:1", "m", "1"),
    Member("b", "x", 3.0, "b:1", "m", "2"),
    Member("c", "y", 4.0, "c:1", "k", "1"),
    Member("d", "z"),
    Member("e", "z"),
)
ON, OFF = Change("code", "", code="4+2"), Change("code", "", code="off")
JOIN = Change("join", "n")


def copies(count):
    return Change("copies", "", copies=count)


def effect_of(change):
    """Return the names that are gone, and all fields of the members that are new or different."""
    after = changed(MEMBERS, [change])
    gone = {one.node for one in MEMBERS} - {one.node for one in after}
    return "".join(gone), sorted(set(map(astuple, after)) - set(map(astuple, MEMBERS)))


@pytest.mark.parametrize(
    ("change", "text", "newcomer"),
    [
        (Change("join", "a"), "join a", "a"),
        (Change("leave", "a"), "leave a", ""),
        (Change("replace", "a", "b"), "replace a by b", "b"),
        (Change("weight", "a", weight=2.0), "weight of a to 2", ""),
        (Change("weight", "a", weight=1e6), "weight of a to 1e+06", ""),
        (Change("weight", "a"), "weight of a to nothing", ""),
        (Change("zone", "a", zone="attic"), "zone of a to attic", ""),
        (Change("zone", "a"), "zone of a to nothing", ""),
        (copies(3), "copies to 3", ""),
        (ON, "code 4+2", ""),
    ],
)
def test_change_describes_itself_and_names_its_newcomer(change, text, newcomer):
    assert (str(change), change.newcomer) == (text, newcomer)


@pytest.mark.parametrize(
    ("change", "gone", "members"),
    [
        (JOIN, "", [("n", "default", 1, "", "", "")]),
        (Change("join", "n", "", 5, "w", "n:1", machine="j", disk="7"), "", [("n", "w", 5, "n:1", "j", "7")]),
        (Change("leave", "a"), "a", []),
        (Change("replace", "a", "n"), "a", [("n", "x", 2, "", "", "")]),
        (Change("replace", "a", "n", 5, "w", "n:1", machine="j", disk="7"), "a", [("n", "w", 5, "n:1", "j", "7")]),
        (Change("weight", "a", weight=5), "", [("a", "x", 5, "a:1", "m", "1")]),
        (Change("zone", "d", zone="w"), "", [("d", "w", 1, "", "", "")]),
        (copies(4), "", []),
        (ON, "", []),
    ],
    ids=str,
)
def test_change_touches_only_its_own_member(change, gone, members):
    assert effect_of(change) == (gone, members)


@pytest.mark.parametrize(
    ("change", "gone", "members"),
    [
        (Change("join", "n", zone="w", machine="k"), "", [("n", "y", 1, "", "k", "")]),
        (Change("replace", "a", "n", zone="w", machine="k"), "a", [("n", "y", 2, "", "k", "")]),
        (Change("zone", "a", zone="w"), "", [("a", "w", 2, "a:1", "m", "1"), ("b", "w", 3, "b:1", "m", "2")]),
    ],
    ids=str,
)
def test_nodes_of_one_machine_stay_in_one_zone(change, gone, members):
    assert effect_of(change) == (gone, members)


@pytest.mark.parametrize(
    ("changes", "problem"),
    [
        ([JOIN, JOIN], "join n: n is already staged to join"),
        ([JOIN, Change("replace", "a", "n")], "replace a by n: n is already staged to join"),
        ([Change("leave", "a"), Change("leave", "a")], "leave a: a is already staged to leave"),
        ([Change("replace", "a", "n"), Change("zone", "a", zone="w")], "zone of a to w: a is already staged to leave"),
        ([JOIN, Change("leave", "n"), Change("leave", "n")], "leave n: n is not a member; members are a, b, c, d, e"),
    ],
)
def test_change_that_contradicts_an_earlier_one_is_refused(changes, problem):
    with pytest.raises(ChangeRefused, match=f"^{problem}$"):
        changed(MEMBERS, changes)


@pytest.mark.parametrize(
    ("change", "field"),
    [
        (Change("join", ".."), "node"),
        (Change("replace", "a", ".."), "by"),
        (Change("code", "", code="8+3"), "code"),
        (Change("weight", "a"), "weight"),
        (Change("zone", "a"), "zone"),
        (Change("join", "n", weight=0), "weight"),
        (Change("join", "n", zone=""), "zone"),
        (Change("join", "n", address="n"), "address"),
    ],
)
def test_invalid_value_is_reported_with_its_field(change, field):
    with pytest.raises(RequestInvalid) as caught:
        change.check()
    assert caught.value.field == field


@pytest.mark.parametrize(
    ("changes", "n"),
    [([], 3), ([copies(3)], 3), ([JOIN, copies(4), ON], 4), ([copies(5), copies(4)], 4), ([copies(255)], 255)],
)
def test_last_staged_number_of_replicas_counts(changes, n):
    assert copies_after(3, changes) == n


@pytest.mark.parametrize(("count", "problem"), [(2, "is 3 and cannot be lowered"), (256, "at most 255 replicas")])
def test_number_of_replicas_neither_falls_nor_exceeds_its_limit(count, problem):
    with pytest.raises(ChangeRefused, match=f"^copies to {count}: .*{problem}"):
        copies_after(3, [copies(4), copies(count)])


@pytest.mark.parametrize(
    ("before", "changes", "after"),
    [("", [JOIN], ""), ("4+2", [JOIN], "4+2"), ("", [JOIN, ON], "4+2"), ("4+2", [OFF], ""), ("", [ON, OFF, ON], "4+2")],
)
def test_code_is_switched_on_and_off_in_order(before, changes, after):
    assert code_after(before, changes) == after


@pytest.mark.parametrize(("before", "changes"), [("", [OFF]), ("4+2", [ON]), ("", [ON, ON]), ("4+2", [OFF, OFF])])
def test_code_cannot_be_switched_to_what_it_is(before, changes):
    with pytest.raises(ChangeRefused, match=r"^code \S+: the code is \S+ already"):
        code_after(before, changes)


def test_only_replaced_nodes_have_a_successor():
    changes = [Change("replace", "a", "n"), Change("leave", "b"), Change("replace", "c", "o")]
    assert replacements(changes) == {"a": "n", "c": "o"}
