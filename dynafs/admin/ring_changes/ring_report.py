"""What operators read about the ring: the status of every member, and what those that answer can do."""

from collections.abc import Mapping

from dynafs.admin.survey.node_health import Directory, Survey
from dynafs.admin.survey.node_status import NodeReport
from dynafs.api.operating.ring import MemberStatus, TransferProgress
from dynafs.core.ring.safety import undecodable
from dynafs.core.ring.transition import RingState, Step
from dynafs.core.ring.view import RingView
from dynafs.errors.names import in_order

#: Partitions of one node that are listed as not transferred yet.
PENDING_MAX = 1024
#: The part of a node's progress that its records stand for. Chunks and fragments share the rest.
RECORDS_SHARE = 0.1


def member_statuses(survey: Survey, trips_s: Mapping[str, float]) -> list[MemberStatus]:
    """Return the status of every node that owns, or will own, anything.

    trips_s: the round-trip time to each peer.
    """
    view = survey.view
    before = {member.node: member for member in view.state.ring.members}
    after = {member.node: member for member in view.ring.members}
    rows = []
    for node in in_order(view.nodes):
        member = after.get(node) or before[node]
        report = survey.reports[node]
        if view.state.step is Step.STABLE:
            phase = "N"
        else:
            phase = "J" if node not in before else "L" if node not in after else "M"
        owned = view.ring.loads.get(node, 0)
        space = report.status.disk.space
        directory = survey.directories.get(node, Directory(""))
        outage = survey.timetables.outage(node) if report.problem else None
        rows.append(
            MemberStatus(
                node,
                ("D" if report.problem else "U") + phase,
                member.zone,
                member.weight,
                report.status.is_draining,
                report.status.started_ms,
                owned,
                owned / (view.partition_count * view.ring.n),
                report.status.stored_bytes,
                report.status.epoch,
                report.status.version,
                report.clock_offset_ms,
                report.status.http,
                report.problem,
                dead_bytes=report.status.disk.dead_bytes,
                disk_bytes=space.total_bytes if space else None,
                free_bytes=space.free_bytes if space else None,
                index_free_bytes=space.index_free_bytes if space else None,
                saved_bytes=report.status.disk.saved_bytes,
                transfers=list(report.transfers),
                machine=member.machine,
                disk=member.disk,
                slots=view.ring.slot_loads[node],
                fragment_bytes=report.forms.fragment_bytes if report.status.disk.forms else None,
                round_trip_ms=round(1000 * trips_s[node], 1) if node in trips_s else None,
                path=directory.path,
                path_problem=directory.problem if report.problem else "",
                is_refilling=report.is_refilling,
                is_shut_out=node in survey.shut_out,
                waits_for_room=report.status.waits_for_room,
                absence="out" if node in view.out else "returning" if node in view.away else "",
                is_vacated=node in view.vacated,
                release=survey.releases.get(node, ""),
                down_since_unix_ms=outage.since_ms if outage else 0,
                may_be_down_longer=outage is not None and not outage.is_seen,
            )
        )
    return rows


def transfer_progress(
    state: RingState, node: str, pulled: list[int] | None, reports: Mapping[str, NodeReport]
) -> TransferProgress:
    """Return how far a node is that gains partitions.

    pulled: the partitions that it has completely, or None if it has not said.
    """
    wanted = state.gains(node)
    pending = sorted(set(wanted).difference(pulled or ()))
    report = reports.get(node, NodeReport())
    transfer = report.transfer_of("ring")
    middle = (1 + RECORDS_SHARE) / 2 if state.fills(node) else 1
    spans = {"records": (0, RECORDS_SHARE), "chunks": (RECORDS_SHARE, middle), "fragments": (middle, 1)}
    start, end = spans.get(transfer.phase if transfer else "", (0, 0))
    of_pending = start + (end - start) * transfer.progress if transfer else 0
    return TransferProgress(
        node,
        len(wanted),
        None if pulled is None else len(wanted) - len(pending),
        pending[:PENDING_MAX],
        transfer,
        report.status.waits_for_room,
        1 - (1 - of_pending) * len(pending) / len(wanted),
    )


def unreadable_partitions(view: RingView, reports: Mapping[str, NodeReport]) -> int:
    """Return the number of partitions whose coded chunks cannot be relied on to decode now."""
    return undecodable(view.reading_ring, {node for node, one in reports.items() if one.is_intact})


def has_voting_majority(state: RingState, reports: Mapping[str, NodeReport]) -> bool:
    """Return whether the nodes that have reported can decide the next ring state by majority."""
    voting = {node for node, report in reports.items() if not report.problem and report.status.is_voting}
    return state.is_majority(voting)
