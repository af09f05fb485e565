"""A node's place on a machine with several nodes, and what that changes in its settings.

Every node's directory has the roster of the whole machine, so any one disk can tell that another is missing.
"""

from pathlib import Path

import msgspec

from dynafs.config import Settings, joined, split_address
from dynafs.config.defaults import own_address
from dynafs.config.overrides import Tables, merged
from dynafs.core.ring.machines import FirstCopies
from dynafs.core.ring.names import is_address
from dynafs.launch.managed import MACHINE_FILE, ManagedDirectory


class Volume(msgspec.Struct, frozen=True):
    """One --data directory of a machine.

    path: where the volume was last seen, or empty once it is given up.
    disk: a name that all volumes on the same disk share.
    numbers: the numbers of its nodes. The first one identifies the volume.
    """

    path: str
    disk: str
    numbers: tuple[int, ...]


class Roster(msgspec.Struct):
    """The volumes of a machine, each under the number of its first node.

    id: a random identifier.
    grown_from: the name of node 1, if that node ran on its own before.
    revision: a counter that rises with every change.
    copies: the number of replicas with which the machine founds its cluster, or 1 if it does not raise that number
        itself.
    """

    id: str
    machine: str
    grown_from: str = ""
    revision: int = 0
    volumes: dict[int, Volume] = {}
    copies: int = 1

    @property
    def first_copies(self) -> FirstCopies:
        """What the machine has to reach before it stores anything."""
        return FirstCopies(self.name_of(1), self.copies)

    def name_of(self, number: int) -> str:
        """Return the name of a node."""
        return (number == 1 and self.grown_from) or f"{self.machine}-{number}"

    def put(self, volume: Volume) -> None:
        """Add or update a volume."""
        if self.volumes.get(volume.numbers[0]) != volume:
            self.volumes = {**self.volumes, volume.numbers[0]: volume}
            self.revision += 1


class Seat(msgspec.Struct, frozen=True):
    """Which node of a roster a directory holds."""

    number: int
    roster: Roster

    def __post_init__(self) -> None:
        if not any(self.number in one.numbers for one in self.roster.volumes.values()):
            raise ValueError(f"no volume has node {self.number}")

    @property
    def node(self) -> str:
        """The node's name."""
        return self.roster.name_of(self.number)

    @property
    def volume(self) -> Volume:
        """The volume that the node is on."""
        return next(one for one in self.roster.volumes.values() if self.number in one.numbers)

    def own_settings(self, machine: Settings) -> Tables:
        """Return the settings in which the node differs from those given for the machine, which are not validated yet.

        Node 1 keeps the peer ports of a single node, which can therefore grow into a machine.
        """
        node = machine.node
        shift = self.number - 1
        tables = merged(
            {
                "node": {
                    "machine": self.roster.machine,
                    "disk": self.volume.disk,
                    "listen": _shifted(node.listen, shift),
                    "advertise": _shifted(node.advertise, shift),
                    "gossip_port": node.gossip_port and node.gossip_port + shift,
                },
                "http": {
                    "shared_listen": machine.http.shared_listen or machine.http.listen,
                    "listen": _shifted(machine.http.listen, self.number),
                },
                "s3": {"shared_listen": machine.s3.shared_listen or machine.s3.listen, "listen": ""},
            }
        )
        if not machine.cluster.members:
            # They find each other even if the machine's address has changed.
            firsts = [first for first, one in self.roster.volumes.items() if one.path and first != self.number]
            seeds = [*(_shifted(own_address(node), first - 1) for first in firsts), *machine.cluster.seeds]
            tables["cluster"] = {"seeds": list(dict.fromkeys(seeds))}
        if machine.storage.index_dir and self.node != self.roster.grown_from:
            tables["storage"] = {"index_dir": str(Path(machine.storage.index_dir, self.node))}
        if machine.audit.path and self.node != self.roster.grown_from:
            tables["audit"] = {"path": f"{machine.audit.path}-{self.node}"}
        return tables


def seat_in(data: Path) -> Seat | None:
    """Return the seat of a data directory, None unless it is part of a machine. Raises StoreRefused, OSError."""
    return ManagedDirectory(data).read_json(MACHINE_FILE, Seat)


def _shifted(address: str, by: int) -> str:
    if not is_address(address):
        return address
    host, port = split_address(address)
    return joined(host, port + by)
