"""Advice that several problems share, or that depends on what the ring would accept."""

from dynafs.ring.absence import can_vacate
from dynafs.ring.transition import RingState

REVIEW_STAGED = (
    "review the staged changes with `dynafs ring plan`, then run `dynafs ring commit` or `dynafs ring clear`"
)
#: A node that has moved calls its peers by itself, unless they have moved, too.
IF_MOVED = "if addresses have changed, restart it with a running node's new address in cluster.seeds"


def give_up(state: RingState, node: str) -> str:
    """Return how to remove a member for good, empty if the ring is doing so."""
    if node not in state.newest.zones:
        return ""
    if any(one.node == node and one.kind in ("leave", "replace") for one in state.staged):
        return REVIEW_STAGED
    if can_vacate(state.newest, {node, *state.newest.vacated}):
        return f"run `dynafs ring stage leave {node}`, then `dynafs ring commit`"
    return f"start a new node, run `dynafs ring stage replace {node} NEW_NODE`, then `dynafs ring commit`"
