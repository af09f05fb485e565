"""Messages by which space is freed without the collection grace."""

from typing import ClassVar

from dynafs.wire.messages.message import Count, Message, Question
from dynafs.wire.messages.operations import Report


class PinnedUploads(Message, frozen=True):
    """Body: [upload id]. is_drained: the commits that were in flight when the request arrived have ended.
    is_releasing: the node has releases left to send."""

    since: ClassVar[int] = 9

    is_drained: bool
    is_releasing: bool
    ring_version: Count


class ConfirmTransfers(Question[PinnedUploads], frozen=True):
    """Wait for the commits in flight, and return the uploads whose chunks the node's transfers need."""

    since: ClassVar[int] = 9


class ControlReclaim(Question[Report], frozen=True):
    """Return the node's latest reclaim, as NodeReclaim. starts: begin another one first."""

    since: ClassVar[int] = 9

    starts: bool
