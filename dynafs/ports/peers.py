"""Other nodes: calls to them, the replies, and which of them are up."""

from asyncio import Future
from collections.abc import Awaitable, Callable, Sequence
from typing import Any, Generic, NamedTuple, Protocol, TypeVar

import msgspec

from dynafs.ports.rows import Body
from dynafs.wire.messages import Message, Question, Request

R = TypeVar("R", bound=Message)


class Answer(NamedTuple, Generic[R]):
    """A reply and its body."""

    message: R
    body: bytes | bytearray = b""


class Storing(msgspec.Struct, frozen=True):
    """A write in progress. The reply is Stored, as soon as the future resolves."""

    future: Future[None]


#: Handles one request of a peer and returns its reply, a write in progress, or an awaitable reply. Raises DynafsError.
RequestHandler = Callable[[str, Request, bytes | bytearray], Answer[Any] | Storing | Awaitable[Answer[Any]]]


class Peers(Protocol):
    """Calls to other nodes."""

    def call(
        self, node: str, message: Question[R], body: Body = b"", *, timeout_s: float, is_bulk: bool = False
    ) -> Future[Answer[R]]:
        """Send a request. The future fails with PeerError. Cancelling it frees its slot."""
        ...


class Membership(Protocol):
    """The reachability of nodes and the distance to them."""

    def is_up(self, node: str) -> bool:
        """Return whether the node is expected to reply to calls."""
        ...

    @property
    def draining(self) -> frozenset[str]:
        """The nodes that have announced that they are going out of service."""
        ...

    def wire_version(self, node: str) -> int:
        """Return the wire version of a node's last connection, 0 without one since this node started."""
        ...

    @property
    def oldest_wire_version(self) -> int:
        """The lowest wire version of the ring's nodes; 0 while one has not been connected since this node started."""
        ...

    def nearest_first(self, nodes: Sequence[str]) -> list[str]:
        """Return the nodes in reading order: this node first, then responsive ones, by zone and speed."""
        ...
