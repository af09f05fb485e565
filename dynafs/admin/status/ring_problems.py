"""The problems of a cluster, each with its remedy: what `ring check` lists, and what `status` builds on."""

import shlex
from collections.abc import Iterator, Mapping, Sequence
from statistics import median_low

from dynafs.admin.ring_changes.ring_report import has_voting_majority, unreadable_partitions
from dynafs.admin.status.bucket_problems import bucket_problems, removal_of, way_out
from dynafs.admin.status.link_problems import dialled
from dynafs.admin.survey.disk_status import disk_problems
from dynafs.admin.survey.node_health import Directory, Survey
from dynafs.admin.survey.node_status import NodeReport
from dynafs.admin.survey.remedies import IF_MOVED
from dynafs.admin.survey.rollback_report import remount_or_replace
from dynafs.api.operating.status import Level, Problem
from dynafs.cluster.membership.ring_register import KeyRefusal
from dynafs.cluster.replica.gains import stops_at_soft_mark
from dynafs.config import split_address
from dynafs.core.access.provider import PROVIDER_PREFIX
from dynafs.core.ring.ring import disk_count
from dynafs.core.ring.view import RingView
from dynafs.errors import PeerUnreachable
from dynafs.errors.counts import counted
from dynafs.errors.names import by_name, in_order, name_list

#: Access keys that a problem names; `dynafs key list` has all.
NAMED_KEYS_MAX = 10


def ring_problems(survey: Survey, *, has_quorum: bool, clock_skew_ms_max: int) -> list[Problem]:
    """Return what an operator should look after."""
    view = survey.view
    reports = survey.reports
    found = [] if has_quorum else [_outage(view, reports)]
    found += _decision_problems(survey, has_quorum=has_quorum)
    found += _starts(survey)
    found += _waits_for_joiners(survey)
    stopped = list(bucket_problems(survey))
    found += _absences(survey, has_quorum=has_quorum, stops_buckets=bool(stopped))
    found += stopped
    answering = _answering(survey)
    found += _drained(view, answering)
    found += _waits_for_room(view, answering)
    for node, report in answering.items():
        found += _node_problems(node, report, survey)
    found += _disagreements(answering, clock_skew_ms_max, view)
    return [*found, *_placement_problems(view)]


def ring_blockers(survey: Survey, *, has_quorum: bool, clock_skew_ms_max: int) -> Iterator[Problem]:
    """Yield those of the problems that can keep a ring change or a refill from ever ending."""
    starting = {node for nodes in survey.starting.values() for node in nodes}
    # A node that is opening its disk may bring the vote that is missing.
    if not any(one.problem and node in starting for node, one in survey.reports.items()):
        yield from _decision_problems(survey, has_quorum=has_quorum)
    yield from _waits_for_room(survey.view, _answering(survey))
    yield from _disagreements(_answering(survey), clock_skew_ms_max, survey.view)


def _answering(survey: Survey) -> dict[str, NodeReport]:
    lost = survey.view.state.lost
    return {node: one for node, one in by_name(survey.reports) if not one.problem and node not in lost}


def refusal_problem(refusal: KeyRefusal) -> Problem:
    """Return why this node is shut out."""
    text = f"this node is shut out: {refusal.reason}. `dynafs ring check` at {refusal.by} shows what to do"
    return Problem("unavailable", text, f"run `dynafs status` at {refusal.by}")


def access_key_problems(unreadable: Sequence[str]) -> list[Problem]:
    """Return which access keys were sealed with another cluster secret."""
    if not unreadable:
        return []
    more = len(unreadable) - NAMED_KEYS_MAX
    named = ", ".join(unreadable[:NAMED_KEYS_MAX]) + (f" and {more} more in `dynafs key list`" if more > 0 else "")
    remedy = "Set the former secret as cluster.secret_previous; if it is lost, run `dynafs key reissue ID` for each"
    for name in (one.removeprefix(PROVIDER_PREFIX) for one in unreadable if one.startswith(PROVIDER_PREFIX)):
        # Its record holds the client secret, which only the provider knows.
        remedy += f"; for {PROVIDER_PREFIX}{name}, run `dynafs oidc set {name} --secret-file FILE` instead"
    return [
        Problem("warning", f"access keys that cannot be opened with this cluster.secret: {named}. {remedy}", remedy)
    ]


def room_problems(full: Sequence[str], advice: Mapping[str, str]) -> list[Problem]:
    """Return a problem for each node that has reached storage.hard_mark, and so takes no new contents.

    advice: for each node, what frees most of its disk.
    """
    effect = "it misses new replicas, and uploads get 507 once too few nodes have room; free space or add nodes"
    return [
        Problem(
            "degraded",
            f"the disk of {node} is full: {effect}",
            advice.get(node) or f"free space on the disk of {node}, or add a disk",
        )
        for node in in_order(full)
    ]


def detour_problems(detours: Mapping[str, tuple[str, str]]) -> list[Problem]:
    """Return a warning for each peer that answers only at a guessed address.

    detours: for each such peer, its own address and the guessed one.
    """
    problems = []
    for node, (own, guessed) in by_name(detours):
        text = f"{node} does not answer at its address {own}, only at {guessed}; clients may not find it"
        action = f"restart {node} with --advertise {split_address(guessed)[0]}, or make {own} lead to it"
        problems.append(Problem("warning", text, action))
    return problems


def _outage(view: RingView, reports: Mapping[str, NodeReport]) -> Problem:
    cause = "too few of their replica nodes serve, or this node is resyncing"
    if short := unreadable_partitions(view, reports):
        cause = f"{counted(short, 'partition has', 'partitions have')} too few fragments on intact nodes"
    return Problem("unavailable", f"broken: some objects cannot be read or written: {cause}")


def _decision_problems(survey: Survey, *, has_quorum: bool) -> Iterator[Problem]:
    """Yield whether the ring is being recovered, cannot change, or may need a recovery."""
    state = survey.view.state
    reports = survey.reports
    excused = {*survey.view.state.lost, *survey.shut_out}
    can_decide = has_voting_majority(state, reports)
    if state.is_recovery:
        yield Problem("degraded", "the ring is being recovered: `dynafs ring transfers` shows how far")
    elif not can_decide:
        yield Problem(
            "warning", f"the ring cannot change: too few of {name_list(state.voters)} are up and able to vote"
        )
    absent = [node for node, report in reports.items() if report.problem and node not in excused]
    if absent and (state.is_recovery or not can_decide or not has_quorum):
        text = (
            f"bring back {name_list(absent)}; start each, and {IF_MOVED}; "
            "only if that is impossible, see `dynafs ring recover --help`"
        )
        yield Problem("warning", text, text)


def _starts(survey: Survey) -> Iterator[Problem]:
    for machine, nodes in by_name(survey.starting):
        is_held_up = any(one.newcomer not in nodes for one in survey.view.state.staged) and any(
            node not in survey.view.nodes for node in nodes
        )
        action = "run `dynafs ring commit` or `dynafs ring clear`; new disks wait for the staged changes"
        text = f"machine {machine} is still starting; not ready yet: {name_list(nodes)}"
        yield Problem("warning", text, action if is_held_up else f"wait for {machine}")


def _absences(survey: Survey, *, has_quorum: bool, stops_buckets: bool) -> Iterator[Problem]:
    """Yield the machines, disks and nodes that do not answer, each as a whole where it is gone as a whole."""
    view = survey.view
    reports = survey.reports
    directories = survey.directories
    down = {node for node, one in reports.items() if one.problem}
    left = down - set(view.state.lost)
    working = "buckets with the default quorums work" if stops_buckets else "reads and writes go on"

    def absence(what: str, nodes: Sequence[str], action: str, cause: str = "") -> Problem:
        left.difference_update(nodes)
        effects = [working] if has_quorum else []
        action += way_out(survey, nodes[0]) if stops_buckets or not has_quorum else ""
        if waiting := sum(survey.hints[node] for node in nodes):
            effects.append(f"{_changes(waiting)} {'waits' if waiting == 1 else 'wait'} for it")
        is_healed = view.vacated.issuperset(nodes)
        effects += _out_in_words(view, nodes)
        code = reports[nodes[0]].problem
        state = cause or ("cannot be reached" if code == PeerUnreachable.code else f"does not answer ({code})")
        text = f"{what} {state}" + (f"; {', '.join(effects)}" if effects else "")
        text += "" if cause else dialled(survey, nodes)
        text += _down_since(survey, nodes[0])
        return Problem("warning" if is_healed else "degraded", text, action)

    for node, action, cause in _exclusions(survey, in_order(left)):
        yield absence(node, [node], action, cause)
    for machine, nodes in view.machines.items():
        if left.issuperset(nodes):
            yield absence(
                f"machine {machine}",
                nodes,
                f"start the machine {machine}; if it is running, check its network; {IF_MOVED}",
            )
        by_directory: dict[Directory, list[str]] = {}
        for node in (one for one in nodes if one in left and one in directories):
            by_directory.setdefault(directories[node], []).append(node)
        for directory, names in by_directory.items():
            if directory.problem:
                cause = f"{'has failed' if directory.has_failed else 'cannot be used'}: {directory.problem}"
                action = f"on {machine}, {_remedy(directory, view.ring.n)}"
                yield absence(f"the disk {directory.path} of {machine}", names, action, cause)
        for node in [one for one in nodes if one in left]:
            if node in survey.starting.get(machine, ()):
                yield absence(node, [node], f"wait for {machine}", "is opening its disk")
                continue
            yield absence(node, [node], f"read in the log of {machine} why {node} does not run")
    for node in in_order(left):
        if_lost = f"if its disk is lost, see `dynafs join-token --replace {node}`"
        yield absence(node, [node], f"start {node}; if it is running, check its network; {IF_MOVED}; {if_lost}")


def _exclusions(survey: Survey, nodes: Sequence[str]) -> Iterator[tuple[str, str, str]]:
    """Yield (node, action, cause) for those of the absent nodes that the others refuse."""
    for node in nodes:
        if survey.view.state.keys.is_expelled(node):
            yield node, removal_of(survey, node), "was expelled"
        elif node in survey.shut_out:
            # The nodes that refuse it report the remedy.
            yield node, "", "is shut out because of its key"


def _down_since(survey: Survey, node: str) -> str:
    outage = survey.timetables.outage(node)
    return f"; {outage}" if outage and node not in survey.shut_out else ""


def _out_in_words(view: RingView, nodes: Sequence[str]) -> list[str]:
    if view.vacated.issuperset(nodes):
        return ["its data has been rebuilt on the others"]
    return ["it is out"] if view.out.issuperset(nodes) else []


def _remedy(directory: Directory, n: int) -> str:
    if directory.cure:
        return directory.cure
    command = f"`dynafs machine init-disk {shlex.quote(directory.path)}`"
    remedy = f"mount the disk of {directory.path} again; if it is broken, replace it and run {command}"
    if n > 1:
        return remedy
    return (
        f"{remedy}, which gives up its objects, because it had their only replica; "
        "a store imported from MinIO can instead start afresh from MinIO's files: see `dynafs minio set-aside --help`"
    )


def _drained(view: RingView, answering: Mapping[str, NodeReport]) -> Iterator[Problem]:
    left = [node for node, one in answering.items() if one.status.is_draining]
    for machine, nodes in view.machines.items():
        if (up := answering.keys() & nodes) and up.issubset(left):
            left = [node for node in left if node not in up]
            command = f"`dynafs machine resume {machine}`"
            text = f"machine {machine} is being drained; {command} ends that"
            yield Problem("warning", text, f"finish the maintenance of {machine}, or run {command}")
    for node in left:
        command = f"`dynafs node resume {node}`"
        text = f"{node} is being drained; {command} puts it back into service"
        yield Problem("warning", text, f"finish the maintenance of {node}, or run {command}")


def _waits_for_joiners(survey: Survey) -> Iterator[Problem]:
    starting = {node for nodes in survey.starting.values() for node in nodes}
    if down := name_list(one for one in survey.view.state.joiners if one in survey.silent and one not in starting):
        action = f"bring back {down}, or take the change back with `dynafs ring cancel`"
        yield Problem("degraded", f"the ring change waits for {down}, whose join is not complete: {action}", action)


def _waits_for_room(view: RingView, answering: Mapping[str, NodeReport]) -> Iterator[Problem]:
    for node in (node for node, one in answering.items() if one.status.waits_for_room):
        ways = [f"free space on the disk of {node}"]
        if stops_at_soft_mark(view.state) and not answering[node].status.is_full:
            # With staged changes, the command would be about those.
            first = "`dynafs ring clear`, then " if view.state.staged else ""
            ways.append(f"let it fill up to storage.hard_mark with {first}`dynafs ring commit --force`")
        if not view.state.is_recovery:
            ways.append("run `dynafs ring cancel` and add a disk")
        mark = "hard" if answering[node].status.is_full else "soft"
        action = "; or ".join(ways)
        text = f"the ring change waits for room on {node}, whose disk is above storage.{mark}_mark: {action}"
        yield Problem("warning", text, action)


def _changes(count: int) -> str:
    return "1 change" if count == 1 else f"{count:,} changes"


def _node_problems(node: str, report: NodeReport, survey: Survey) -> Iterator[Problem]:
    yield from disk_problems(node, report.status.disk)
    level: Level = "warning" if node in survey.view.vacated else "degraded"
    if survey.healths[node].is_failed:
        action = f"for {survey.directories[node].path}: {remount_or_replace(node)}"
        yield Problem(level, report.status.disk_problem, action)
        return
    if node in survey.view.away and not report.status.disk_problem:
        job = next((one for one in survey.healths[node].jobs if one.name == "return"), None)
        why = f"; it waits: {job.last_error}" if job is not None and job.last_error else ""
        yield Problem(level, f"{node} is back, and reviews its records before it serves again{why}")
    elif report.status.disk_problem:
        # A node that catches up needs only its peers, and one that is down is a problem of its own.
        yield Problem("degraded", report.status.disk_problem, "" if report.is_refilling else report.status.disk_problem)
    elif report.status.founding_wait:
        yield Problem("degraded", report.status.founding_wait)
    elif not report.status.is_whole or report.transfer_of("refill"):
        yield Problem("degraded", f"{node} lost its disk and is being resynced: `dynafs ring status` shows how far")
    elif report.status.coding.is_refilling:
        text = f"{node} lost its disk and is rebuilding its fragments: `dynafs ring status` shows how far"
        yield Problem("degraded", text)
    if waiting := survey.hints[node]:
        text = f"{node} is getting {_changes(waiting)} that it missed: `dynafs hints status` shows how far"
        yield Problem("degraded", text)


def _disagreements(answering: Mapping[str, NodeReport], clock_skew_ms_max: int, view: RingView) -> Iterator[Problem]:
    """Yield the nodes that differ from the rest, which may be the one that is asked."""
    if not answering:
        return
    newest = max(one.status.version for one in answering.values())
    offsets_ms = view.state.weighted({node: one.clock_offset_ms for node, one in answering.items()})
    is_apart = max(offsets_ms) - min(offsets_ms) > clock_skew_ms_max // 2
    for node, one in answering.items():
        if one.status.version != newest and node not in view.away:
            yield Problem("warning", f"{node} has version {one.status.version} of the ring, others have {newest}")
        ahead_ms = one.clock_offset_ms - median_low(offsets_ms)
        if is_apart and abs(ahead_ms) > clock_skew_ms_max // 4:
            side = "ahead of" if ahead_ms > 0 else "behind"
            text = f"the clock of {node} is {abs(ahead_ms)} ms {side} the others; set it right"
            yield Problem("warning", text, f"synchronize the clock of {node}, for example with NTP")


def _placement_problems(view: RingView) -> Iterator[Problem]:
    zones = view.ring.zones
    disks = view.ring.disks
    crowded = sum(len({zones[node] for node in owners}) < view.ring.n for owners in view.ring.owners)
    if crowded and len({zones[node] for node in zones if node not in view.ring.vacated}) >= view.ring.n:
        text = f"{crowded} partitions have two replicas in one zone; give the zones similar weights"
        commands = "`dynafs ring stage weight NODE WEIGHT`, then `dynafs ring commit`"
        yield Problem("warning", text, f"give the zones similar weights; run {commands}")
    shared = sum(len({disks[node] for node in owners}) < view.ring.n for owners in view.ring.owners)
    # With too few disks no change helps, and scripts that wait for `ring check` would hang. `status` says it.
    if shared and disk_count(view.ring.members) >= view.ring.n:
        text = f"{shared} partitions have two replicas on one disk; the next change of the ring separates them"
        member = view.ring.members[0]
        commands = f"`dynafs ring stage weight {member.node} {member.weight:g}`, then `dynafs ring commit`"
        yield Problem("warning", text, f"make any change of the ring; for example, run {commands}")
