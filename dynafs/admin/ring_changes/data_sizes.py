"""How much data a partition has in each form, estimated from the members' reports, and what another ring needs for it.

Chunks arrive uncompressed and may stay so. What a node gets is therefore counted at its plain size, and what it gives
up at its size on disk.
"""

from collections.abc import Mapping
from typing import NamedTuple

from dynafs.admin.survey.node_status import NodeReport
from dynafs.core.ring.fragments import DATA_SLOTS
from dynafs.core.ring.ring import Ring


class PartitionSize(NamedTuple):
    """The amount of data in one partition.

    copy_bytes: the size of the records and whole chunks at one owner.
    codable_bytes: the part of `copy_bytes` that an erasure code covers.
    slot_bytes: the size of the fragments in one slot.
    """

    copy_bytes: int
    codable_bytes: int = 0
    slot_bytes: int = 0

    def converted_bytes(self, ring: Ring, node: str) -> int:
        """Return what a node holds of the codable and coded chunks once they all have the form of this ring."""
        share = ring.slot_loads[node] / DATA_SLOTS if ring.code else ring.loads.get(node, 0)
        return int(share * (self.codable_bytes + DATA_SLOTS * self.slot_bytes))


def partition_size(ring: Ring, reports: Mapping[str, NodeReport], *, needs_forms: bool = True) -> PartitionSize:
    """Return the mean size of a partition, measured on the members that have their data.

    needs_forms: prefer the members that have counted how much of their data is codable or coded.
    """
    # A member without partitions may still hold the bytes of its former ones.
    loaded = {node: one for node, one in reports.items() if ring.loads.get(node) or ring.slot_loads[node]}
    answering = {node: one for node, one in loaded.items() if not one.problem}
    intact = {node: one for node, one in answering.items() if one.is_intact} or answering
    counted = {node: one for node, one in intact.items() if one.status.disk.forms}
    if needs_forms and any(ring.loads[node] for node in counted):
        intact = counted
    copies, slots = (max(sum(loads[node] for node in intact), 1) for loads in (ring.loads, ring.slot_loads))
    return PartitionSize(
        sum(one.copy_bytes for one in intact.values()) // copies,
        sum(one.forms.codable_bytes for one in intact.values()) // copies,
        sum(one.forms.fragment_bytes for one in intact.values()) // slots,
    )


def by_file_system(reports: Mapping[str, NodeReport]) -> list[list[str]]:
    """Return the nodes that report their space, grouped by the file system that they share."""
    groups: dict[str, list[str]] = {}
    for node, one in sorted(reports.items()):
        if space := one.status.disk.space:
            groups.setdefault(space.file_system or node, []).append(node)
    return list(groups.values())
