"""What the scenarios with a code have in common."""

import asyncio
from collections.abc import Callable
from functools import partial
from typing import Any, Literal

from dynafs.core.files import Version
from dynafs.core.files.manifest import split_ids
from dynafs.core.ring.change import Change
from dynafs.core.ring.fragments import CODE, is_fragment
from dynafs.core.wire.messages.chunks import StatChunks, StoreChunk
from dynafs.core.wire.messages.message import Message
from dynafs.core.wire.messages.references import ConfirmReferences
from dynafs.errors import PeerUnreachable
from dynafs.sim.checks.checkers import newest_of
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.scenarios.ring import change, settled
from dynafs.sim.scenarios.stage import MIDDLE, Stage, expect, until

THREE = WorldOptions(zones="abc", partitions=8)
#: n4 is outside the ring.
THREE_AND_ONE = WorldOptions(nodes=4, founders=3, zones="abcd", partitions=8)
POLL_S = 0.01


class Obstacle:
    """Stops some requests of the running nodes, even those to themselves, until it is lifted. A request that is held
    does not time out, as if its sender had frozen."""

    def __init__(
        self, stage: Stage, kind: Literal["fails", "holds", "holds reply"], matches: Callable[[str, Message], bool]
    ) -> None:
        """Intercept the calls of all running nodes.

        matches: takes the receiver and the request, and returns whether the call is affected.
        """
        self._kind = kind
        self._matches = matches
        self._lifted = asyncio.Event()
        self._met = 0
        for name in stage.world.running:
            cluster: Any = stage.world.nodes[name].services.cluster
            cluster.call = partial(self._call, cluster.call)

    def _call(self, call: Callable[..., Any], node: str, request: Message, *body: Any, **options: Any) -> Any:
        send = partial(call, node, request, *body, **options)
        if self._lifted.is_set() or not self._matches(node, request):
            return send()
        return asyncio.create_task(self._stop(node, send))

    async def _stop(self, node: str, send: Callable[[], Any]) -> Any:
        answer = await send() if self._kind == "holds reply" else None
        self._met += 1
        if self._kind == "fails":
            raise PeerUnreachable(node, "the connection broke")
        await self._lifted.wait()
        return answer if self._kind == "holds reply" else await send()

    async def met(self) -> None:
        """Wait until a request was stopped."""
        await until(lambda: self._met, POLL_S)

    def lift(self) -> None:
        """Let all requests pass."""
        self._lifted.set()


def stores_fragment(_node: str, request: Message) -> bool:
    """Return whether a request stores a fragment."""
    return isinstance(request, StoreChunk) and is_fragment(request.chunk_id)


def last_confirmations() -> Callable[[str, Message], bool]:
    """Return a test for the confirmations of verified fragments, after which a conversion drops its copy."""
    verified = set[tuple[str, bytes]]()

    def matches(node: str, request: Message) -> bool:
        if isinstance(request, StatChunks) and request.verify and is_fragment(request.chunk_ids):
            verified.add((node, request.chunk_ids))
        if not isinstance(request, ConfirmReferences) or not request.is_upload:
            return False
        return any((node, one) in verified for one in split_ids(request.chunk_ids))

    return matches


async def set_code(stage: Stage, code: str = CODE) -> None:
    """Turn the code on or off, and wait for the end of that ring change."""
    await change(stage, Change("code", "", code=code))
    await settled(stage)


async def put_coded(stage: Stage, size_bytes: int = MIDDLE) -> None:
    """Turn the code on, and write demo/f as stripes."""
    await set_code(stage)
    expect(await stage.put("n1", "f", "v", size_bytes), "a write fails with all holders up")
    expect(not nodes_with(stage, "copies"), "a write stores copies with all holders up")
    stage.world.after_fault()


def nodes_with(stage: Stage, form: Literal["copies", "fragments"]) -> list[str]:
    """Return the nodes that store any piece of a form."""
    stored = {name: node.platter.index.tables["chunks"] for name, node in stage.world.nodes.items()}
    return [name for name, ids in stored.items() if (form == "fragments") in map(is_fragment, ids)]


def stored_file(stage: Stage, path: str) -> tuple[Version, tuple[bytes, ...]]:
    """Return the newest version of demo/path, and its chunks."""
    version = newest_of(stage.world, f"demo/{path}")
    assert version is not None
    assert version.manifest is not None
    return version, version.manifest.listed()
