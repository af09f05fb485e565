"""Messages that bring the events of a node's writes, and its traced requests, to listeners at other nodes."""

from typing import ClassVar

from dynafs.wire.messages.message import Count, Message, Question


class PolledEvents(Message, frozen=True):
    """Body: {id of a watch: its next events}, as MessagePack. overflowed: watches that have lost some."""

    since: ClassVar[int] = 6

    overflowed: list[str]
    has_more: bool


class PollEvents(Question[PolledEvents], frozen=True):
    """Start or renew watches, and return their events. watches: {id: (bucket, events received so far)}."""

    since: ClassVar[int] = 6

    watches: dict[str, tuple[str, Count]]


class PolledTraces(Message, frozen=True):
    """Body: {id of a trace: its next page}, as MessagePack. plain_size_bytes: of the body, if it is compressed."""

    since: ClassVar[int] = 9

    plain_size_bytes: Count | None


class PollTraces(Question[PolledTraces], frozen=True):
    """Start or renew the sender's traces, end its others, and return what they have collected. Body: {id: query}, as
    MessagePack. room_bytes: for the requests of all of them."""

    since: ClassVar[int] = 9

    room_bytes: Count
