"""The next step of `dynafs status`.

Rule: the advice to wait is the last resort. It gives way to the fix for whatever holds up repairs, even if that is
only a warning, and to the error of a repair that has stalled (`jobs.headway`).

Wording: every advice begins with the likely step, in one short sentence. Reasons, later steps and rarer cases follow,
each after a semicolon, where the command starts a new line and the console folds them away.
"""

from collections.abc import Sequence

from dynafs.admin.survey.node_health import Survey
from dynafs.admin.survey.remedies import WAIT
from dynafs.api.operating.status import Problem

SELF_REPAIR = f"{WAIT}: the cluster repairs this by itself"
#: Clients' writes give these jobs work at any time, so their progress says nothing about another repair.
_EVERYDAY_JOBS = ("handoff", "anti-entropy")
NAMED_STALLS_MAX = 3


def next_step(survey: Survey, problems: Sequence[Problem], blockers: Sequence[Problem]) -> str:
    """Return what to do about some problems, among which a cause stands before its effects.

    blockers: those that can hold up a repair.
    """
    urgent = [one for one in problems if one.level != "warning"] or problems
    first = next((one.action for one in urgent if one.action), "")
    # What follows a machine that is starting may be its effects.
    is_starting = bool(survey.starting) and first.startswith(WAIT)
    if step := _first_advice(blockers if is_starting else [*urgent, *blockers]) or stall_step(survey):
        return step
    is_moving = any(one.moving for one in survey.healths.values())
    return first or ("" if is_moving else _first_advice(problems)) or SELF_REPAIR


def _first_advice(problems: Sequence[Problem]) -> str:
    return next((one.action for one in problems if one.action and not one.action.startswith(WAIT)), "")


def stall_step(survey: Survey) -> str:
    """Return what repairs are stuck on; empty if none is, or if they may be waiting for one that makes progress."""
    moving = {job for one in survey.healths.values() for job in one.moving}
    stalls = [(node, job) for node, one in survey.healths.items() for job in one.stalled if job not in moving]
    if not stalls or moving.difference(_EVERYDAY_JOBS):
        return ""
    stalls = sorted(stalls, key=lambda one: one[1] in _EVERYDAY_JOBS)[:NAMED_STALLS_MAX]
    causes = [f"the job {job} on {node} ({survey.healths[node].stalled[job]})" for node, job in stalls]
    commands = ", ".join(f"`dynafs jobs --node {node} --start {job}`" for node, job in stalls)
    return f"remove what blocks {'; likewise for '.join(causes)}; then run {commands}"
