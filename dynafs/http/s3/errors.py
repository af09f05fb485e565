"""Errors as S3 clients expect them: Amazon's codes and statuses, in XML."""

from collections.abc import Mapping
from http import HTTPStatus
from typing import NamedTuple

from dynafs import errors
from dynafs.http.errors import status_of
from dynafs.http.pipeline.dialect import Dialect
from dynafs.http.responses import http_date
from dynafs.http.s3.documents import XmlRefused, document

VERSION_HEADER = "X-Amz-Version-Id"
MARKER_HEADER = "X-Amz-Delete-Marker"
#: {code: status}, for errors that only this API has. See the error responses in Amazon's S3 API reference.
STATUS: Mapping[str, int] = {
    "AccessControlListNotSupported": 400,
    "AccessDenied": 403,
    "AccessForbidden": 403,
    "AuthorizationHeaderMalformed": 400,
    "AuthorizationQueryParametersError": 400,
    "BadDigest": 400,
    "BucketAlreadyExists": 409,
    "BucketAlreadyOwnedByYou": 409,
    "EntityTooLarge": 400,
    "EntityTooSmall": 400,
    "InvalidArgument": 400,
    "InvalidBucketAclWithObjectOwnership": 400,
    "InvalidBucketName": 400,
    "InvalidDigest": 400,
    "InvalidEncryptionAlgorithmError": 400,
    "InvalidLocationConstraint": 400,
    "InvalidPart": 400,
    "InvalidPartOrder": 400,
    "InvalidPolicyDocument": 400,
    "InvalidRequest": 400,
    "InvalidTag": 400,
    "InvalidURI": 400,
    "MalformedACLError": 400,
    "MalformedPOSTRequest": 400,
    "MalformedPolicy": 400,
    "MalformedTrailerError": 400,
    "MalformedXML": 400,
    "MaxPostPreDataLengthExceededError": 400,
    "MetadataTooLarge": 400,
    "MissingContentLength": 411,
    "MissingSecurityHeader": 400,
    "NoSuchBucketPolicy": 404,
    "NoSuchCORSConfiguration": 404,
    "NoSuchKey": 404,
    "NoSuchLifecycleConfiguration": 404,
    "NoSuchObjectLockConfiguration": 404,
    "NoSuchPublicAccessBlockConfiguration": 404,
    "NoSuchTagSet": 404,
    "NoSuchUpload": 404,
    "NoSuchVersion": 404,
    "NoSuchWebsiteConfiguration": 404,
    "NotImplemented": 501,
    "OperationAborted": 409,
    "ObjectLockConfigurationNotFoundError": 404,
    "OwnershipControlsNotFoundError": 404,
    "PreconditionFailed": 412,
    "ReplicationConfigurationNotFoundError": 404,
    "RequestTimeTooSkewed": 403,
    "ServerSideEncryptionConfigurationNotFoundError": 404,
    "UnresolvableGrantByEmailAddress": 400,
    "XAmzContentSHA256Mismatch": 400,
}


class S3Error(errors.DynafsError):
    """A request is refused for a reason that the native API does not have.

    s3_code: Amazon's error code, which must be a key of STATUS.
    """

    code = "s3_refused"

    def __init__(self, s3_code: str, message: str) -> None:
        assert s3_code in STATUS
        super().__init__(message, s3_code=s3_code)
        self.s3_code = s3_code


class SignatureRefused(errors.Unauthorized):
    """The access key is unknown, or did not sign this request.

    s3_code: either InvalidAccessKeyId or SignatureDoesNotMatch.
    """

    def __init__(self, s3_code: str, message: str, seen: Mapping[str, str] | None = None) -> None:
        """Create the error.

        seen: further XML elements for the response. They are kept out of `evidence`, because they must not be logged.
        """
        super().__init__(message, is_wrong=True)
        self.s3_code = s3_code
        self.seen = seen or {}


class S3Refusal(NamedTuple):
    """What a client gets for an error."""

    status: int
    code: str
    message: str


_NOT_FOUND = {"bucket": "NoSuchBucket", "file": "NoSuchKey", "upload": "NoSuchUpload", "version": "NoSuchVersion"}
_SESSIONS = {
    "missing": (403, "InvalidAccessKeyId"),
    "invalid": (400, "InvalidToken"),
    "expired": (400, "ExpiredToken"),
    "revoked": (403, "InvalidAccessKeyId"),
}
#: {class: (status, code)}; the nearest class counts.
_REFUSALS: Mapping[type[errors.DynafsError], tuple[int, str]] = {
    errors.Forbidden: (403, "AccessDenied"),
    errors.OriginRefused: (403, "AccessDenied"),
    errors.QuotaExceeded: (403, "QuotaExceeded"),
    errors.VersionLocked: (403, "AccessDenied"),
    errors.VersionIsMarker: (405, "MethodNotAllowed"),
    errors.LockNotEnabled: (400, "InvalidRequest"),
    errors.DigestMismatch: (400, "BadDigest"),
    errors.BodyIncomplete: (400, "IncompleteBody"),
    errors.BodyTooSlow: (400, "RequestTimeout"),
    errors.PreconditionFailed: (412, "PreconditionFailed"),
    # Clients take any 4xx to mean that nothing was written.
    errors.OutcomeUnknown: (500, "InternalError"),
    errors.RequestUnderWay: (503, "SlowDown"),
    errors.FileChanged: (409, "OperationAborted"),
    errors.BucketExists: (409, "BucketAlreadyOwnedByYou"),
    errors.BucketNotEmpty: (409, "BucketNotEmpty"),
    errors.BucketStateInvalid: (409, "InvalidBucketState"),
    errors.BucketInUse: (409, "OperationAborted"),
    errors.BucketClosing: (409, "OperationAborted"),
    errors.NotSafe: (503, "ServiceUnavailable"),
    errors.RangeNotSatisfiable: (416, "InvalidRange"),
    errors.PartsIncomplete: (400, "InvalidPart"),
    errors.PartOrderInvalid: (400, "InvalidPartOrder"),
    errors.PartTooSmall: (400, "EntityTooSmall"),
    errors.NotSupported: (501, "NotImplemented"),
    errors.MethodNotAllowed: (405, "MethodNotAllowed"),
    errors.Overloaded: (503, "SlowDown"),
    errors.ImportUnderWay: (503, "ImportUnderWay"),
    errors.CustomerKeyRequired: (400, "InvalidRequest"),
    errors.CustomerKeyUnexpected: (400, "InvalidRequest"),
    errors.CustomerKeyWrong: (403, "AccessDenied"),
    errors.CustomerKeyBlocked: (403, "AccessDenied"),
    errors.DecryptionFailed: (500, "InternalError"),
    errors.MasterKeyGivenUp: (403, "InvalidObjectState"),
    errors.MasterKeyUnavailable: (503, "ServiceUnavailable"),
    errors.RateLimited: (503, "SlowDown"),
    errors.HeadersTooLarge: (400, "RequestHeaderSectionTooLarge"),
    errors.TargetTooLong: (414, "InvalidURI"),
    errors.RequestMalformed: (400, "BadRequest"),
    errors.PolicyInvalid: (400, "MalformedPolicy"),
    errors.RequestInvalid: (400, "InvalidArgument"),
    XmlRefused: (400, "MalformedXML"),
}

#: Amazon's exact messages, by which programs recognize these errors. Ours goes into the element `Details`.
_AMAZON_MESSAGES = {
    "BucketNotEmpty": "The bucket you tried to delete is not empty",
    "InvalidRange": "The requested range is not satisfiable",
    "NoSuchBucket": "The specified bucket does not exist",
    "NoSuchKey": "The specified key does not exist.",
    "NoSuchUpload": "The specified upload does not exist. The upload ID may be invalid, or the upload may have been "
    "aborted or completed.",
    "NoSuchVersion": "The specified version does not exist.",
    "ObjectLockConfigurationNotFoundError": "Object Lock configuration does not exist for this bucket",
    "PreconditionFailed": "At least one of the pre-conditions you specified did not hold",
}
#: What a client may get whose endpoint is taken for a bucket, and the bucket in its path for a part of the key.
_OF_MISTAKEN_HOSTS = ("NoSuchBucket", "InvalidBucketName", "MethodNotAllowed", "AccessDenied")


def refusal_of(error: errors.DynafsError) -> S3Refusal:
    """Return what a client gets for an error. Without the right to read, it does not show whether a file exists."""
    if isinstance(error, S3Error | SignatureRefused):
        return S3Refusal(STATUS.get(error.s3_code, 403), error.s3_code, error.message)
    if isinstance(error, errors.Unauthorized):
        return _unauthorized(error)
    if isinstance(error, errors.NotFound):
        return S3Refusal(404, _NOT_FOUND.get(str(error.evidence["what"]), "NoSuchKey"), error.message)
    if isinstance(error, errors.NameInvalid):
        return S3Refusal(400, _name_code(error), error.message)
    if isinstance(error, errors.DigestMismatch) and error.evidence["field"] == "X-Amz-Content-Sha256":
        return S3Refusal(400, "XAmzContentSHA256Mismatch", error.message)
    message = error.message
    if isinstance(error, errors.PreconditionFailed):
        # Its own message quotes the stored ETag, which is not always the one that S3 clients see.
        message = f"{error.evidence['field']}: the condition does not hold"
    for kind in type(error).__mro__:
        if kind in _REFUSALS:
            return S3Refusal(*_REFUSALS[kind], message)
    status = status_of(error)
    if status == HTTPStatus.INSUFFICIENT_STORAGE:
        return S3Refusal(status, "InsufficientStorage", error.message)
    return (
        S3Refusal(503, "ServiceUnavailable", error.message)
        if status == 503
        else S3Refusal(500, "InternalError", error.message)
    )


def _unauthorized(error: errors.Unauthorized) -> S3Refusal:
    if isinstance(error, errors.SessionRefused):
        return S3Refusal(*_SESSIONS[error.reason], error.message)
    reason = error.message if error.is_wrong else "sign the request with an access key"
    return S3Refusal(403, "AccessDenied", f"Access Denied: {reason}")


def _name_code(error: errors.NameInvalid) -> str:
    if error.evidence["field"] == "bucket":
        return "InvalidBucketName"
    return "KeyTooLongError" if " bytes" in error.message else "InvalidArgument"


def error_parts(
    error: errors.DynafsError, path: str = "", request_id: str = "", host_bucket: str = "", hint: str = ""
) -> tuple[int, dict[str, str], bytes]:
    """Return the status, headers and body of the response for an error.

    path: the request's path.
    host_bucket: the request's bucket, if it was taken from the host name.
    hint: text that is added to the message for a client without credentials.
    """
    status, code, details = refusal_of(error)
    message = _AMAZON_MESSAGES.get(code, details)
    # Clients compare the messages that are Amazon's, such as that of an expired link.
    if host_bucket and code in _OF_MISTAKEN_HOSTS and not isinstance(error, S3Error):
        message += (
            f"; the bucket {host_bucket!r} comes from the host name. If that host is the endpoint, name it in the "
            "setting s3.public_url or s3.domains"
        )
    if isinstance(error, errors.Unauthorized) and not error.is_wrong:
        message += hint
    fields = {"Content-Type": "application/xml"}
    body = {"Code": code, "Message": message, "Resource": path, "RequestId": request_id}
    if code in _AMAZON_MESSAGES:
        body["Details"] = details
    if isinstance(error, errors.RangeNotSatisfiable):
        fields["Content-Range"] = f"bytes */{error.size_bytes}"
        body["ActualObjectSize"] = str(error.size_bytes)  # smart_open takes a file without it for an empty one
    elif isinstance(error, SignatureRefused):
        body |= error.seen
    elif status == 503:
        fields["Retry-After"] = str(getattr(error, "retry_after_s", 1))
    elif isinstance(error, errors.MethodNotAllowed):
        fields["Allow"] = str(error.evidence.get("allowed", ""))
    elif isinstance(error, errors.VersionIsMarker):
        fields |= {MARKER_HEADER: "true", VERSION_HEADER: error.s3_id, "Allow": "DELETE"}
        body["ResourceType"] = "DeleteMarker"
        if error.modified_unix_ms:
            fields["Last-Modified"] = http_date(error.modified_unix_ms // 1000)
    elif isinstance(error, errors.NotFound) and error.marker_id:
        fields |= {MARKER_HEADER: "true", VERSION_HEADER: error.s3_id}
    return status, fields, document("Error", body, has_namespace=False)


S3 = Dialect("s3", lambda error: refusal_of(error).code, error_parts)
