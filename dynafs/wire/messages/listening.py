"""Messages that bring the events of a node's writes to listeners at other nodes."""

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
