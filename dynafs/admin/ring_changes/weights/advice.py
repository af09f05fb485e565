"""What the status advises when weights by size would give more room."""

from collections.abc import Iterator

from dynafs.admin.ring_changes.capacity import capacity_of
from dynafs.admin.space.advice import ENOUGH_SHARE
from dynafs.admin.survey.node_health import Survey
from dynafs.admin.survey.remedies import REVIEW_STAGED, WAIT
from dynafs.api.operating.status import Problem
from dynafs.api.sizes import human_size

STAGE_WEIGHTS = "run `dynafs ring stage weights`, then `dynafs ring commit`"


def weight_advice(survey: Survey) -> str:
    """Return the advice for a healthy cluster, empty if its weights are good enough."""
    has_gain = capacity_of(survey.view, survey.reports).reweighted_fits_bytes is not None
    return f"to use the room on the larger disks, {STAGE_WEIGHTS}" if has_gain else ""


def weight_problems(survey: Survey) -> Iterator[Problem]:
    """Yield the weights as the cause, if they let a disk pass a mark while others have room."""
    is_full = any(one.status.is_full for one in survey.reports.values())
    if not is_full and not any(one.watermark for one in survey.healths.values()):
        return
    if room_bytes := capacity_of(survey.view, survey.reports).reweighted_fits_bytes:
        text = f"the disks fill unevenly: with weights by size, about {human_size(room_bytes)} more would fit"
        action = REVIEW_STAGED if survey.view.state.staged else STAGE_WEIGHTS
        yield Problem("degraded" if is_full else "warning", text, action)


def shrinking_advice(survey: Survey) -> dict[str, str]:
    """Return {node: what to do if it is full} for the nodes that a change of the ring is relieving."""
    before = survey.view.state.ring
    after = survey.view.state.newest
    return dict(_freeing_advice(survey)) | {
        node: f"{WAIT}: {node} gives up data when the ring has changed; `dynafs ring transfers` shows how far"
        for node, load in after.loads.items()
        if load < before.loads.get(node, 0) and not survey.reports[node].status.waits_for_room
    }


def _freeing_advice(survey: Survey) -> Iterator[tuple[str, str]]:
    for node, report in survey.reports.items():
        size_bytes = sum(report.freeing.values())
        space = report.status.disk.space
        if size_bytes and space and size_bytes >= ENOUGH_SHARE * space.total_bytes:
            yield node, f"{WAIT}: {node} is freeing {human_size(size_bytes)} of data that has moved to other nodes"
