"""The checker of collection. It watches the disks during a run, because repair or a later delete would hide a copy that
was wrongly removed."""

from collections.abc import Collection
from typing import ClassVar, NamedTuple

from dynafs.core.ring import file_hash
from dynafs.core.ring.view import RingView
from dynafs.core.wire.records import decode_record
from dynafs.sim.environment.world import World
from dynafs.sim.errors import PromiseBroken

#: {node: {key: record}}
Records = dict[str, dict[bytes, bytes]]


class _Sample(NamedTuple):
    """The state of one node at one moment.

    runs: the number of runs that its collector has begun.
    before: all records as they were before the latest run.
    """

    view: RingView
    chunks: frozenset[bytes]
    runs: int
    before: Records


class ChunksInUseKept:
    """No owner removes a chunk of a version that was stored before its collector's run began, and still is."""

    name: ClassVar[str] = "collection"

    def __init__(self, world: World) -> None:
        self._world = world
        self._records: Records = {}
        self._samples: dict[str, _Sample] = {}

    def check(self) -> None:
        """Compare the disks with those at the last call. Raises PromiseBroken."""
        nodes = self._world.nodes
        earlier = self._records
        self._records = {name: dict(node.platter.index.tables["records"]) for name, node in nodes.items()}
        for name in self._world.running:
            services = nodes[name].services
            tables = nodes[name].platter.index.tables
            last = self._samples.get(name)
            chunks = frozenset([*tables["chunks"], *tables["quarantine"]])
            runs = services.collector.job.status.begun
            before: Records = {}
            # A restart and a ring change both make a new view.
            # With holders, a conversion removes copies too, and `coding.survival` checks what is left.
            if last is not None and last.view is services.cluster.view and not last.view.has_holders:
                if removed := {one for one in last.chunks - chunks if name in last.view.owners(one)}:
                    self._check_unused(name, removed, last)
                before = last.before if runs == last.runs else earlier
            self._samples[name] = _Sample(services.cluster.view, chunks, runs, before)

    def _check_unused(self, name: str, removed: Collection[bytes], last: _Sample) -> None:
        for holder, records in last.before.items():
            if holder in last.view.out:
                continue  # its return withdraws or replaces the version
            for key, data in records.items():
                if self._records[holder].get(key) != data or holder not in last.view.owners(file_hash(key)):
                    continue
                for version in decode_record(data).versions:
                    if version.manifest is not None and any(one in removed for one in version.manifest.listed()):
                        raise PromiseBroken(self.name, f"{name} removed a chunk of {key!r}, which {holder} stores")
