"""What `dynafs status` says about a ring that has split, and about members that the cluster has never met."""

from collections.abc import Sequence

from dynafs.admin.survey.remedies import give_up
from dynafs.api.operating.status import Problem
from dynafs.cluster.membership.forks import Forks
from dynafs.core.ring.descent import Relation, relation
from dynafs.core.ring.history import differences
from dynafs.core.ring.transition import RingState
from dynafs.errors.names import name_list


def split_problem(mine: RingState, forks: Forks) -> Problem | None:
    """Return the sides of a split and how to choose, None without one. Every node lists them in the same order."""
    if not forks.rivals:
        return None
    sides = [(mine, sorted(forks.own_side))]
    for node, state in sorted(forks.rivals.items(), key=lambda pair: (-pair[1].version, pair[0])):
        nodes = next((nodes for one, nodes in sides[1:] if relation(state, to=one) is not Relation.FORKED), None)
        if nodes is None:
            sides.append((state, [node]))
        else:
            nodes.append(node)
    sides.sort(key=lambda side: (len(side[0].unmet), min(side[1])))
    described = [_side(state, sorted(nodes), beside=sides[0][0]) for state, nodes in sides]
    choices = [f"`dynafs ring choose {min(nodes)}` for that of {name_list(nodes)}" for _, nodes in sides]
    return Problem(
        "unavailable",
        f"the ring has split, and its sides cannot be merged, so nodes serve nothing: {'; '.join(described)}",
        f"choose the ring to go on with; run {', or '.join(choices)}",
    )


def _side(state: RingState, nodes: Sequence[str], beside: RingState) -> str:
    text = f"{name_list(nodes)} {'has' if len(nodes) == 1 else 'have'} version {state.version}"
    if state.unmet:
        text += f" of a cluster that was bootstrapped without {name_list(state.unmet)}"
    if state is beside:
        return f"{text}, with the members {name_list(state.newest.zones)}"
    changes = differences(beside.newest, state.newest)
    return f"{text}, which differs ({', '.join(changes)})" if changes else text


def unmet_problem(state: RingState, nodes: Sequence[str]) -> Problem:
    """Return that these founders have never been there, and why nothing happens by itself."""
    names = name_list(nodes)
    text = (
        f"the cluster was bootstrapped without {names} and has never met {'it' if len(nodes) == 1 else 'them'}, so "
        "self-healing does not apply. If you had data here before, the running nodes have started on empty disks"
    )
    action = f"check that the running nodes have their disks mounted, and start {names}"
    if removal := give_up(state, nodes[0]):
        action += f"; to go on without {nodes[0]} permanently, {removal}"
    return Problem("degraded", text, action)
