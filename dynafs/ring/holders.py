"""Holders: the table that gives each slot of each partition a node.

Rule: holders are placed like six owners, so they are on distinct disks and no zone has more than two. Where the disks
are too few for that, a disk that is alone in its zone counts as two of half the weight. Holders that stay keep their
slots, and a newcomer takes a vacated one: a fragment that changed its slot would have to be rebuilt.
"""

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from itertools import cycle

from dynafs.errors import ChangeRefused
from dynafs.ring.change import Change, changed, code_after, copies_after
from dynafs.ring.fragments import PARITY_SLOTS, SLOTS
from dynafs.ring.placement import place
from dynafs.ring.ring import Member, Ring, Table

#: With fewer zones, the loss of one would take more fragments than the parity replaces.
ZONES_MIN = SLOTS // PARITY_SLOTS
#: With fewer copies, records would not survive the losses that their chunks do.
COPIES_MIN = PARITY_SLOTS + 1
#: Ends the name of a member's second half. No node can have it in its name.
_HALF = "\0"


def zone_count(members: Sequence[Member]) -> int:
    """Return the number of zones."""
    return len({member.zone for member in members})


def check_code(ring: Ring, changes: Sequence[Change]) -> None:
    """Raise ChangeRefused if the ring after these changes could not keep the promise of its code or its fragments."""
    code, members, n = code_after(ring.code, changes), changed(ring.members, changes), copies_after(ring.n, changes)
    zones = sorted({member.zone for member in members})
    if len(zones) < ZONES_MIN and (code or (ring.holders and len(zones) < zone_count(ring.members))):
        remedy = "stage nodes to join, or give each machine a zone of its own with `dynafs ring stage zone NODE ZONE`"
        if ring.holders:
            remedy = "stage a node of another zone to join first, or turn the code off and wait for the conversion"
        raise ChangeRefused(
            str(changes[-1]),
            f"fragments need {ZONES_MIN} zones to survive the loss of one, but there would be {len(zones)} "
            f"({', '.join(zones)}); {remedy}",
        )
    if code and n < COPIES_MIN:
        raise ChangeRefused(
            str(changes[-1]),
            f"the code needs {COPIES_MIN} copies of records and small chunks, but the ring keeps {n}; "
            f"run `dynafs ring stage copies {COPIES_MIN}` first",
        )


def place_holders(members: tuple[Member, ...], partition_count: int, previous: Table = ()) -> Table:
    """Return the holders of all partitions, as close to the previous ones as balance allows."""
    if zone_count(members) < ZONES_MIN:
        return _without_zones(members, previous)
    units = _units(members)
    ring = place(units, partition_count, SLOTS, _as_owners(previous, units) if previous else None)
    rows = tuple(tuple(name.removesuffix(_HALF) for name in names) for names in ring.owners)
    return tuple(map(_in_former_slots, rows, previous)) if previous else rows


def _units(members: tuple[Member, ...]) -> tuple[Member, ...]:
    """Return the members, some of them halved, so that six fit with at most two in a zone."""
    disks = Counter(zone for zone, _ in {(one.zone, one.disk_id) for one in members})
    if sum(min(count, PARITY_SLOTS) for count in disks.values()) >= SLOTS:
        return members
    units: list[Member] = []
    for one in members:
        half = replace(one, weight=one.weight / 2)
        other = replace(half, node=one.node + _HALF, disk=one.disk and one.disk + _HALF)
        units += [one] if disks[one.zone] > 1 else [half, other]
    return tuple(units)


def _as_owners(table: Table, units: tuple[Member, ...]) -> Ring:
    """Return a table as a ring of units, with a node's slots spread evenly over its halves."""
    disks, loads, rows = {one.node: one.disk_id for one in units}, Counter[str](), []
    for nodes in table:
        row: list[str] = []
        for slot, node in enumerate(nodes):
            taken = {disks.get(name) for name in row}
            free = [name for name in (node, node + _HALF) if name in disks and disks[name] not in taken]
            row.append(min(free, key=loads.__getitem__, default=f"{_HALF}vacant {slot}"))
        loads.update(row)
        rows.append(tuple(row))
    return Ring(1, SLOTS, tuple(Member(name, "") for name in loads), tuple(rows))


def _in_former_slots(nodes: tuple[str, ...], former: tuple[str, ...]) -> tuple[str, ...]:
    unplaced, row = list(nodes), [""] * SLOTS
    for slot, node in enumerate(former):
        if node in unplaced:
            unplaced.remove(node)
            row[slot] = node
    return tuple(node or unplaced.pop() for node in row)


def _without_zones(members: tuple[Member, ...], previous: Table) -> Table:
    """Keep the fragments that a recovery has left readable, until they are whole copies again."""
    names = [member.node for member in members]
    turns = cycle(names)
    return tuple(tuple(node if node in names else next(turns) for node in nodes) for nodes in previous)
