"""Forwarding of commits: a gateway that owns no copy of a file sends the version to an owner, which commits it."""

from collections.abc import Sequence
from typing import NamedTuple

import msgspec

from dynafs.causality import Context, Stamp
from dynafs.coordinator.ring_retry import VIEWS_MAX
from dynafs.errors import (
    DynafsError,
    NotFound,
    NotSupported,
    OutcomeUnknown,
    Overloaded,
    PeerError,
    PeerOutdated,
    PeerOverloaded,
    PeerRefused,
    PeerUnreachable,
    PreconditionFailed,
    RequestTooLarge,
    RingBehind,
    RingOutdated,
    TooManyActors,
    TooManySiblings,
    WriteQuorumLost,
    failure_code,
)
from dynafs.files.version import Version
from dynafs.files.write_condition import WriteCondition
from dynafs.membership.cluster import Cluster
from dynafs.ports import Clock
from dynafs.quorum import QuorumPolicy
from dynafs.ring import file_hash
from dynafs.wire.messages import CommitIf, CommitVersion
from dynafs.wire.records import encode_version

COMMIT_ID_SIZE_BYTES = 16
#: Concurrent versions that a file may have; a client then has to resolve them before it can add another.
SIBLINGS_MAX = 32
#: Error codes of a node that rejected a commit without starting it, and errors of calls that were never sent.
NOT_STARTED = (RingOutdated.code, RingBehind.code, TooManyActors.code)
NOT_SENT = (RequestTooLarge, PeerOverloaded, PeerOutdated)


class Receipt(NamedTuple):
    """An acknowledged write: its version, and the nodes that had stored it durably by then."""

    version: Version
    stored_on: list[str]


class CommitRequest(NamedTuple):
    """A version to commit. seen: the context of the versions that the client has read; a draft that keeps siblings
    replaces only these. None if the client did not send one. condition: on the file, None for a blind write."""

    key: bytes
    draft: Version
    policy: QuorumPolicy
    seen: Context | None = None
    condition: WriteCondition | None = None


def coordinators(cluster: Cluster, place: bytes, policy: QuorumPolicy) -> Sequence[str]:
    """Return the nodes that may commit a file: its owners, in an available bucket also live fallbacks."""
    if policy.is_available:
        return [node for node, _ in cluster.live_preference_list(place)]
    return cluster.owners(place)


def conditions_unsupported() -> NotSupported:
    """Return the error for a conditional write while an owner cannot promise anything."""
    return NotSupported("conditional writes need every owner of the file at this version of dynafs; update them first")


class CommitForwarder:
    """Sends commits to the nodes that may carry them out."""

    def __init__(self, cluster: Cluster, clock: Clock) -> None:
        self._cluster, self._clock = cluster, clock

    async def forward(self, commit: CommitRequest, failures: dict[str, str]) -> Receipt:
        """Send a commit to the first reachable coordinator. When nodes reject it as sent by an old ring, fetch theirs
        and try again.

        failures: {node: error code} of nodes that cannot commit. Raises WriteQuorumLost, TooManySiblings.
        """
        for _ in range(VIEWS_MAX):
            view, rejected = self._cluster.view, dict(failures)
            receipt, is_open = await self._try_each(commit, rejected)
            if receipt is not None:
                return receipt
            ahead = [node for node, code in rejected.items() if code == RingOutdated.code]
            if is_open or not ahead:
                break
            await self._cluster.catch_up(ahead)
            if self._cluster.view is view:
                break
        if commit.condition is not None and PeerOutdated.code in rejected.values():
            raise conditions_unsupported()
        raise WriteQuorumLost(commit.policy.at(view.ring.n).w, [], rejected, "unknown" if is_open else "not_written")

    async def _try_each(self, commit: CommitRequest, failures: dict[str, str]) -> tuple[Receipt | None, bool]:
        """Try one coordinator after another, as long as the previous one has certainly not started the commit.

        Returns the receipt, None without one, and whether a node may have committed nevertheless. Adds to `failures`.
        Raises WriteQuorumLost or TooManySiblings when a node tried and failed.
        """
        request, body = self._encoded(commit)
        untried = [
            node for node in coordinators(self._cluster, file_hash(commit.key), commit.policy) if node not in failures
        ]
        for node in sorted(untried, key=lambda one: not self._cluster.is_up(one)):
            try:
                answer = await self._cluster.call(node, request, body, timeout_s=2 * self._cluster.timeout_s)
            except PeerRefused as error:
                failures[node] = error.remote_code
                if error.remote_code not in NOT_STARTED:
                    raise _remote_error(error, commit.policy.at(self._cluster.ring.n)) from error
            except PeerError as error:
                failures[node] = error.code
                if not isinstance(error, NOT_SENT) and (not isinstance(error, PeerUnreachable) or error.is_sent):
                    return None, True
            else:
                stamped = msgspec.structs.replace(commit.draft, stamp=Stamp(*answer.message.stamp))
                return Receipt(stamped, answer.message.stored_on), False
        return None, False

    def _encoded(self, commit: CommitRequest) -> tuple[CommitVersion | CommitIf, bytes]:
        """Return the message for a commit and its body. A new commit id lets a node detect repeated requests."""
        policy, seen = commit.policy, None if commit.seen is None else dict(commit.seen)
        commit_id = self._clock.random_bytes(COMMIT_ID_SIZE_BYTES)
        version, body = self._cluster.view.version, encode_version(commit.draft)
        numbers = policy.n, policy.asked_r, policy.asked_w
        if commit.condition is not None:
            return CommitIf(commit.key, commit.condition, policy.r, policy.w, commit_id, version, *numbers), body
        request = CommitVersion(commit.key, policy.r, policy.w, commit_id, policy.is_available, seen, version, *numbers)
        return request, body


def _remote_error(error: PeerRefused, policy: QuorumPolicy) -> DynafsError:
    """Return the error of the remote coordinator. An unexpected one leaves the outcome unknown."""
    evidence = error.remote
    match error.remote_code:
        case TooManySiblings.code:
            return TooManySiblings(SIBLINGS_MAX)
        case PreconditionFailed.code:
            etag = evidence.get("etag")
            return PreconditionFailed(str(evidence.get("field")), None if etag is None else str(etag))
        case NotFound.code:
            return NotFound("file", str(evidence.get("name")))
        case Overloaded.code:
            return Overloaded(f"{error.node} has too many writes of this file")
        case OutcomeUnknown.code:
            return OutcomeUnknown()
        case NotSupported.code:
            return conditions_unsupported()
    failures, answered = evidence.get("failures"), evidence.get("answered")
    if error.remote_code == WriteQuorumLost.code and isinstance(failures, dict) and isinstance(answered, list):
        return WriteQuorumLost(policy.w, answered, failures, str(evidence.get("outcome", "unknown")))
    return WriteQuorumLost(policy.w, [], {error.node: failure_code(error)})
