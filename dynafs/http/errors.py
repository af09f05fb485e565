"""Errors as HTTP responses."""

import json

import msgspec
from aiohttp import web

from dynafs import errors
from dynafs.api.headers import MASTER_KEY

STATUS: dict[type[errors.DynafsError], int] = {
    errors.RequestInvalid: 400,
    errors.RequestMalformed: 400,
    errors.PartsIncomplete: 409,
    errors.UploadInProgress: 409,
    errors.PolicyRefused: 409,
    errors.RingError: 409,
    errors.BodyIncomplete: 400,
    errors.BodyTooSlow: 408,
    errors.Unauthorized: 401,
    errors.OriginRefused: 403,
    errors.Forbidden: 403,
    errors.QuotaExceeded: 403,
    errors.LinkFull: 403,
    errors.KeyExists: 409,
    errors.LocksOut: 409,
    errors.PolicyInUse: 409,
    errors.FileChanged: 409,
    errors.LockNotEnabled: 409,
    errors.VersionLocked: 403,
    errors.VersionIsMarker: 405,
    errors.ClocksDisagree: 503,
    errors.NotFound: 404,
    errors.MethodNotAllowed: 405,
    errors.BucketExists: 409,
    errors.BucketNotEmpty: 409,
    errors.BucketStateInvalid: 409,
    errors.BucketInUse: 409,
    errors.BucketClosing: 503,
    errors.TooManySiblings: 409,
    errors.TooManyActors: 503,
    errors.RingChanged: 409,
    errors.PlanOutdated: 409,
    errors.NotApproved: 503,
    errors.NotSafe: 409,
    errors.NodesApart: 503,
    errors.OutcomeUnknown: 409,
    errors.RequestUnderWay: 409,
    errors.PreconditionFailed: 412,
    errors.TargetTooLong: 414,
    errors.RangeNotSatisfiable: 416,
    errors.ExpectationFailed: 417,
    errors.DigestMismatch: 422,
    errors.KeyReused: 422,
    errors.RateLimited: 429,
    errors.LoginsLimited: 429,
    errors.HeadersTooLarge: 431,
    errors.NotSupported: 501,
    errors.Overloaded: 503,
    errors.CustomerKeyRequired: 400,
    errors.CustomerKeyUnexpected: 400,
    errors.CustomerKeyWrong: 403,
    errors.CustomerKeyBlocked: 403,
    errors.DecryptionFailed: 500,
    errors.MasterKeyGivenUp: 410,
    errors.MasterKeyUnavailable: 503,
    errors.ProviderUnavailable: 503,
    errors.QuorumError: 503,
    errors.Promised: 503,
    errors.SessionBehind: 503,
    errors.NewerStored: 503,
    errors.ChunkUnavailable: 503,
    errors.PeerError: 503,
    errors.ClockSkewed: 503,
    errors.ReplicaIncomplete: 503,
    errors.RingUndecided: 503,
    errors.VersionNotSupported: 505,
    errors.StoreFull: 507,
}


def status_of(error: errors.DynafsError) -> int:
    """Return the status of the nearest class in the table, 500 for none; a quorum lost to full disks is a full disk."""
    if isinstance(error, errors.WriteQuorumLost) and set(error.failures.values()) == {errors.StoreFull.code}:
        return STATUS[errors.StoreFull]
    return next((STATUS[kind] for kind in type(error).__mro__ if kind in STATUS), 500)


def error_body(error: errors.DynafsError) -> bytes:
    """Return the JSON body of an error."""
    shown = {"code": error.code, "message": error.message, "retryable": error.retryable, **error.evidence}
    try:
        return msgspec.json.encode({"error": shown}) + b"\n"
    except UnicodeEncodeError:
        # Evidence can quote a header with bytes that are not UTF-8; each is shown as a question mark.
        return json.dumps(msgspec.to_builtins({"error": shown}), ensure_ascii=False).encode("utf-8", "replace") + b"\n"


def error_parts(error: errors.DynafsError) -> tuple[int, dict[str, str], bytes]:
    """Return the status, the header fields and the body of the response for an error."""
    status = status_of(error)
    headers = {"Content-Type": "application/json"}
    if isinstance(error, errors.RangeNotSatisfiable):
        headers["Content-Range"] = f"bytes */{error.size_bytes}"
    elif isinstance(error, errors.Unauthorized):
        headers["WWW-Authenticate"] = "Bearer"
    elif status in (429, 503) or isinstance(error, errors.RequestUnderWay):
        headers["Retry-After"] = str(getattr(error, "retry_after_s", 1))
    if isinstance(error, errors.MasterKeyUnavailable):
        headers[MASTER_KEY] = "unavailable"
    return status, headers, error_body(error)


def error_response(error: errors.DynafsError) -> web.Response:
    """Return the response for an error."""
    status, headers, body = error_parts(error)
    return web.Response(status=status, body=body, headers=headers)
