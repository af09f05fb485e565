"""Raising the number of copies: whether all nodes can take part, and what becomes of the buckets' quorums."""

from collections.abc import Callable

from dynafs.api.operating.ring import PlannedQuorum
from dynafs.errors import ChangeRefused
from dynafs.quorum import QuorumPolicy
from dynafs.rebalance.policy_survey import PolicySurvey
from dynafs.ring.plan import Plan
from dynafs.ring.transition import RingState
from dynafs.wire.ring import VARIABLE_N_SINCE

#: Buckets that a plan names for each quorum.
NAMED_BUCKETS_MAX = 10


def check_versions(state: RingState, plan: Plan, wire_version: Callable[[str], int]) -> None:
    """Raise ChangeRefused if a node could not read this state or the ring of its plan.

    wire_version: of a node, 0 if unknown. A newcomer may be unknown, since the commit requires that it answers.
    """
    if not (state.has_variable_n or state.is_upgrade_final):
        return
    what, staying = str(state.staged[-1]), plan.after.zones.keys()
    # The members were checked when the upgrade became final, and their directories allow no downgrade since.
    members = set() if state.is_upgrade_final else set(state.nodes)
    if old := sorted(node for node in members | staying if 0 < wire_version(node) < VARIABLE_N_SINCE):
        used = "versioning" if state.has_history else "a policy"
        feature = "a raised number of copies" if state.has_variable_n else used
        raise ChangeRefused(what, f"upgrade {', '.join(old)} first: {feature} needs wire version {VARIABLE_N_SINCE}")
    if unknown := sorted(node for node in members & staying if not wire_version(node)):
        raise ChangeRefused(what, f"start {', '.join(unknown)} first: the version of every member has to be checked")


async def planned_quorums(plan: Plan, policies: PolicySurvey) -> tuple[int, list[PlannedQuorum]]:
    """Return the default w after a plan and, if it changes n, all quorums before and after. Raises ReadQuorumLost."""
    default, w = policies.default, policies.default.at(plan.after.n).w
    if plan.after.n == plan.before.n:
        return w, []

    def numbers(policy: QuorumPolicy) -> tuple[int, int, int, int]:
        before, after = policy.at(plan.before.n), policy.at(plan.after.n)
        return before.r, before.w, after.r, after.w

    groups = {numbers(default): list[str]()}
    for name, policy in (await policies.by_bucket()).items():
        groups.setdefault(numbers(policy), []).append(name)
    return w, [
        PlannedQuorum(*group, group == numbers(default), len(names), names[:NAMED_BUCKETS_MAX])
        for group, names in groups.items()
    ]
