"""Safety checks: whether enough copies and fragments remain available without some nodes."""

from collections.abc import Collection, Iterable, Sequence

from dynafs.core.ring.fragments import DATA_SLOTS, SLOTS
from dynafs.core.ring.ring import Ring
from dynafs.errors.counts import counted
from dynafs.errors.names import name_list


def count_short(owner_lists: Iterable[Sequence[str]], serving: Collection[str], needed: int) -> tuple[int, int]:
    """Return how many owner lists have fewer than `needed` serving nodes, and the lowest number of serving nodes.

    owner_lists: one per partition and per ring that needs a write quorum.
    """
    counts = [sum(node in serving for node in owners) for owners in owner_lists]
    short = [count for count in counts if count < needed]
    return len(short), min(short, default=needed)


def reason_of(
    when: str,
    owner_lists: Iterable[Sequence[str]],
    serving: Collection[str],
    needed: int,
    away: Sequence[str],
    pieces: str = "replicas",
) -> str:
    """Return why the nodes in `serving` are not enough, or an empty string if they are.

    when: the words that begin the sentence, such as "without n1".
    away: a phrase for each node that is not serving now, such as "n2 is out".
    """
    short, least = count_short(owner_lists, serving, needed)
    if not short:
        return ""
    why = f"; {name_list(away)}" if away else ""
    counts = f"as few as {least}, but {needed} are needed"
    return f"{when} {counted(short, 'partition has', 'partitions have')} too few {pieces} available: {counts}{why}"


def undecodable(ring: Ring, intact: Collection[str]) -> int:
    """Return the number of partitions whose coded chunks these nodes alone cannot decode."""
    return count_short(ring.holders, intact, DATA_SLOTS)[0]


def slots_away(ring: Ring, intact: Collection[str]) -> int:
    """Return the most slots of any partition that are not on these nodes."""
    return SLOTS - count_short(ring.holders, intact, SLOTS)[1]
