"""How much more a cluster can store.

Free space does not add up: new files spread evenly over the partitions, so each file system gets a fixed share of them,
and the first one to reach its hard mark starts to refuse copies.
"""

from collections.abc import Mapping

from dynafs.api.operating.ring import Capacity
from dynafs.operations.node_status import NodeReport
from dynafs.ring.transition import Step
from dynafs.ring.view import RingView


def capacity_of(view: RingView, reports: Mapping[str, NodeReport]) -> Capacity:
    """Estimate the capacity of the ring, or of the one that a change leads to."""
    loads, incoming = view.ring.loads, _incoming_bytes(view, reports)
    by_file_system: dict[str, dict[str, int]] = {}
    unknown = []
    for node in sorted(node for node, load in loads.items() if load):
        if space := reports[node].disk.space:
            by_file_system.setdefault(space.file_system or node, {})[node] = space.writable_bytes
        else:
            unknown.append(node)
    limits = []
    for writable in by_file_system.values():
        room_bytes = max(min(writable.values()) - sum(incoming.get(node, 0) for node in writable), 0)
        limits.append((room_bytes * view.partition_count // sum(loads[node] for node in writable), list(writable)))
    fits_bytes, limited_by = min(limits) if limits else (None, [])
    shared = [list(nodes) for nodes in by_file_system.values() if len(nodes) > 1]
    return Capacity(fits_bytes, view.ring.n, limited_by, unknown, shared)


def _incoming_bytes(view: RingView, reports: Mapping[str, NodeReport]) -> dict[str, int]:
    """Estimate what new owners and refilling nodes have yet to fetch. Chunks arrive plain, and may stay so."""
    live = {node: one.plain_bytes - (one.disk.dead_bytes or 0) for node, one in reports.items() if not one.problem}
    before = view.state.ring.loads
    # The smallest, because nodes that have begun to fetch hold more than their old partitions.
    partition_bytes = min(
        (live[node] / before[node] for node in live if before.get(node) and reports[node].is_whole), default=0
    )
    return {
        node: max(int(partition_bytes * view.ring.loads.get(node, 0)) - live[node], 0)
        for node in live
        if view.state.step is Step.MOVING or not reports[node].is_whole
    }
