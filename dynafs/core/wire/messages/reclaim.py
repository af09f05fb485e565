"""Messages by which space is freed without the collection grace, and despite lost objects."""

from typing import ClassVar

from dynafs.core.wire.messages.message import Count, Message, Question
from dynafs.core.wire.messages.operations import Report


class PinnedUploads(Message, frozen=True):
    """The uploads whose chunks the node's transfers need. The body is [upload id].

    is_drained: whether the commits that were in flight when the request arrived have ended.
    is_releasing: whether the node has releases left to send.
    """

    since: ClassVar[int] = 9

    is_drained: bool
    is_releasing: bool
    ring_version: Count


class ConfirmTransfers(Question[PinnedUploads], frozen=True):
    """Wait for the commits in flight, and return the uploads whose chunks the node's transfers need."""

    since: ClassVar[int] = 9


class ControlReclaim(Question[Report], frozen=True):
    """Return the node's latest reclaim, as NodeReclaim, and the report about its orphans.

    starts: begin another one first. Body: empty, or {node: the running time up to which its orphans are given up}.
    """

    since: ClassVar[int] = 9

    starts: bool


class CheckpointState(Message, frozen=True):
    """The reply to `RenewCheckpoint`.

    is_renewing: whether the requested checkpoint has neither been taken nor failed yet.
    """

    since: ClassVar[int] = 10

    is_renewing: bool


class RenewCheckpoint(Question[CheckpointState], frozen=True):
    """Return the state of the node's checkpoint. If `starts` is set, begin a new checkpoint first."""

    since: ClassVar[int] = 10

    starts: bool


class AcceptLosses(Question[Report], frozen=True):
    """Let neither the status nor collection wait for these lost versions any more. Body: [upload id]."""

    since: ClassVar[int] = 10
