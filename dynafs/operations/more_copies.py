"""Raising the number of copies: what becomes of the buckets' quorums."""

from dynafs.api.operating.ring import PlannedQuorum
from dynafs.quorum import QuorumPolicy
from dynafs.rebalance.policy_survey import PolicySurvey
from dynafs.ring.plan import Plan

#: Buckets that a plan names for each quorum.
NAMED_BUCKETS_MAX = 10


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
