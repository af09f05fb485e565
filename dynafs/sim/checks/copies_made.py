"""The checker of a raised number of copies, and of joins. It looks at the disks when reads switch to the new ring,
because repair would soon make the copies that the change left out."""

from typing import ClassVar

from dynafs.core.ring import Ring, file_hash, partition_of
from dynafs.core.wire.records import decode_record
from dynafs.sim.environment.world import World
from dynafs.sim.errors import PromiseBroken


class CopiesMade:
    """What all old owners had before N was raised is on a majority of the new ones: every kind of record, and chunks.

    A node that joins has all of its part. Holds only while no fault destroys durable data.
    """

    name: ClassVar[str] = "copies"

    def __init__(self, world: World) -> None:
        self._world = world
        #: the last stable ring, with {node: its records} and {node: its chunks} at that time
        self._ring = world.founded
        self._records: dict[str, dict[bytes, bytes]] = {}
        self._chunks: dict[str, set[bytes]] = {}

    def check(self) -> None:
        """Compare the disks with those under the last stable ring. Raises PromiseBroken."""
        state = self._world.ring_state
        nodes = self._world.nodes
        ring = state.reading_ring
        # After a further change, a node that has joined may own more than it had to pull.
        is_next = ring.epoch == self._ring.epoch + 1
        joiners = ring.zones.keys() - self._ring.zones.keys() if is_next else set()
        if ring.n > self._ring.n or joiners:
            for key, data in sorted({row for records in self._records.values() for row in records.items()}):
                self._check_record(key, data, ring, joiners)
            self._ring = ring
            self._records = {}
        # The nodes with the newest state may all be down.
        if state.next_ring is None and state.ring.epoch >= self._ring.epoch and len(self._world.running) == len(nodes):
            self._ring = state.ring
            self._records = {name: dict(node.platter.index.tables["records"]) for name, node in nodes.items()}
            self._chunks = {name: set(node.platter.index.tables["chunks"]) for name, node in nodes.items()}

    def _check_record(self, key: bytes, data: bytes, ring: Ring, joiners: set[str]) -> None:
        place = file_hash(key)
        files = decode_record(data).files
        if not files or any(self._records[node].get(key) != data for node in _owners(self._ring, place)):
            return
        now = {node.platter.index.tables["records"].get(key) for node in self._world.nodes.values()}
        if now - {None} != {data}:
            return  # replaced since
        self._check_held("records", key, ring, place, joiners)
        if ring.holders and ring.n == self._ring.n:
            return  # its chunks may have become fragments since
        for chunk_id in [one for version in files if version.manifest for one in version.manifest.listed()]:
            if all(chunk_id in self._chunks[node] for node in _owners(self._ring, chunk_id)):
                self._check_held("chunks", chunk_id, ring, chunk_id, joiners)

    def _check_held(self, table: str, key: bytes, ring: Ring, place: bytes, joiners: set[str]) -> None:
        owners = _owners(ring, place)
        holders = [node for node in owners if key in self._world.nodes[node].platter.index.tables[table]]
        is_minority = ring.n > self._ring.n and 2 * len(holders) <= len(owners)
        if is_minority or joiners.intersection(owners).difference(holders):
            raise PromiseBroken(self.name, f"of {owners}, only {holders} have {key!r} in their {table}")


def _owners(ring: Ring, place: bytes) -> tuple[str, ...]:
    return ring.owners[partition_of(place, ring.partition_count)]
