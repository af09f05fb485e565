"""How many failure domains can be lost at once without losing data."""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from itertools import combinations

from dynafs.core.ring.fragments import DATA_SLOTS
from dynafs.core.ring.ring import Ring, Table


def domains_of(labels: Mapping[str, Iterable[str]]) -> dict[str, str]:
    """Return {node: its failure domain}. Nodes that share any label fail together; empty labels say nothing."""
    domains = {node: node for node in labels}
    first_with: dict[str, str] = {}
    for node, own in labels.items():
        for label in filter(None, own):
            mine = domains[node]
            theirs = domains[first_with.setdefault(label, node)]
            if mine != theirs:
                domains = {name: theirs if domain == mine else domain for name, domain in domains.items()}
    return domains


def pieces_survive(domains: Mapping[str, str], copies: Collection[str], slots: Collection[Collection[str]] = ()) -> int:
    """Return how many domains a record or chunk can lose, whichever they are; -1 if it is unreadable already.

    copies: the nodes that have a whole copy.
    slots: for each distinct fragment, the nodes that have it.
    """
    # It is lost with all of its copies and all but three of its slots.
    fatal = (set(copies).union(*some) for some in combinations(slots, max(len(slots) - DATA_SLOTS + 1, 0)))
    return min(len({domains.get(node, node) for node in nodes}) for nodes in fatal) - 1


def losses_survived(ring: Ring, domains: Mapping[str, str], without: Collection[str] = ()) -> int:
    """Return the same for all data of a ring, while it has all its copies and fragments but those on some nodes."""
    owners, holders = (
        tuple(tuple(node for node in row if node not in without) for row in set(table))
        for table in (ring.owners, ring.holders)
    )
    whole = [pieces_survive(domains, row) for row in _distinct(owners, domains)]
    coded = [pieces_survive(domains, (), [[node] for node in row]) for row in _distinct(holders, domains)]
    return min(whole + coded)


def _distinct(table: Table, domains: Mapping[str, str]) -> Iterable[tuple[str, ...]]:
    """Return one row for each way in which rows spread over domains, such as 2+2+2."""
    return {tuple(sorted(Counter(domains[node] for node in row).values())): row for row in set(table)}.values()
