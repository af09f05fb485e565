"""Chunks in the form that the ring no longer asks for, on the nodes of `scripted_nodes`."""

import pytest

from dynafs.core.ring.change import CODE_OFF
from dynafs.core.ring.fragments import SLOTS, Place
from tests.support.scripted_chunks import KEY, UPLOAD, Chunk, set_code, turn_code_on
from tests.support.scripted_nodes import OWNERS, outcome_of, run_on_nodes

WORLD = {"zones": "abc", "partitions": 8}


async def turn_code_off(nodes):
    """Leave a ring that has no code, but still has the holders of fragments."""
    await turn_code_on(nodes)
    await set_code(nodes, CODE_OFF)


def in_both_directions(test):
    """Turn an async function of `Nodes` into two tests: with the code turned on, and turned off again."""

    @pytest.mark.parametrize("switch", [turn_code_on, turn_code_off])
    def run(switch):
        async def switched(nodes):
            await switch(nodes)
            await test(nodes)

        run_on_nodes(switched, **WORLD)

    return run


class Piece:
    """What n1 has of a new chunk. old, new: the places of the chunk's form before and after a conversion."""

    def __init__(self, nodes, **options):
        self._nodes = nodes
        self.store = nodes.world.nodes["n1"].store
        self.chunk = chunk = Chunk(nodes, **options)
        self.bodies = {chunk.id: chunk.body, **dict(zip(chunk.fragment_ids, chunk.fragments, strict=True))}
        copies = [Place(node, chunk.id) for node in OWNERS]
        stripe = [Place(chunk.holder(slot), chunk.fragment_ids[slot]) for slot in range(SLOTS)]
        self.old, self.new = (copies, stripe) if nodes["n1"].cluster.view.is_coding else (stripe, copies)
        self.own = [place for place in self.old if place.node == "n1"]
        self.id = self.own[0].piece_id

    def store_at(self, place):
        return self._nodes.world.nodes[place.node].store

    async def plant(self, places, upload_id=UPLOAD):
        for place in places:
            await self.store_at(place).put_chunk(place.piece_id, upload_id, KEY, self.bodies[place.piece_id])

    async def remove(self, place):
        for reference in await self.references_at(place):
            await self.store_at(place).drop_reference(reference)

    async def references_at(self, place):
        return await self.store_at(place).references_to([place.piece_id], 1000)

    async def uploads_at(self, place):
        """Return the uploads that have a live reference at a place."""
        return [one.upload_id for one in await self.references_at(place) if not one.is_released]

    def present(self, places):
        return [place for place in places if self.store_at(place).chunk_state(place.piece_id) == "present"]

    @property
    def is_kept(self):
        return self.present(self.old) == self.old

    async def is_new_form_intact(self):
        return all(
            [bytes(await self.store_at(one).read_chunk(one.piece_id)) == self.bodies[one.piece_id] for one in self.new]
        )

    async def convert(self, node="n1"):
        """Return the outcome of the conversion at a node, or its error."""
        rows = await self._nodes.world.nodes[node].store.scan_chunks(b"", 1000)
        row = next(one for one in rows if one.chunk_id == self.id)
        services = self._nodes[node]
        self._nodes.forget_calls()
        return await outcome_of(services.conversion._pieces.convert(services.cluster.view, row))


async def planted(nodes, **options):
    """Return a piece whose chunk has its whole old form."""
    piece = Piece(nodes, **options)
    await piece.plant(piece.old)
    return piece
