"""Errors of STS. Their codes and their XML differ from those of S3, and SDKs read only these."""

import re

from aiohttp import web

from dynafs.errors import (
    DynafsError,
    IdentityTokenExpired,
    IdentityTokenInvalid,
    PolicyInvalid,
    ProviderUnavailable,
    RateLimited,
    SessionTooLarge,
)
from dynafs.http.pipeline.dialect import Dialect
from dynafs.http.s3.documents import PROLOG, Content, rendered
from dynafs.http.s3.errors import S3Refusal, refusal_of

VERSION = "2011-06-15"
#: What `rendered` makes of characters that XML 1.0 lacks. Claims and fields can have any, and parsers refuse them.
_FORBIDDEN = re.compile(r"&#x(?!d;)[0-9a-f]+;")
#: {code of S3: (status, code) of STS}
_CODES = {
    "AuthorizationHeaderMalformed": (400, "IncompleteSignature"),
    "AuthorizationQueryParametersError": (400, "IncompleteSignature"),
    "InternalError": (500, "InternalFailure"),
    "InvalidAccessKeyId": (403, "InvalidClientTokenId"),
    "InvalidArgument": (400, "ValidationError"),
    "InvalidToken": (403, "InvalidClientTokenId"),
    "RequestTimeTooSkewed": (400, "RequestExpired"),
    "SlowDown": (503, "ServiceUnavailable"),
}
_BY_CLASS: dict[type[DynafsError], str] = {
    IdentityTokenExpired: "ExpiredTokenException",
    IdentityTokenInvalid: "InvalidIdentityToken",
    ProviderUnavailable: "IDPCommunicationError",
    PolicyInvalid: "MalformedPolicyDocument",
    RateLimited: "Throttling",
    SessionTooLarge: "PackedPolicyTooLarge",
}


class StsError(DynafsError):
    """An STS request is refused with one of Amazon's codes."""

    code = "sts_refused"

    def __init__(self, sts_code: str, message: str, status: int = 400) -> None:
        super().__init__(message, sts_code=sts_code)
        self.refusal = S3Refusal(status, sts_code, message)


def sts_response(root: str, content: Content, status: int = 200) -> web.Response:
    """Return a document in the namespace of STS, which minio-go insists on."""
    inside = _FORBIDDEN.sub("\ufffd", rendered(content))
    text = f'{PROLOG}<{root} xmlns="https://sts.amazonaws.com/doc/{VERSION}/">{inside}</{root}>'
    headers = {"Content-Type": "text/xml", "Cache-Control": "no-store"}
    return web.Response(status=status, headers=headers, body=text.encode("utf-8", "replace"))


def _sts_refusal_of(error: DynafsError) -> S3Refusal:
    status, code, message = error.refusal if isinstance(error, StsError) else refusal_of(error)
    status, code = _CODES.get(code, (status, code))
    if type(error) in _BY_CLASS:
        status = 400
        code = _BY_CLASS[type(error)]
        message = error.message
    return S3Refusal(status, code, message)


def error_response(error: DynafsError, request_id: str) -> web.Response:
    """Return the response for any error of an STS request."""
    status, code, message = _sts_refusal_of(error)
    shown = {"Type": "Sender" if status < 500 else "Receiver", "Code": code, "Message": message}
    return sts_response("ErrorResponse", {"Error": shown, "RequestId": request_id}, status)


STS = Dialect("sts", lambda error: _sts_refusal_of(error).code)
