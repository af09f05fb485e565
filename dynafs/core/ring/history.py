"""The history of the ring: when it changed, and how."""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from dynafs.core.ring.ring import Member, Ring
from dynafs.core.ring.transition import RingState, Step

#: Number of entries kept; the oldest are dropped first.
PASTS_MAX = 100


@dataclass(frozen=True, slots=True)
class Past:
    """One ring of the past, or one that was cancelled.

    outcome: "founded", "moving", "reached" or "cancelled".
    changes: the differences from the previous ring, as far as this node has seen them.
    began_ms, ended_ms: the wall-clock times at which this node learned of the start and of the outcome. Each is 0 if it
        is pending or unknown.
    """

    epoch: int
    outcome: str
    changes: tuple[str, ...] = ()
    began_ms: int = 0
    ended_ms: int = 0

    @property
    def leavers(self) -> set[str]:
        """The members of the previous ring that this one lacks."""
        return {words[0] for words in map(str.split, self.changes) if words[1:] == ["left"]}

    def was_followed_for(self, node: str) -> bool:
        """Return whether this ring adds or removes a node, and its change was seen while it ran."""
        return self.began_ms != self.ended_ms and not {f"{node} joined", f"{node} left"}.isdisjoint(self.changes)


def extended(history: Sequence[Past], before: RingState, after: RingState, now_ms: int) -> tuple[Past, ...]:
    """Return the history after this node has received a new state.

    The node may have missed states in between. Receiving the same state twice changes nothing.
    """
    pasts = list(history) or [Past(before.ring.epoch, "founded")]
    if pasts[-1].outcome == "moving" and (after.step is Step.STABLE or after.newest.epoch != pasts[-1].epoch):
        outcome = "reached" if after.ring.epoch >= pasts[-1].epoch else "cancelled"
        pasts[-1] = replace(pasts[-1], outcome=outcome, ended_ms=now_ms)
    if after.newest.epoch > pasts[-1].epoch:
        is_moving = after.next_ring is not None
        old = after.ring if is_moving else before.ring
        pasts.append(
            Past(
                after.newest.epoch,
                "moving" if is_moving else "reached",
                differences(old, after.newest),
                now_ms,
                0 if is_moving else now_ms,
            )
        )
    return tuple(pasts[-PASTS_MAX:])


def differences(before: Ring, after: Ring) -> tuple[str, ...]:
    """Return the differences between two rings, in an operator's words."""
    old, new = ({member.node: member for member in ring.members} for ring in (before, after))
    found = [f"{node} joined" for node in new if node not in old]
    found += [f"{node} left" for node in old if node not in new]
    for node in new:
        if node in old:
            found += _changes(node, old[node], new[node])
    found += [f"data of {node} rebuilt on the others" for node in after.vacated if node not in before.vacated]
    found += [f"{node} returned" for node in before.vacated if node in new and node not in after.vacated]
    if before.n != after.n:
        found.append(f"copies from {before.n} to {after.n}")
    if before.code != after.code:
        found.append(f"code {after.code or 'off'}")
    if before.holders and not after.holders:
        found.append("all fragments converted to copies")
    return tuple(found)


def _changes(node: str, before: Member, after: Member) -> list[str]:
    found = []
    if before.weight != after.weight:
        found.append(f"weight of {node} from {before.weight:g} to {after.weight:g}")
    if before.zone != after.zone:
        found.append(f"zone of {node} from {before.zone} to {after.zone}")
    return found
