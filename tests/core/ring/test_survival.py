"""How many losses data survives, against a model that tries every set of losses."""

from itertools import combinations, product

import pytest

from dynafs.core.ring.safety import count_short, reason_of, slots_away, undecodable
from dynafs.core.ring.survival import domains_of, losses_survived, pieces_survive
from tests.support.rings import ring_of, table

pytestmark = pytest.mark.everyday

NODES = "abcdef"
#: The failure domain of each node.
DOMAINS = [dict(zip(NODES, text, strict=True)) for text in ("123456", "112233", "111234", "123444", "111111")]


def survived(domains, is_readable):
    """Return one less than the fewest domains whose loss leaves too little."""
    names = set(domains.values())
    for count in range(len(names) + 1):
        for lost in combinations(names, count):
            if not is_readable({node for node, domain in domains.items() if domain not in lost}):
                return count - 1
    raise AssertionError


def test_nodes_fail_together_if_a_chain_of_labels_connects_them():
    labels = {"a": ["x", ""], "b": ["y"], "c": ["z", "y"], "d": ["", "x", "z"], "e": [""], "f": ["w"], "g": ["w", "w"]}
    for order in (labels, dict(reversed(labels.items()))):
        domains = domains_of(order)
        groups = {"".join(node for node in labels if domains[node] == domain) for domain in domains.values()}
        assert groups == {"abcd", "e", "fg"}


def test_chunk_survives_while_one_copy_or_four_distinct_fragments_are_left():
    stripes = ("", "a b c", "a b c d", "a b c d e", "a b c d e f", "a a b b c c", "ab bc cd de ef fa")
    for domains, copies, stripe in product(DOMAINS, ("", "a", "ab", "ace"), stripes):
        slots = table(stripe)

        def is_readable(left, copies=copies, slots=slots):
            return not left.isdisjoint(copies) or sum(not left.isdisjoint(nodes) for nodes in slots) >= 4

        assert pieces_survive(domains, copies, slots) == survived(domains, is_readable), (domains, copies, stripe)


def test_node_without_a_known_domain_is_its_own():
    assert pieces_survive({"a": "x", "b": "x"}, "abcd") == 2


@pytest.mark.parametrize(
    "ring",
    [
        ring_of("abc def ace bdf"),
        ring_of("abcd abce cdef adef"),
        ring_of("abcd cdef", "abcdef aabbcc"),
        ring_of("abcd cdef", "aaabbc ddeeff"),
        ring_of("ad be", "abcdef fedcba"),
    ],
)
def test_ring_survives_as_much_as_its_weakest_partition(ring):
    for domains, without in product(DOMAINS, ("", "a", "ef")):

        def is_readable(left, without=without):
            left = left.difference(without)
            has_copies = all(not left.isdisjoint(row) for row in ring.owners)
            return has_copies and all(sum(node in left for node in row) >= 4 for row in ring.holders)

        assert losses_survived(ring, domains, without) == survived(domains, is_readable), (domains, without)


@pytest.mark.parametrize(
    ("serving", "needed", "short", "least"),
    [("abcde", 2, 0, 2), ("abcde", 3, 0, 3), ("abcd", 3, 1, 2), ("ab", 2, 2, 0), ("bc", 2, 1, 1), ("", 1, 3, 0)],
)
def test_partitions_with_too_few_serving_owners_are_counted(serving, needed, short, least):
    assert count_short(table("abc bcd cde"), serving, needed) == (short, least)


def test_reason_says_what_is_short_and_who_is_away():
    owners = table("abc bcd")
    assert reason_of("now", owners, "bc", 2, ["a is out"]) == ""
    assert reason_of("now", owners, "ab", 2, []) == (
        "now 1 partition has too few replicas available: as few as 1, but 2 are needed"
    )
    assert reason_of("later", owners, "a", 2, ["c is down", "b is out"], "fragments") == (
        "later 2 partitions have too few fragments available: as few as 0, but 2 are needed; b is out, c is down"
    )


@pytest.mark.parametrize(
    ("intact", "partitions", "slots"), [("abcd", 0, 0), ("abc", 0, 1), ("bcd", 0, 2), ("acd", 1, 3), ("ad", 2, 5)]
)
def test_chunks_decode_without_two_slots_but_not_without_three(intact, partitions, slots):
    ring = ring_of("abc bcd", "aabbcc bbbccd")
    assert (undecodable(ring, intact), slots_away(ring, intact)) == (partitions, slots)
