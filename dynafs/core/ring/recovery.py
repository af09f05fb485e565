"""Recovery: a new ring made from the survivors, after too many members are permanently gone.

A recovery is a transition with three differences. It is decided unanimously by the survivors instead of by a majority
of the members. The new owners pull from all remaining nodes instead of from a read quorum, so they get everything that
is left, including hinted copies and the data of an interrupted ring change. And the lost members are expelled at once.
Survivors that are out count as in, since what they hold may be all that is left.

Its version jumps far ahead: the lost majority may have decided versions that the survivors never saw, and none of
those may replace the recovered ring.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace

from dynafs.core.ring.change import Change
from dynafs.core.ring.node_keys import NO_KEY
from dynafs.core.ring.plan import make_plan
from dynafs.core.ring.transition import RingState, Step

VERSION_JUMP = 1_000_000


def recovered(
    state: RingState, survivors: Collection[str], joins: Sequence[Change], presented: Mapping[str, bytes]
) -> RingState:
    """Return the state that starts a recovery. It supersedes a running transition and staged changes.

    joins: the changes that add the new nodes.
    presented: the key that each node uses.

    Raises RingError or RequestInvalid.
    """
    ring = state.reading_ring
    members = {one.node: one for one in (*state.ring.members, *state.newest.members)}
    # Survivors that were joining or leaving hold data, too.
    outside = [one for node, one in members.items() if node in survivors and node not in ring.zones]
    rejoins = [Change("join", m.node, "", m.weight, m.zone, m.address, machine=m.machine, disk=m.disk) for m in outside]
    joins = [*rejoins, *joins]
    lost = [node for node in ring.zones if node not in survivors]
    # Replacing leaves the survivors' partitions where they are.
    changes = [replace(join, kind="replace", node=node, by=join.node) for node, join in zip(lost, joins, strict=False)]
    changes += [*joins[len(lost) :], *(Change("leave", node) for node in lost[len(joins) :])]
    after = make_plan(replace(ring, vacated=()), changes, state.epoch_max + 1).after
    pinned = {node: key for node, key in presented.items() if key and node in after.zones}
    expelled = {node: NO_KEY for node in members if node not in survivors}
    keys = replace(state.keys, pinned={**state.keys.pinned, **pinned, **expelled})
    recovery = replace(
        state,
        version=state.version + VERSION_JUMP,
        ring=ring,
        step=Step.MOVING,
        next_ring=after,
        epoch_max=after.epoch,
        staged=(),
        keys=keys,
        is_recovery=True,
        is_forced=False,
        away={},
        home=None,
    )
    return recovery.with_wire_for(after)


def starts_recovery(state: RingState, version: int) -> bool:
    """Return whether a state that is proposed to follow this version starts a recovery."""
    return state.is_recovery and state.version == version + VERSION_JUMP


def can_follow(state: RingState, version: int) -> bool:
    """Return whether a state may be proposed as the successor of this version."""
    return state.version == version + 1 or starts_recovery(state, version)
