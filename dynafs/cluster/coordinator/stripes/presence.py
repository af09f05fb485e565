"""Presence: which pieces of some chunks are at their places, asked in one round."""

import asyncio
from collections.abc import Callable, Coroutine, Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from dynafs.cluster.membership.cluster import Cluster
from dynafs.core.files.manifest import PAGE_CHUNKS
from dynafs.core.ring.fragments import DATA_SLOTS, Place
from dynafs.core.wire.messages.chunks import ChunkStates, StatChunks
from dynafs.core.wire.messages.message import Question
from dynafs.core.wire.messages.replies import states_of
from dynafs.errors import DynafsError, failure_code

#: Returns the request about some concatenated ids: a StatChunks or a ConfirmReferences.
Ask = Callable[[bytes], Question[ChunkStates]]


@dataclass(slots=True)
class Presence:
    """The replies about one chunk.

    failures: {node that has not answered: the error code}.
    nearly_full: the nodes that lack a piece, but should leave their remaining space to clients.
    """

    present: list[Place] = field(default_factory=list)
    lacking: list[Place] = field(default_factory=list)
    failures: dict[str, str] = field(default_factory=dict)
    nearly_full: list[str] = field(default_factory=list)

    @property
    def is_complete(self) -> bool:
        """Whether every place has its piece."""
        return bool(self.present) and not self.lacking and not self.failures

    @property
    def is_decodable(self) -> bool:
        """Whether enough distinct fragments are present."""
        return len({place.piece_id for place in self.present}) >= DATA_SLOTS

    @property
    def replaces_copies(self) -> bool:
        """Whether whole copies need no repair. A holder that is down does not count against the stripe, or each restart
        during a conversion would bring back the copies that it has removed."""
        return self.is_decodable and not self.lacking


async def ask_places(cluster: Cluster, places: Mapping[bytes, Sequence[Place]], ask: Ask) -> dict[bytes, Presence]:
    """Ask about {chunk id: places of its pieces}, all nodes at once."""
    found, questions = prepare_questions(cluster, places, ask)
    await asyncio.gather(*questions.values())
    return found


def prepare_questions(
    cluster: Cluster, places: Mapping[bytes, Sequence[Place]], ask: Ask
) -> tuple[dict[bytes, Presence], dict[str, Coroutine[None, None, None]]]:
    """Return an empty presence for each chunk, and {node: a coroutine that asks it and adds its replies}."""
    found = {chunk_id: Presence() for chunk_id in places}
    asked: dict[str, list[tuple[Place, Presence]]] = {}
    for chunk_id, some in places.items():
        for place in some:
            asked.setdefault(place.node, []).append((place, found[chunk_id]))
    return found, {node: _ask_node(cluster, node, rows, ask) for node, rows in asked.items()}


async def _ask_node(cluster: Cluster, node: str, rows: Sequence[tuple[Place, Presence]], ask: Ask) -> None:
    for start in range(0, len(rows), PAGE_CHUNKS):
        page = rows[start : start + PAGE_CHUNKS]
        try:
            reply = (await cluster.call(node, ask(b"".join(place.piece_id for place, _ in page)))).message
            states = states_of(reply, len(page))
        except DynafsError as error:
            for _, presence in rows[start:]:
                presence.failures[node] = failure_code(error)
            return
        for (place, presence), state in zip(page, states, strict=True):
            (presence.present if state == "present" else presence.lacking).append(place)
            if state != "present" and reply.is_nearly_full:
                presence.nearly_full.append(node)


async def ask_holders(cluster: Cluster, chunk_ids: Iterable[bytes], ask: Ask = StatChunks) -> dict[bytes, Presence]:
    """Ask about the stripes of chunks by the current ring; nothing if that has no holders."""
    view = cluster.view
    return await ask_places(cluster, {one: view.slots(one) for one in chunk_ids}, ask) if view.has_holders else {}


async def converted_among(cluster: Cluster, chunk_ids: Iterable[bytes]) -> set[bytes]:
    """Return those chunks whose whole copies must not be restored, because fragments replace them."""
    return {one for one, stripe in (await ask_holders(cluster, chunk_ids)).items() if stripe.replaces_copies}
