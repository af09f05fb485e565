"""Keeps the records of an absent member from reaching other nodes.

A member is absent (`RingView.away`) while it is marked out, so that the cluster no longer waits for it, and then while
it is returning: back online, but still reviewing its records against those of its peers.
`disk_gate` applies these rules to requests in both directions.

Bucket settings and garbage collection have gone on without such a member, so it may store a version whose chunks are
gone, whose bucket was deleted, or that would overwrite an object's history. It may not know that it is marked out, so
its peers check too.
"""

from typing import Any

from dynafs.cluster.replica.request_kinds import COMMITS, READS, UNAFFECTED
from dynafs.core.ring.view import RingView
from dynafs.core.wire.messages.batches import PrepareRecords
from dynafs.core.wire.messages.codec import Request
from dynafs.core.wire.messages.listings import CountFiles
from dynafs.core.wire.messages.message import Question
from dynafs.core.wire.messages.records import PrepareRecord, PullRecords, ReplaceRecord, StoreRecord, StoreWrites
from dynafs.core.wire.messages.ring import RingRequest
from dynafs.core.wire.messages.trees import CompareTrees, ReadLeaves
from dynafs.errors import PeerUnreachable, ReplicaIncomplete, RingBehind, RingOutdated

#: Requests whose replies reveal the receiver's records.
_REVEALING = READS | CountFiles | ReadLeaves | CompareTrees
_STORING = StoreRecord | StoreWrites | ReplaceRecord


def state_of(view: RingView, node: str) -> str:
    """Describe the state of an absent member, for use in an error message."""
    return "it is out" if node in view.out else "it is returning, and has yet to review its records"


def may_get(view: RingView, node: str, request: Question[Any]) -> bool:
    """Return whether a request may be sent to the absent member `node`."""
    if node in view.out:
        return isinstance(request, UNAFFECTED | RingRequest)
    return not _relies_on_records(request)


def check_incoming(view: RingView, me: str, peer: str, request: Request) -> None:
    """Reject an incoming request that would spread the records of an absent member.

    me: the name of this node.
    peer: the sender.
    Raises RingBehind (for a commit) or ReplicaIncomplete if this node is absent, and RingOutdated if the sender is.
    """
    if me in view.away and _relies_on_records(request):
        # With RingBehind, entry nodes try the next owner.
        raise RingBehind(state_of(view, me)) if isinstance(request, COMMITS) else ReplicaIncomplete(["its peers"])
    if peer not in view.away:
        return
    if isinstance(request, _STORING):
        # A returning member may repair what it has read from a quorum; such writes carry a ring version.
        is_refused = peer in view.out or not request.ring_version
    else:
        is_refused = peer in view.out and isinstance(request, COMMITS | PrepareRecord | PrepareRecords)
    if is_refused:
        raise RingOutdated(f"{peer} cannot write: {state_of(view, peer)}", version=view.version)


def check_in(view: RingView, node: str) -> None:
    """Check that a member whose records have just arrived did not become absent while they were in flight.

    Repair and resync jobs call this just before they merge what they have pulled, as `disk_gate` checks no replies.

    Raises PeerUnreachable if it is absent.
    """
    if node in view.away:
        raise PeerUnreachable(node, state_of(view, node))


def _relies_on_records(request: Question[Any]) -> bool:
    """Return whether the reply to a request depends on the receiver's records being valid."""
    if isinstance(request, PullRecords):
        return request.limit > 0  # an empty pull only exchanges the identities of the two disks
    # An acknowledgement could be for a write that lost against a version which the review then withdraws.
    return isinstance(request, _REVEALING | _STORING | COMMITS)
