"""How many failure domains a ring can lose at once without losing data."""

from collections import Counter
from collections.abc import Iterable, Mapping
from itertools import accumulate

from dynafs.ring.fragments import DATA_SLOTS
from dynafs.ring.ring import Ring, Table


def domains_of(labels: Mapping[str, Iterable[str]]) -> dict[str, str]:
    """Return {node: its failure domain}. Nodes that share any label fail together; empty labels say nothing."""
    domains, first_with = {node: node for node in labels}, dict[str, str]()
    for node, own in labels.items():
        for label in filter(None, own):
            mine, theirs = domains[node], domains[first_with.setdefault(label, node)]
            if mine != theirs:
                domains = {name: theirs if domain == mine else domain for name, domain in domains.items()}
    return domains


def losses_survived(ring: Ring, domains: Mapping[str, str]) -> int:
    """Return how many domains may be lost, whichever they are, while all data has all its copies and fragments."""
    copies = _survived(ring.owners, 1, domains)
    return min(copies, _survived(ring.holders, DATA_SLOTS, domains)) if ring.holders else copies


def _survived(table: Table, needed: int, domains: Mapping[str, str]) -> int:
    def of_row(nodes: tuple[str, ...]) -> int:
        largest_first = sorted(Counter(domains[node] for node in nodes).values(), reverse=True)
        return sum(len(nodes) - lost >= needed for lost in accumulate(largest_first))

    return min(map(of_row, set(table)))
