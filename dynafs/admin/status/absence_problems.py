"""What `dynafs status` says about going on without a member: what waits for it, and what happens next."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from dynafs.admin.ring_changes.ring_report import has_voting_majority
from dynafs.admin.status.bucket_problems import needs_recovery, removal_of
from dynafs.admin.survey.node_health import Survey
from dynafs.admin.survey.remedies import NAMED_BUCKETS_MAX, named_buckets
from dynafs.admin.survey.timetable import utc_minute
from dynafs.api.operating.status import Problem
from dynafs.core.quorum import QuorumPolicy
from dynafs.core.ring.absence import can_vacate, is_healing_change, why_needed
from dynafs.errors.names import in_order, name_list

TURN_ON = "run `dynafs ring healing on`"


class HealingRules(NamedTuple):
    """The conditions under which the cluster heals itself.

    is_on: whether self-healing is on; see `AbsenceKeeper`.
    quorum: the cluster's default quorum.
    unmet: the members that the cluster was founded without, and has not met since.
    """

    is_on: bool
    quorum: QuorumPolicy
    unmet: Sequence[str] = ()


def absence_problems(survey: Survey, rules: HealingRules) -> Iterator[Problem]:
    """Yield what members that are gone hold up. That they are gone is among the problems of the ring."""
    view = survey.view
    state = survey.view.state
    gone = [
        node
        for node in in_order(view.required)
        if (survey.reports[node].problem or survey.healths[node].is_failed) and node not in state.lost
    ]
    gone = [node for node in gone if node not in rules.unmet]
    if able := [node for node in gone if not why_needed(state, node, rules.quorum.needed_at)]:
        text = f"garbage collection and some changes of settings wait for {name_list(able)}"
        if obstacle := _obstacle(survey):
            yield Problem("warning", f"{text}; no member can go out {obstacle}")
        elif rules.is_on:
            when = _about(max(map(survey.timetables.out_at_ms, able)))
            yield Problem("warning", f"{text} until self-healing steps in{when}, or `dynafs ring out {able[0]}`")
        else:
            action = f"{TURN_ON}, or `dynafs ring out {able[0]}`"
            yield Problem("warning", f"{text}, since self-healing is off; to go on without, {action}", action)
    unhealed = in_order(view.out.difference(view.vacated, state.joiners))
    if unhealed and (problem := _rebuild_problem(survey, unhealed, rules)):
        yield problem
    if is_healing_change(state) and (back := sorted(set(state.ring.vacated) - set(view.ring.vacated))):
        yield Problem("warning", f"data is moving back to {name_list(back)}: `dynafs ring transfers` shows how far")


def _rebuild_problem(survey: Survey, nodes: list[str], rules: HealingRules) -> Problem | None:
    view = survey.view
    data = f"the data of {name_list(nodes)}"
    if set(nodes).issubset(view.ring.vacated):
        return Problem("degraded", f"{data} is being rebuilt on the others: `dynafs ring transfers` shows how far")
    if set(nodes).isdisjoint(view.ring.zones):
        return None  # an operator's change moves it
    if unmet := [node for node in nodes if node in rules.unmet]:
        return Problem("degraded", f"{data} is not rebuilt, since the cluster has never met {name_list(unmet)}")
    if not can_vacate(view.ring, view.out):
        return Problem("degraded", f"{data} cannot be rebuilt: too few disks are left", "add a disk or a machine")
    return _pending_rebuild_problem(survey, nodes, rules)


def _pending_rebuild_problem(survey: Survey, nodes: list[str], rules: HealingRules) -> Problem | None:
    """Return when a rebuild for which there are enough disks begins, or what it waits for."""
    view = survey.view
    data = f"the data of {name_list(nodes)}"
    if obstacle := _obstacle(survey):
        return Problem("degraded", f"{data} cannot be rebuilt {obstacle}")
    if not rules.is_on:
        return Problem("degraded", f"{data} is not rebuilt, since self-healing is off", TURN_ON)
    if any(set(health.blocked_rebuild) == set(nodes) for health in survey.healths.values()):
        return None  # it is due, and that node says what stands in its way
    if needs_recovery(survey) and survey.quorums:
        at_risk = named_buckets(survey.quorums.at_risk(view.state.ring, survey.serving))
        return Problem("degraded", f"{data} is not rebuilt: it may include the only copy of an object in {at_risk}")
    when = _about(survey.timetables.rebuild_at_ms()) if view.is_stable else " when the ring has finished its change"
    return Problem("degraded", f"{data} will be rebuilt on the others{when}")


def _obstacle(survey: Survey) -> str:
    """Return what rules out every step of self-healing, as the end of a sentence; empty if nothing does."""
    if survey.view.state.is_recovery:
        return "during a recovery"
    return "" if has_voting_majority(survey.view.state, survey.reports) else "without a majority"


def _about(unix_ms: int) -> str:
    """Return a time as a remark, whose change is no news for webhooks (`notices.damper`)."""
    return f", at about {utc_minute(unix_ms)}" if unix_ms else ""


def hidden_problems(survey: Survey) -> list[Problem]:
    """Return the buckets that still wait for members which are out."""
    view = survey.view
    quorums = survey.quorums
    if not view.out or quorums is None:
        return []
    names = sorted(name for name, quorum in quorums.buckets.items() if quorum.may_hide_writes(quorums.default, view.n))
    if not names:
        return []
    named = ", ".join(names[:NAMED_BUCKETS_MAX]) + (" and more" if len(names) > NAMED_BUCKETS_MAX else "")
    text = (
        f"{name_list(view.out)} may have the only record of an object in {named}, which acknowledge writes at "
        "few nodes: these buckets cannot be deleted, and some of their space is not freed"
    )
    removal = removal_of(survey, min(view.out))
    return [Problem("warning", text, removal and f"bring back {min(view.out)}; to give it up instead, {removal}")]
