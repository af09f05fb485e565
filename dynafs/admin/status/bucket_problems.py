"""Which buckets cannot be read or written by their own quorums, and how to get them back."""

from collections.abc import Callable, Collection, Iterator
from contextlib import suppress
from typing import NamedTuple

from dynafs.admin.ring_changes.ring_report import has_voting_majority
from dynafs.admin.survey.node_health import Survey
from dynafs.admin.survey.remedies import WAIT_FOR_RING, give_up, named_buckets, recover_without
from dynafs.api.operating.status import Problem
from dynafs.background.rebalance.policy_survey import PolicySurvey
from dynafs.core.causality.stamp import hybrid_time
from dynafs.core.quorum import QuorumPolicy
from dynafs.core.ring.transition import Step
from dynafs.core.ring.view import RingView
from dynafs.errors import PolicyRefused, QuorumError
from dynafs.errors.names import name_list


class Failing(NamedTuple):
    """Which requests fail for at least some objects of a bucket."""

    read: bool
    listed: bool
    written: bool

    def __str__(self) -> str:
        if self.read:
            return "read or written" if self.written else "read"
        return " or ".join(name for name, fails in self._asdict().items() if fails)


async def with_quorums(survey: Survey, policies: PolicySurvey) -> Survey:
    """Return a survey with the quorums of all buckets, unless they cannot matter or cannot be read."""
    view = survey.view
    is_calm = survey.serving.issuperset(view.nodes) and not (view.out or _full(survey) or assuming_promises(survey))
    if is_calm or view.ring.n == 1 or not _are_enough(view, survey.serving, lambda n: policies.default.at(n).sources):
        return survey
    with suppress(QuorumError):
        return survey._replace(quorums=await policies.in_use())
    return survey


def assuming_promises(survey: Survey) -> set[str]:
    """Return the members that refuse stamps of the present, because they may have lost promises with a disk."""
    return {node for node, one in survey.reports.items() if one.status.lost_before > hybrid_time(one.status.wall_ms)}


def bucket_problems(survey: Survey) -> Iterator[Problem]:
    """Yield one problem for all buckets that have the same quorums, if too few nodes serve for them."""
    if survey.quorums is None:
        return
    view = survey.view
    groups: dict[QuorumPolicy, list[str]] = {}
    for name, policy in survey.quorums.buckets.items():
        groups.setdefault(policy, []).append(name)
    storing = _storing(survey)
    working = survey.serving & storing
    with_room = storing - _full(survey)
    missing = sorted(set(view.nodes) - working - view.vacated)
    for policy, names in groups.items():
        now = policy.at(view.n)
        who = f"{named_buckets(names)} (r={now.r}, w={now.w})"
        if any(failing := _failing(survey, policy, storing)):
            text = f"some objects of {who} cannot be {failing} without {name_list(missing)}"
            yield Problem("unavailable", text + _lowering(survey, names, now, working))
        elif now.w > survey.quorums.default.at(view.n).w and _failing(survey, policy, with_room).written:
            text = f"uploads to {who} fail while the disk of {name_list(_full(survey))} is full"
            yield Problem("unavailable", text + _lowering(survey, names, now, with_room))


def needs_recovery(survey: Survey) -> bool:
    """Return whether the members that serve are known to be too few as sources of a ring change."""
    rings = (survey.view.state.ring, survey.view.ring)
    return survey.quorums is not None and any(survey.quorums.unmet_sources(one, survey.serving) for one in rings)


def removal_of(survey: Survey, node: str) -> str:
    """Return the commands that the ring accepts for giving up a dead member, empty if it is being removed."""
    state = survey.view.state
    if node in state.joiners and has_voting_majority(state, survey.reports):
        return "run `dynafs ring cancel`"
    is_stuck = needs_recovery(survey) or not has_voting_majority(state, survey.reports)
    if is_stuck and survey.quorums:
        return recover_without(state, survey.serving, survey.quorums)
    return give_up(state, node)


def way_out(survey: Survey, node: str) -> str:
    """Return how buckets that wait for a dead member can do without it, as the end of the advice to bring it back."""
    view = survey.view
    if survey.quorums is None or node in view.vacated or node in survey.shut_out or view.state.keys.is_expelled(node):
        return ""
    removal = removal_of(survey, node)
    if not view.is_stable and not needs_recovery(survey) and node not in view.state.joiners:
        can_end = view.state.step is Step.SWITCHED or node not in view.ring.zones or node in view.ring.vacated
        removal = WAIT_FOR_RING if can_end else f"run `dynafs ring cancel`, then {removal}"
    return f"; if it is permanently gone, {removal}"


def _full(survey: Survey) -> set[str]:
    return {node for node, one in survey.reports.items() if one.status.is_full}


def _storing(survey: Survey) -> set[str]:
    """Return the members that confirm writes. One that refills does so before it answers reads."""
    refilling = {node for node, one in survey.reports.items() if one.is_refilling and node not in survey.view.away}
    nodes = survey.serving | (refilling - assuming_promises(survey))
    return {node for node in nodes if not survey.healths[node].is_failed}


def _are_enough(view: RingView, nodes: Collection[str], needed_at: Callable[[int], int]) -> bool:
    return all(len(owners.intersection(nodes)) >= needed_at(len(owners)) for owners in view.owner_sets)


def _failing(survey: Survey, policy: QuorumPolicy, storing: set[str]) -> Failing:
    view = survey.view
    serving = survey.serving
    can_ask = _are_enough(view, serving, lambda n: policy.at(n).readers)
    if policy.is_available:
        now = policy.at(view.n)
        readers, writers = _fewest_with_fallbacks(survey, storing | assuming_promises(survey))
        return Failing(read=readers < now.r, listed=not can_ask, written=readers < now.r or writers < now.w)
    can_write = can_ask and _are_enough(view, storing, lambda n: policy.at(n).w)
    return Failing(read=not can_ask, listed=not can_ask, written=not can_write)


def _fewest_with_fallbacks(survey: Survey, storing: set[str]) -> tuple[int, int]:
    """Return the fewest nodes that answer a read, and that store a write, in any partition of an available bucket."""
    view = survey.view
    serving = survey.serving
    up = survey.reports.keys() - survey.silent.keys() - view.out
    readers = writers = view.ring.n
    for partition in range(view.partition_count):
        owners = view.owners_of(partition)
        live = [node for node in (*owners, *view.fallbacks_of(partition)) if node in up]
        readers = min(readers, len(serving.intersection(live[: len(owners)])))
        writers = min(writers, len(storing.intersection(live)))
    return readers, writers


def _lowering(survey: Survey, buckets: list[str], policy: QuorumPolicy, nodes: set[str]) -> str:
    """Return the command that lets a bucket go on with these nodes, empty if the cluster would refuse it."""
    view = survey.view
    assert survey.quorums is not None
    left = min(len(owners & nodes) for owners in view.owner_sets)
    w = min(policy.w, left)
    r = min(policy.r if policy.is_available else max(policy.r, policy.n + 1 - w), left)
    if left < survey.quorums.default.at(view.n).readers or view.ring.n != view.n:
        return ""
    try:
        QuorumPolicy(policy.n, r, w, policy.is_available).check_change(policy.r, policy.w_min or policy.w)
    except PolicyRefused:
        return ""
    options = "".join(f" --{name} {new}" for name, old, new in (("r", policy.r, r), ("w", policy.w, w)) if new != old)
    others = ", and the same for the others" if len(buckets) > 1 else ""
    return options and f"; to go on with fewer nodes, run `dynafs quorum {buckets[0]}{options}`{others}"
