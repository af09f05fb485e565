"""What operators read about the plan of a ring change."""

from collections import Counter
from collections.abc import Mapping, Sequence

from dynafs.admin.ring_changes.code_plan import code_warnings, planned_code
from dynafs.admin.ring_changes.data_sizes import PartitionSize
from dynafs.admin.ring_changes.more_copies import copies_warnings
from dynafs.admin.ring_changes.room import shortages
from dynafs.admin.survey.node_status import NodeReport
from dynafs.admin.survey.remedies import named_buckets
from dynafs.api.operating.ring import PlannedLoss, PlannedNode, PlannedQuorum, PlannedTransfer, RingPlan
from dynafs.background.rebalance.policy_survey import PolicySurvey
from dynafs.cluster.membership.cluster import Cluster
from dynafs.core.ring.fragments import SLOTS
from dynafs.core.ring.node_keys import fingerprint
from dynafs.core.ring.plan import Plan, copies_without
from dynafs.core.ring.safety import slots_away
from dynafs.core.ring.transition import RingState
from dynafs.errors.names import by_name, in_order, name_list


def plan_report(
    state: RingState,
    plan: Plan,
    reports: Mapping[str, NodeReport],
    *,
    seen_by: str,
    w: int,
    size: PartitionSize,
    quorums: Sequence[PlannedQuorum] = (),
    losses: Sequence[str] = (),
) -> RingPlan:
    """Return a report of what the staged changes would involve.

    reports: the reports of the nodes that are in the ring before or after the plan.
    losses: warnings about data that only a dead member may have, and about newcomers that do not answer.
    """
    nodes = _planned_nodes(plan, size)
    coding = planned_code(plan, reports) if plan.after.holders else None
    short = shortages(plan, reports)
    down = _down_members(plan, reports) if state.staged else []
    warnings = [
        *([_down_warning(down)] if down else []),
        *losses,
        *copies_warnings(plan),
        *plan.warnings,
        *short,
        *(code_warnings(plan, coding, reports) if coding else ()),
    ]
    return RingPlan(
        seen_by,
        state.version,
        state.step,
        state.newest.epoch,
        plan.hash,
        [str(change) for change in state.staged],
        plan.after.partition_count,
        plan.after.n,
        w,
        len(plan.moves),
        plan.moves_min,
        sum(one.incoming_bytes for one in nodes),
        round(plan.imbalance, 4),
        warnings,
        nodes,
        _planned_transfers(plan),
        _planned_losses(plan),
        {change.newcomer: fingerprint(change.key) for change in state.staged if change.newcomer},
        plan.before.n,
        list(quorums),
        coding,
        short,
        down,
    )


def _down_members(plan: Plan, reports: Mapping[str, NodeReport]) -> list[str]:
    """Return the members that do not answer, and that are to store replicas or fragments."""
    silent = [node for node, one in reports.items() if one.problem and node in plan.before.zones]
    return in_order(node for node in silent if plan.after.loads.get(node) or plan.after.slot_loads[node])


def _down_warning(down: Sequence[str]) -> str:
    verb, them = ("is", "it") if len(down) == 1 else ("are", "them")
    return (
        f"the plan relies on {name_list(down)}, which {verb} down, so the change may wait, or end with replicas "
        f"missing; start {them} before you commit, or see `dynafs status`"
    )


async def loss_warnings(plan: Plan, cluster: Cluster, policies: PolicySurvey) -> list[str]:
    """Return the available buckets that may lose writes with the dead members that a plan removes. A strong bucket
    would have the plan refused."""
    dead = [node for node in plan.before.zones if node not in plan.after.zones and not cluster.is_up(node)]
    buckets = (await policies.in_use_or_default()).buckets if dead else {}
    names = [
        name for name, one in buckets.items() if one.is_available and one.at(plan.before.n).copies_min <= len(dead)
    ]
    if not names:
        return []
    return [f"{name_list(dead)} may have the only replica of the latest writes to {named_buckets(names)}"]


def _planned_nodes(plan: Plan, size: PartitionSize) -> list[PlannedNode]:
    before = plan.before.loads
    after = plan.after.loads
    members = {member.node: member for member in (*plan.before.members, *plan.after.members)}
    incoming, slots = (Counter(move.to for move in moves) for moves in (plan.moves, plan.slot_moves))
    return [
        PlannedNode(
            node,
            member.zone,
            member.weight,
            before.get(node, 0),
            after.get(node, 0),
            incoming[node],
            incoming[node] * size.copy_bytes + slots[node] * size.slot_bytes,
            plan.before.slot_loads[node],
            plan.after.slot_loads[node],
        )
        for node, member in by_name(members)
    ]


def _planned_transfers(plan: Plan) -> list[PlannedTransfer]:
    copies, slots = (Counter((one.sources[0], one.to) for one in moves) for moves in (plan.moves, plan.slot_moves))
    return [PlannedTransfer(*pair, copies[pair], slots[pair]) for pair in sorted(copies | slots)]


def _planned_losses(plan: Plan) -> list[PlannedLoss]:
    """Return what would be left of the new ring's copies without any one node, and without any one zone."""
    zones: dict[str, list[str]] = {}
    for member in plan.after.members:
        zones.setdefault(member.zone, []).append(member.node)
    lost = [("node", member.node, [member.node]) for member in plan.after.members]
    lost += [("zone", zone, nodes) for zone, nodes in by_name(zones)]
    return [
        PlannedLoss(
            kind,
            name,
            dict(sorted(copies_without(plan.after, nodes).items())),
            SLOTS - slots_away(plan.after, plan.after.zones.keys() - nodes) if plan.after.code else None,
        )
        for kind, name, nodes in lost
    ]
