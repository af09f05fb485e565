"""What a view says about members, and where it sends records, chunks and fragments."""

from dataclasses import replace

import pytest

from dynafs.core.ring import Member, file_hash
from dynafs.core.ring.change import Change
from dynafs.core.ring.fragments import Place, fragment_id
from dynafs.core.ring.transition import Absence
from dynafs.core.ring.view import RingView
from tests.support.rings import VERSION, members_of, moving, ring_of, stable, switched

pytestmark = pytest.mark.everyday

#: One id in each of two partitions.
IDS = (b"\x01" * 32, b"\x81" * 32)
OLD = ring_of("abc bcd")
NEW = ring_of("ebc dcb", epoch=2)
OLD_CODED = ring_of("abc bcd", "aabbcc bcdbcd", code="4+2")
NEW_CODED = ring_of("ebc dcb", "aebbcc bcdbce", code="4+2")


def coded_view(state):
    return RingView(replace(state, has_used_code=True))


def words(rows):
    return " ".join(map("".join, rows))


def test_view_of_a_change_has_the_new_ring_but_the_old_number_of_replicas():
    state = moving(ring_of("a b"), ring_of("abc abc"))
    view = RingView(state)
    assert (view.version, view.is_stable, view.partition_count, view.n) == (VERSION, False, 2, 1)
    assert (view.ring, view.reading_ring) == (state.next_ring, state.ring)
    assert view.owner_sets == {frozenset("a"), frozenset("b"), frozenset("abc")}


def test_everyone_must_answer_except_the_members_that_are_out():
    view = RingView(moving(OLD, NEW, away={"a": Absence(1), "b": Absence(1, returning_at=5)}))
    assert (view.away, view.out, view.returning) == ({"a", "b"}, {"a"}, {"b"})
    assert view.required == tuple("bcde")


def test_member_counts_as_vacated_once_reads_avoid_it():
    without = ring_of("dbc bcd", vacated="a")
    assert RingView(moving(OLD, without)).vacated == set()
    assert RingView(switched(OLD, without)).vacated == {"a"}


@pytest.mark.parametrize(
    ("state", "only_node"),
    [
        (stable(ring_of("a a")), "a"),
        (stable(ring_of("a b")), ""),
        (stable(ring_of("ab ab")), ""),
        (stable(ring_of("a a"), away={"a": Absence(1)}), ""),
        (moving(ring_of("a a"), ring_of("a a")), ""),
    ],
)
def test_only_a_stable_ring_of_one_present_node_has_an_only_node(state, only_node):
    assert RingView(state).only_node == only_node


def test_members_are_described_by_the_newest_ring_that_has_them():
    old = (Member("a", "x", address="a:1", machine="m", disk="1"), Member("b", "x", address="b:1", machine="m"))
    new = (Member("b", "y", address="b:2", machine="m", disk="2"), Member("c", "z"))
    staged = (Change("join", "d", address="d:1"), Change("replace", "c", "e", address="e:1"), Change("join", "f"))
    view = RingView(moving(ring_of("a", members=old), ring_of("b", members=new), staged=staged))
    assert view.zones == {"a": "x", "b": "y", "c": "z"}
    assert view.disks == {"a": "m/1", "b": "m/2", "c": "c"}
    assert view.machines == {"m": ["a", "b"]}
    assert view.addresses == {"a": "a:1", "b": "b:2", "d": "d:1", "e": "e:1"}


@pytest.mark.parametrize(
    ("state", "owners"),
    [(stable(OLD_CODED), "abc bcd"), (moving(OLD_CODED, NEW_CODED), "abce bcd"), (switched(OLD, NEW), "abce bcd")],
)
def test_copies_belong_to_the_owners_in_both_rings(state, owners):
    view = coded_view(state)
    # The second round is served from the cache.
    for _ in range(2):
        assert words(map(view.owners, IDS)) == words(map(view.owners_of, (0, 1))) == owners


def test_record_belongs_to_the_owners_of_the_hash_of_its_key():
    for key in (b"bucket\0%d" % number for number in range(8)):
        assert RingView(stable(OLD)).owners_of_key(key) == OLD.owners[file_hash(key)[0] >> 7]
        assert RingView(stable(ring_of("a a"))).owners_of_key(key) == ("a",)


@pytest.mark.parametrize(
    ("state", "by_slot", "holders"),
    [
        (stable(OLD_CODED), ["a a b b c c", "b c d b c d"], "abc bcd"),
        (moving(OLD, NEW_CODED), ["a e b b c c", "b c d b c e"], "aebc bcde"),
        (moving(OLD_CODED, NEW_CODED), ["a ae b b c c", "b c d b c de"], "abce bcde"),
        (switched(OLD_CODED, NEW_CODED), ["a ae b b c c", "b c d b c de"], "abce bcde"),
    ],
)
def test_fragment_belongs_to_the_holders_of_its_slot_in_both_rings(state, by_slot, holders):
    view = coded_view(state)
    assert words(map(view.holders_of, (0, 1))) == holders
    for chunk_id, row in zip(IDS, by_slot, strict=True):
        ids = [fragment_id(chunk_id, slot) for slot in range(6)]
        assert words(map(view.owners, ids)) == row
        places = [Place(node, one) for one, nodes in zip(ids, row.split(), strict=True) for node in nodes]
        assert sorted(view.slots(chunk_id)) == sorted(places)


def test_fragments_exist_only_once_a_code_was_used_and_have_no_fallbacks():
    never, used = RingView(stable(OLD)), coded_view(stable(OLD))
    ids = [fragment_id(IDS[0], slot) for slot in range(6)]
    assert (never.piece_ids(IDS[0]), used.piece_ids(IDS[0])) == ([IDS[0]], [IDS[0], *ids])
    assert (never.owners(ids[0]), used.owners(ids[0])) == (tuple("abc"), ())
    assert (never.fallbacks(ids[0]), used.fallbacks(ids[0])) == (("d",), ())
    assert list(map(used.fallbacks, IDS)) == [("d",), ("a",)]


@pytest.mark.parametrize(
    ("state", "has_holders", "is_coding"),
    [
        (stable(OLD), False, False),
        (moving(OLD, OLD_CODED), True, False),
        (stable(OLD_CODED), True, True),
        (moving(OLD_CODED, NEW_CODED), True, True),
        (moving(OLD_CODED, replace(OLD_CODED, code="")), True, False),
        (stable(replace(OLD_CODED, code="")), True, False),
    ],
)
def test_new_chunks_are_coded_only_if_both_rings_have_the_code(state, has_holders, is_coding):
    view = RingView(state)
    assert (view.has_holders, view.is_coding) == (has_holders, is_coding)


def test_each_ring_adds_as_many_fallbacks_as_it_has_owners():
    old = ring_of("a b", members=members_of("abcd"))
    new = ring_of("stu uvw", members=members_of("qrstuvwxyz"))
    for state, rings in ((stable(old), {old: 2}), (stable(new), {new: 6}), (moving(old, new), {old: 2, new: 6})):
        view = RingView(state)
        for partition, some_id in [*enumerate(IDS)] * 2:
            owners = view.owners(some_id)
            candidates = {node for ring, count in rings.items() for node in ring.preference_list(partition)[:count]}
            assert sorted(view.owners_and_fallbacks(some_id)) == sorted(candidates)
            assert view.owners_and_fallbacks(some_id) == (*owners, *view.fallbacks(some_id))


def test_fallback_shares_no_disk_with_an_owner_of_either_ring_or_with_another_fallback():
    members = members_of("abcdefg", disks="1231344")
    view = RingView(moving(ring_of("abf", members=members[:6]), ring_of("abc", members=members)))
    assert view.fallbacks_of(0) == ()
    view = RingView(stable(ring_of("abc", members=(*members[:4], *members[5:]))))
    assert view.fallbacks_of(0) in (("f",), ("g",))
