"""Raising the number of copies: what becomes of the buckets' quorums, and of a request for copies that exist."""

from dataclasses import replace

from dynafs.api.operating.ring import PlannedQuorum
from dynafs.background.rebalance.policy_survey import PolicySurvey
from dynafs.core.quorum import QuorumPolicy
from dynafs.core.ring.change import Change
from dynafs.core.ring.machines import FirstCopies
from dynafs.core.ring.plan import Plan
from dynafs.core.ring.transition import RingState
from dynafs.errors import ChangeRefused

#: Buckets that a plan names for each quorum.
NAMED_BUCKETS_MAX = 10


def as_requested(change: Change, state: RingState, first: FirstCopies) -> Change:
    """Return the change to stage for an operator's. Raises ChangeRefused.

    If a new machine has already raised N by itself, a request for that N or a lower one is accepted as a no-op. It is
    still staged, so that a script's next `ring commit` succeeds.
    """
    n = state.newest.n
    if change.kind != "copies":
        return change
    if change.copies == n and not state.has_raised_n:
        raise ChangeRefused(str(change), f"the number of replicas is {n} already")
    is_exceeded = state.has_raised_n and 1 < change.copies < n and n == first.n
    return replace(change, copies=n) if is_exceeded else change


def copies_warnings(plan: Plan) -> list[str]:
    """Return the warning of a plan whose change of the copies changes nothing."""
    is_idle = plan.after.n == plan.before.n and any(change.kind == "copies" for change in plan.changes)
    return [f"the cluster keeps {plan.after.n} replicas already, and that number cannot be lowered"] if is_idle else []


async def planned_quorums(plan: Plan, policies: PolicySurvey) -> tuple[int, list[PlannedQuorum]]:
    """Return the default w after a plan and, if it changes n, all quorums before and after. Raises ReadQuorumLost."""
    default = policies.default
    w = policies.default.at(plan.after.n).w
    if plan.after.n == plan.before.n:
        return w, []

    def numbers(policy: QuorumPolicy) -> tuple[int, int, int, int]:
        before = policy.at(plan.before.n)
        after = policy.at(plan.after.n)
        return before.r, before.w, after.r, after.w

    groups = {numbers(default): list[str]()}
    for name, policy in (await policies.by_bucket()).items():
        groups.setdefault(numbers(policy), []).append(name)
    return w, [
        PlannedQuorum(*group, group == numbers(default), len(names), names[:NAMED_BUCKETS_MAX])
        for group, names in groups.items()
    ]
