"""Messages to compare records and chunks by digests and checksum trees, and to pace their repair."""

from typing import Annotated, ClassVar

import msgspec

from dynafs.wire.messages.message import Message, Question


class Differing(Message, frozen=True):
    """rows: indexes of the rows, from 0, that differ here. is_refilling: the node fetches what this kind of tree lacks
    by itself, so nothing needs to be sent to it."""

    rows: list[int]
    is_refilling: bool = False


class CompareRecords(Question[Differing], frozen=True):
    """Return which of these records differ on this node. Body: [(key, digest)], at most 1024."""


#: Kinds of trees.
TREE_KINDS = ("records", "chunks")
#: Leaves of one request.
LEAVES_MAX = 64


class CompareTrees(Question[Differing], frozen=True):
    """Return which of these ranges of `span` leaves have another sum on this node.

    Body: [(first leaf in two bytes, sum)], ascending, at most 1024. The reply is Differing. ring_version: the state
    that the node must have learned, with all writes accepted under older ones on disk; 0 for none. is_durable: a
    range also differs if a record in it is being written; ignored before wire version 8.
    """

    kind: str
    span: int
    ring_version: int = 0
    is_durable: bool = False


class LeafRows(Message, frozen=True):
    """Body: [(key, digest)] of records, [(id, empty)] of chunks, leaf after leaf, at most 1024."""

    is_end: bool


class ReadLeaves(Question[LeafRows], frozen=True):
    """Return the entries of these leaves, ascending, at most 64; entries of the first leaf start after `after`.

    ring_version: as in CompareTrees. is_durable: a record that is being written has an empty digest; ignored before
    wire version 8.
    """

    is_transfer: ClassVar[bool] = True

    kind: str
    leaves: tuple[int, ...]
    after: bytes = b""
    ring_version: int = 0
    is_durable: bool = False


class Load(Message, frozen=True):
    """share: of their pace that the node's clients leave to jobs. has_clients: whether it serves any.
    repair_share: the same for work that restores copies; 0 from nodes up to 0.3.0."""

    share: Annotated[float, msgspec.Meta(gt=0, le=1)]
    has_clients: bool
    repair_share: Annotated[float, msgspec.Meta(ge=0, le=1)] = 0.0


class AskLoad(Question[Load], frozen=True):
    """Return the node's load. The sender runs transfers, which may slow down the node's clients."""
