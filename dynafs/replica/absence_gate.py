"""Keeps the records of a member that is out or returning from everyone else.

Settings and garbage collection have gone on without it, so it may hold a version whose chunks are gone, whose bucket
was deleted, or that would overwrite a file's history. It may not know that it is out, so its peers check too.
"""

from typing import Any

from dynafs.errors import PeerUnreachable, ReplicaIncomplete, RingBehind, RingOutdated
from dynafs.replica.request_kinds import COMMITS, READS, UNAFFECTED
from dynafs.ring.view import RingView
from dynafs.wire.messages.batches import PrepareRecords
from dynafs.wire.messages.codec import Request
from dynafs.wire.messages.listings import CountFiles
from dynafs.wire.messages.message import Question
from dynafs.wire.messages.records import PrepareRecord, PullRecords, ReplaceRecord, StoreRecord, StoreWrites
from dynafs.wire.messages.ring import RingRequest
from dynafs.wire.messages.trees import CompareTrees, ReadLeaves

#: Requests whose replies show records.
_SHOWING = READS | CountFiles | ReadLeaves | CompareTrees
_STORING = StoreRecord | StoreWrites | ReplaceRecord


def state_of(view: RingView, node: str) -> str:
    """Return why a member that is away refuses requests, or is not sent them."""
    return "it is out" if node in view.out else "it is returning, and has yet to review its records"


def may_get(view: RingView, node: str, request: Question[Any]) -> bool:
    """Return whether a member that is away may be sent a request."""
    if node in view.out:
        return isinstance(request, UNAFFECTED | RingRequest)
    return not _relies_on_records(request)


def check_incoming(view: RingView, me: str, peer: str, request: Request) -> None:
    """Raise DynafsError for a request that would spread the records of this node or the sender while it is away."""
    if me in view.away and _relies_on_records(request):
        # With RingBehind, gateways try the next owner.
        raise RingBehind(state_of(view, me)) if isinstance(request, COMMITS) else ReplicaIncomplete(["its peers"])
    if peer not in view.away:
        return
    if isinstance(request, _STORING):
        # A returning member may repair what it has read from a quorum.
        is_refused = peer in view.out or not request.ring_version
    else:
        is_refused = peer in view.out and isinstance(request, COMMITS | PrepareRecord | PrepareRecords)
    if is_refused:
        raise RingOutdated(f"{peer} cannot write: {state_of(view, peer)}", version=view.version)


def check_in(view: RingView, node: str) -> None:
    """Raise PeerUnreachable if a member that has just sent records is away: it went out while they were in flight."""
    if node in view.away:
        raise PeerUnreachable(node, state_of(view, node))


def _relies_on_records(request: Question[Any]) -> bool:
    if isinstance(request, PullRecords):
        return request.limit > 0
    # An acknowledgement could be for a write that lost against a version which the review then withdraws.
    return isinstance(request, _SHOWING | _STORING | COMMITS)
