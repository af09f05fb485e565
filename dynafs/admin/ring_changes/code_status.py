"""The erasure code in the status of the ring: how far the conversion is, and what it waits for."""

from collections.abc import Mapping

from dynafs.admin.ring_changes.code_plan import tolerance_of
from dynafs.admin.survey.node_status import NodeReport
from dynafs.api.operating.coding import CodeStatus
from dynafs.core.ring.view import RingView
from dynafs.errors.names import name_list


def code_status(view: RingView, reports: Mapping[str, NodeReport]) -> CodeStatus | None:
    """Return None if the ring has no code and no fragment is left."""
    if not view.has_holders:
        return None
    # A vacated member converts nothing. Only the conversion back waits for it, since it may return with fragments.
    excused = view.vacated if view.ring.code else ()
    left = {node: _left_bytes(view, one) for node, one in reports.items() if node not in excused}
    unfinished = {node: reports[node] for node in sorted(left) if left[node] != 0}
    waits = [] if view.is_stable else ["the ring is changing"]
    by_reason: dict[str, list[str]] = {}
    for node, one in unfinished.items():
        by_reason.setdefault(_obstacle(one), []).append(node)
    waits += [f"{name_list(nodes)}: {reason}" for reason, nodes in by_reason.items() if reason]
    transfers = [one.transfer_of("conversion") for one in unfinished.values()]
    times = [one.left_s for one in transfers if one and one.left_s is not None]
    return CodeStatus(
        view.ring.code,
        tolerance_of(view.reading_ring, reports),
        is_converted=view.is_coding and not unfinished,
        left_bytes=None if None in left.values() else sum(filter(None, left.values())),
        left_s=None if waits else max(times, default=None),
        waits=waits,
    )


def _left_bytes(view: RingView, report: NodeReport) -> int | None:
    # A node that has not reached this ring speaks of the conversion before.
    return report.status.coding.left_bytes if report.status.epoch == view.ring.epoch else None


def _obstacle(report: NodeReport) -> str:
    return "no response" if report.problem else report.status.coding.obstacle
