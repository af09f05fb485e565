"""How much more a cluster can store.

Free space does not add up: new files spread evenly over the partitions, so each file system gets a fixed share of them,
and the first one to reach its hard mark starts to refuse copies.
"""

from collections import Counter
from collections.abc import Mapping, Sequence

from dynafs.admin.ring_changes.data_sizes import by_file_system, partition_size
from dynafs.admin.ring_changes.weights.estimate import below_mark_bytes, room_by_size
from dynafs.admin.survey.node_status import NodeReport
from dynafs.api.operating.ring import Capacity
from dynafs.core.ring.fragments import DATA_SLOTS
from dynafs.core.ring.transition import Step
from dynafs.core.ring.view import RingView
from dynafs.errors.names import in_order


def capacity_of(view: RingView, reports: Mapping[str, NodeReport]) -> Capacity:
    """Estimate the capacity of the ring, or of the one that a change leads to."""
    ring = view.ring
    incoming = Counter(_incoming_bytes(view, reports)) + Counter(_coded_growth_bytes(view, reports))
    loaded = {node: reports[node] for node in sorted(ring.loads) if ring.loads[node] or ring.slot_loads[node]}
    writable = {node: one.status.disk.space.writable_bytes for node, one in loaded.items() if one.status.disk.space}
    unknown = in_order(loaded.keys() - writable)
    groups = [in_order(nodes) for nodes in by_file_system(loaded)]

    def limit(
        loads: Mapping[str, int], pieces: int, writable: Mapping[str, int] = writable
    ) -> tuple[int | None, list[str]]:
        """Return how many bytes of files still fit, and the nodes that fill up first.

        pieces: how many units of load make up one partition's files.
        """
        limits = []
        for nodes in groups:
            room_bytes = max(min(writable[node] for node in nodes) - sum(incoming[node] for node in nodes), 0)
            if load := sum(loads[node] for node in nodes):
                limits.append((room_bytes * view.partition_count * pieces // load, nodes))
        # A silent node may be the one that fills up first, or share the disk of another. Only a full disk is certain.
        return min(limits) if limits and not (unknown and min(limits)[0]) else (None, [])

    fits_bytes, limited_by = limit(ring.loads, 1)
    shared = [nodes for nodes in groups if len(nodes) > 1]
    coded = limit(ring.slot_loads, DATA_SLOTS) if ring.code else (None, [])
    room_bytes = coded[0] if ring.code else fits_bytes
    freed_bytes = None
    if any(one.freeing for one in loaded.values()):
        later = {node: _writable_once_freed([loaded[one] for one in nodes]) for nodes in groups for node in nodes}
        freed_bytes, _ = limit(ring.slot_loads, DATA_SLOTS, later) if ring.code else limit(ring.loads, 1, later)
        freed_bytes = None if freed_bytes == room_bytes else freed_bytes
    room_bytes = freed_bytes or room_bytes
    reweighted_bytes = room_by_size(ring, reports, room_bytes) if view.is_stable and room_bytes is not None else None
    return Capacity(fits_bytes, ring.n, limited_by, unknown, shared, *coded, reweighted_bytes, freed_bytes)


def _writable_once_freed(sharing: Sequence[NodeReport]) -> int:
    """Return the room on the file system of some nodes without their old copies."""
    room_bytes = min(below_mark_bytes(one.status.disk.space) for one in sharing if one.status.disk.space)
    return room_bytes + sum(sum(one.freeing.values()) for one in sharing)


def _coded_growth_bytes(view: RingView, reports: Mapping[str, NodeReport]) -> dict[str, int]:
    """Estimate what nodes have yet to get of the data that is coded now: fragments, or copies once the code is off."""
    coded = partition_size(view.state.ring, reports)._replace(codable_bytes=0)
    return {
        node: max(coded.converted_bytes(view.ring, node) - one.forms.fragment_bytes, 0)
        for node, one in reports.items()
        if one.status.disk.forms and (not view.ring.code or view.state.step is Step.MOVING or not one.is_intact)
    }


def _incoming_bytes(view: RingView, reports: Mapping[str, NodeReport]) -> dict[str, int]:
    """Estimate what new owners and refilling nodes have yet to fetch. Chunks arrive plain, and may stay so."""
    live = {node: one.copy_bytes for node, one in reports.items() if not one.problem}
    before = view.state.ring.loads
    # The smallest, because nodes that have begun to fetch hold more than their old partitions.
    partition_bytes = min(
        (live[node] / before[node] for node in live if before.get(node) and reports[node].status.is_whole), default=0
    )
    return {
        node: max(int(partition_bytes * view.ring.loads.get(node, 0)) - live[node], 0)
        for node in live
        if view.state.step is Step.MOVING or not reports[node].status.is_whole
    }
