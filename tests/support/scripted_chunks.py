"""Small chunks on the nodes of `scripted_nodes`, as whole replicas or as stripes."""

import random

from dynafs.core.ring.change import Change
from dynafs.core.ring.fragments import CODE, SLOTS, fragment_id
from dynafs.core.wire.erasure import encode
from dynafs.core.wire.segments import chunk_id_of
from dynafs.sim.scenarios.ring import change
from tests.support.scripted_nodes import OWNERS, STRONG, settle
from tests.support.versioned_world import name_of

KEY = name_of("file").key
UPLOAD = b"u" * 16
#: The last of its quarters, which have 256 bytes, is padded.
SIZE_BYTES = 1022


async def turn_code_on(nodes):
    await set_code(nodes, CODE)


async def set_code(nodes, code):
    """Take the ring through the steps of that change at once, since there is nothing to move."""
    await change(nodes.stage, Change("code", "", code=code))
    consensus = nodes["n1"].consensus
    while consensus.state.next_ring is not None:
        await consensus.propose(consensus.state.advanced())
    await settle()


class Chunk:
    """A new chunk that n1, n2 and n3 own. releases: how often its writes have released the body."""

    def __init__(self, nodes, size_bytes=SIZE_BYTES, *, is_compressible=False):
        self._nodes = nodes
        self._world = nodes.world
        rng = random.Random(nodes.key(self._world.owners(KEY)))
        random_bytes = 16 if is_compressible else size_bytes
        bodies = iter(lambda: rng.randbytes(random_bytes).ljust(size_bytes), None)
        self.body = next(body for body in bodies if set(self._world.owners(chunk_id_of(body))) == set(OWNERS))
        self.id = chunk_id_of(self.body)
        self.fragment_ids = [fragment_id(self.id, slot) for slot in range(SLOTS)]
        self.releases = 0

    @property
    def fragments(self):
        return [bytes(fragment) for fragment in encode(self.id, self.body)]

    def holder(self, slot):
        return self._world.owners(self.fragment_ids[slot])[0]

    def _has(self, name, piece_id):
        return self._world.nodes[name].store.chunk_state(piece_id) == "present"

    def copies(self):
        """Return the nodes that have a whole replica."""
        return [name for name in self._world.names if self._has(name, self.id)]

    def slots(self):
        """Return the slots whose holders have their fragments."""
        return [slot for slot in range(SLOTS) if self._has(self.holder(slot), self.fragment_ids[slot])]

    async def plant(self, *names):
        for name in names:
            await self._world.nodes[name].store.put_chunk(self.id, UPLOAD, KEY, self.body)

    async def plant_fragments(self, slots, wrong_body=None):
        fragments = self.fragments
        for slot in slots:
            store = self._world.nodes[self.holder(slot)].store
            await store.put_chunk(self.fragment_ids[slot], UPLOAD, KEY, wrong_body or fragments[slot])

    def _release(self):
        self.releases += 1

    async def store(self, policy=STRONG):
        return await self._nodes["n1"].chunks.store(self.id, UPLOAD, KEY, self.body, policy, self._release)

    async def read(self, through="n1"):
        return await self._nodes[through].chunks.read(self.id, UPLOAD, KEY, len(self.body))

    async def read_range(self, start, stop, through="n1"):
        return bytes(await self._nodes[through].chunks.read_range(self.id, UPLOAD, KEY, start, stop, len(self.body)))
