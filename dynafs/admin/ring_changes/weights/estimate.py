"""How much room a ring would have with weights by size.

Placing a large ring takes seconds, and every status asks. So this takes the most that placement can give each node,
which accounts for zones, replicas and the code, and errs towards less room.
"""

from collections.abc import Mapping
from dataclasses import replace
from functools import lru_cache

from dynafs.admin.ring_changes.data_sizes import PartitionSize, by_file_system, partition_size
from dynafs.admin.ring_changes.weights.weighing import file_systems_in
from dynafs.admin.survey.node_status import NodeReport
from dynafs.config import StorageSettings
from dynafs.core.ring.fragments import DATA_SLOTS
from dynafs.core.ring.holders import slot_loads_max
from dynafs.core.ring.ring import Member, Ring
from dynafs.core.ring.shares import loads_max
from dynafs.core.ring.weights import sizes_of, weights_by_size
from dynafs.core.wire.messages.ring import DiskSpace

#: The least gain that is worth moving data for, as a share of what the cluster can hold now.
GAIN_MIN = 0.1
#: For a full disk, whose report does not say how far it is above its mark.
_HARD_MARK = StorageSettings().hard_mark


def room_by_size(ring: Ring, reports: Mapping[str, NodeReport], fits_bytes: int) -> int | None:
    """Return what would fit with weights by size; None unless that is known, and clearly more than `fits_bytes`. With
    a code, both are of large files."""
    sizes = sizes_of(ring.members, file_systems_in(reports))
    placed = [one for one in ring.members if one.node not in ring.vacated]
    if any(one.node not in sizes for one in placed) or not (weights := weights_by_size(ring.members, sizes)):
        return None
    members = tuple(replace(one, weight=weights.get(one.node, one.weight)) for one in placed)
    hardware = tuple((one.machine, one.disk) for one in members)
    copies, slots = _loads(members, hardware, ring.partition_count, ring.n, ring.code)
    # A full disk lacks what was written since it filled up.
    size = partition_size(ring, {node: one for node, one in reports.items() if not one.status.is_full} or reports)
    loads, pieces = (slots, DATA_SLOTS) if ring.code else (copies, 1)
    limits = []
    for nodes in by_file_system({one.node: reports[one.node] for one in placed}):
        room_bytes = min(map(below_mark_bytes, filter(None, (reports[node].status.disk.space for node in nodes))))
        room_bytes -= sum(_growth_bytes(reports[node], size, copies[node], slots.get(node, 0)) for node in nodes)
        limits.append(room_bytes * ring.partition_count * pieces // sum(loads[node] for node in nodes))
    held_bytes = ring.partition_count * (size.copy_bytes + DATA_SLOTS * size.slot_bytes)
    return min(limits) if min(limits) - fits_bytes > GAIN_MIN * (held_bytes + fits_bytes) else None


@lru_cache(maxsize=2)
def _loads(
    members: tuple[Member, ...], _hardware: object, partition_count: int, n: int, code: str
) -> tuple[Mapping[str, int], Mapping[str, int]]:
    """Return the largest numbers of copies and of slots that each node can get.

    _hardware: only a part of the cache key, because comparisons of members ignore their hardware.
    """
    return loads_max(members, partition_count, n), slot_loads_max(members, partition_count) if code else {}


def below_mark_bytes(space: DiskSpace) -> int:
    """Return the room below the hard mark, which is negative above it."""
    return space.writable_bytes or min(space.free_bytes - int((1 - _HARD_MARK) * space.total_bytes), 0)


def _growth_bytes(report: NodeReport, size: PartitionSize, copies: int, slots: int) -> int:
    """Return what a node gains, at its plain size; negative for what it gives up, at its size on disk."""
    growth_bytes = copies * size.copy_bytes + slots * size.slot_bytes - report.copy_bytes - report.forms.fragment_bytes
    return (
        growth_bytes if growth_bytes >= 0 else growth_bytes * report.status.stored_bytes // max(report.plain_bytes, 1)
    )
