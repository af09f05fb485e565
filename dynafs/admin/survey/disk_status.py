"""The health of a node's disk: what the node reports, and what `ring check` makes of it."""

from dynafs.admin.survey.remedies import RESTORE_LOST
from dynafs.api.operating.status import Problem
from dynafs.core.wire.messages.ring import DiskStatus
from dynafs.errors import StoreError
from dynafs.local.observe.failures import sendable
from dynafs.local.ports import Store

#: Quarantined chunks are counted up to this number.
QUARANTINED_MAX = 1000


def disk_status(store: Store, dead_bytes: int | None) -> DiskStatus:
    """Return the status of this node's disk."""
    sizes = store.space(), store.saved_bytes(), store.chunk_forms()
    try:
        # The read also shows whether the index works.
        quarantined = min(store.damaged_chunks(), QUARANTINED_MAX) if store.scan_quarantine(b"", 1) else 0
    except StoreError:
        return DiskStatus(dead_bytes, 0, store.index_state() or "failing", *sizes)
    return DiskStatus(dead_bytes, quarantined, store.index_state(), *sizes)


def has_index_fault(disk: DiskStatus) -> bool:
    """Return whether the index or its disk is at fault. A node reports an obstacle itself."""
    return disk.index not in ("", "obstructed")


def obstacle_problems(node: str, store: Store) -> list[Problem]:
    """Return what keeps this node from creating files."""
    # What is in the place of a directory that has gone is not the node's.
    if store.progress.failure or (obstacle := store.obstacle()) is None:
        return []
    return [Problem("degraded", sendable(obstacle.text), sendable(f"on {node}, {obstacle.cure}"))]


def disk_problems(node: str, disk: DiskStatus) -> list[Problem]:
    """Return what is wrong with a node's disk, each with its remedy."""
    found = []
    if disk.index == "damaged":
        text = f"the index of {node} is damaged: stop the node and run `dynafs storage rebuild-index`"
        action = (
            f"stop {node} or its machine, and run `dynafs storage rebuild-index`; give it the same --data or --config"
        )
        found.append(Problem("degraded", text, action))
    elif has_index_fault(disk):
        text = f"the last write to the index of {node} failed: its log has the disk's error"
        found.append(Problem("degraded", text, f"check the disk of {node}; its log has the error"))
    if disk.quarantined:
        count = f"{disk.quarantined}{' or more' if disk.quarantined >= QUARANTINED_MAX else ''}"
        retry = f"`dynafs jobs --node {node} --start scrub`"
        text = f"{node} has damaged chunks ({count}): {retry} retries them, `dynafs lost` lists lost objects"
        rest = f"if some stay damaged, {RESTORE_LOST}; if nothing is listed, run `dynafs space reclaim`"
        found.append(Problem("degraded", text, f"run {retry}; also check the disk of {node}; {rest}"))
    return found
