"""Bits that flip in chunks which nobody reads, and how long each stays unnoticed."""

import random
from collections.abc import Collection

from dynafs.config.sections import DAY_S
from dynafs.core.wire.segments import chunk_id_of
from dynafs.sim.environment.world import World
from dynafs.sim.errors import PromiseBroken


class Rot:
    """Flips at most one bit of each chunk, on any node."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._rng = random.Random(f"{world.options.seed} rot")  # noqa: S311
        #: {chunk id: the node, and the virtual time of the flip}
        self.flipped: dict[bytes, tuple[str, float]] = {}
        #: {chunk id: days from the flip to the first check that saw it found}
        self.found: dict[bytes, float] = {}

    def flip(self, among: Collection[bytes]) -> None:
        """Damage one of these chunks, if any is still intact."""
        if intact := [one for one in among if one not in self.flipped]:
            node = self._rng.choice(self._world.names)
            chunk_id = self._rng.choice(intact)
            if self._world.nodes[node].platter.rot(self._rng, chunk_id) is None:
                raise PromiseBroken("live", f"{node} lacks a chunk of the archive")
            self.flipped[chunk_id] = node, self._world.loop.time()

    def check(self, warnings: Collection[str]) -> None:
        """Raise PromiseBroken for damage that is older than promised, unless the status warns of that node's scrub."""
        for chunk_id, (node, flipped_s) in self.flipped.items():
            if chunk_id in self.found:
                continue
            age_s = self._world.loop.time() - flipped_s
            is_warned = any(f"scrub is overdue on {node}" in one for one in warnings)
            if self._is_found(node, chunk_id):
                self.found[chunk_id] = age_s / DAY_S
            elif age_s > self._world.healing.scrub_period_s and not is_warned:
                raise PromiseBroken("rot", f"{node} has missed a flipped bit for {age_s / DAY_S:.0f} days in silence")

    def _is_found(self, name: str, chunk_id: bytes) -> bool:
        """A single node must have the chunk in quarantine, any other a good copy."""
        node = self._world.nodes[name]
        if len(self._world.names) == 1:
            return chunk_id in node.store.scan_quarantine(b"", len(self.flipped))
        if (place := node.platter.index.chunk(chunk_id)) is None:
            return False
        # Random bytes are never stored compressed.
        stored = node.platter.files[place.segment].content[place.offset : place.offset + place.size_bytes]
        return chunk_id_of(bytes(stored)) == chunk_id
