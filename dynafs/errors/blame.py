"""Whose fault an error is. Whatever is not listed here is the fault of the node on which it arose."""

from typing import Literal

from dynafs.errors import access, encryption, peers, quorum, requests, ring, store, versions

#: nobody: a caller's mistake, an ordinary answer, or a service outside the cluster. load: the node has too much to do.
#: cluster: the effect of a cause that lies elsewhere, or that `dynafs status` reports by itself.
Blame = Literal["nobody", "load", "cluster", "node"]

_NOBODY = (
    access.Forbidden,
    access.KeyExists,
    access.LinkFull,
    access.LocksOut,
    access.PolicyInUse,
    access.OriginRefused,
    access.ProviderUnavailable,
    access.Unauthorized,
    encryption.CustomerKeyBlocked,
    encryption.CustomerKeyRequired,
    encryption.CustomerKeyUnexpected,
    encryption.CustomerKeyWrong,
    encryption.MasterKeyGivenUp,
    peers.RemoteProtocolError,
    quorum.NewerStored,
    quorum.OutcomeUnknown,
    quorum.Promised,
    quorum.SessionBehind,
    quorum.TooManySiblings,
    requests.BodyIncomplete,
    requests.BucketClosing,
    requests.BucketExists,
    requests.BucketInUse,
    requests.BucketNotEmpty,
    requests.BucketStateInvalid,
    requests.DigestMismatch,
    requests.ExpectationFailed,
    requests.FileChanged,
    requests.HeadersTooLarge,
    requests.KeyReused,
    requests.LoginsLimited,
    requests.MethodNotAllowed,
    requests.NotFound,
    requests.NotSupported,
    requests.PreconditionFailed,
    requests.QuotaExceeded,
    requests.RangeNotSatisfiable,
    requests.RateLimited,
    requests.RequestInvalid,
    requests.RequestMalformed,
    requests.RequestUnderWay,
    requests.TargetTooLong,
    requests.VersionNotSupported,
    ring.RingError,
    store.ChunkMismatch,
    store.HintsFull,
    versions.LockNotEnabled,
    versions.VersionIsMarker,
    versions.VersionLocked,
)
_CLUSTER = (
    encryption.MasterKeyUnavailable,
    peers.PeerError,
    peers.ReplyTooLarge,
    peers.ReplyUnexpected,
    quorum.ChunkUnavailable,
    quorum.ClockSkewed,
    quorum.QuorumError,
    quorum.ReplicaIncomplete,
    quorum.TooManyActors,
    store.ChunkCorrupt,
    store.ChunkMissing,
    versions.ClocksDisagree,
)


def blame_of(error: BaseException) -> Blame:
    """Return whose fault an error is."""
    if isinstance(error, _NOBODY):
        return "nobody"
    if isinstance(error, requests.Overloaded):
        return "nobody" if error.is_clients_fault else "load"
    is_at_watermark = isinstance(error, store.StoreFull) and "mark" in error.evidence
    return "cluster" if is_at_watermark or isinstance(error, _CLUSTER) else "node"
