"""Advice that several problems share, or that depends on what the ring would accept."""

from collections.abc import Collection, Sequence

from dynafs.background.rebalance.policy_survey import QuorumsInUse
from dynafs.core.ring.absence import can_vacate
from dynafs.core.ring.transition import RingState

#: Buckets that a problem or a refusal names.
NAMED_BUCKETS_MAX = 10
#: Every action that asks for nothing but patience begins with this word.
WAIT = "wait"
#: A commit is refused until then.
WAIT_FOR_RING = "wait for the change of the ring with `dynafs ring transfers --wait`"
REVIEW_STAGED = (
    "review the staged changes with `dynafs ring plan`; then run `dynafs ring commit` or `dynafs ring clear`"
)
#: A node that has moved calls its peers by itself, unless they have moved, too.
IF_MOVED = "if addresses have changed, restart it with a running node's new address in cluster.seeds"
RESTORE_LOST = (
    "upload again or delete the objects that `dynafs lost` lists; if a lock forbids that, run `dynafs lost --accept`"
)


def named_buckets(names: Sequence[str]) -> str:
    """Return "bucket a" or "buckets a, b"."""
    more = f" and {len(names) - NAMED_BUCKETS_MAX} more" if len(names) > NAMED_BUCKETS_MAX else ""
    return f"{'bucket' if len(names) == 1 else 'buckets'} {', '.join(names[:NAMED_BUCKETS_MAX])}{more}"


def recover_without(state: RingState, serving: Collection[str], quorums: QuorumsInUse) -> str:
    """Return how to give up all other members when the ring cannot remove them safely."""
    is_short = len(serving) < state.ring.n
    how = "start a new node, and run `dynafs ring recover NEW_NODE`" if is_short else "run `dynafs ring recover`"
    at_risk = quorums.at_risk(state.ring, serving)
    loss = f" and may lose the latest writes to {named_buckets(at_risk)}" if at_risk else ""
    return f"{how}, which asks first, since it is final{loss}"


def give_up(state: RingState, node: str) -> str:
    """Return how to remove a member permanently, empty if the ring is doing so."""
    if node not in state.newest.zones:
        return ""
    if any(one.node == node and one.kind in ("leave", "replace") for one in state.staged):
        return REVIEW_STAGED
    if can_vacate(state.newest, {node, *state.newest.vacated}):
        return f"run `dynafs ring stage leave {node}`, then `dynafs ring commit`"
    return f"start a new node, run `dynafs ring stage replace {node} NEW_NODE`, then `dynafs ring commit`"
