"""The body of every response with a status of 400 or more."""

import msgspec

#: `remote_code` of an error response that no dynafs node sent.
CODE_OF_OTHERS = "unknown"


class ErrorDetail(msgspec.Struct, frozen=True):
    """code: stable, for programs. message: for people. retryable: whether the same request may succeed later.

    Further fields are evidence: which ones depends on the code.
    """

    code: str
    message: str
    retryable: bool = False


class ErrorBody(msgspec.Struct, frozen=True):
    """An error."""

    error: ErrorDetail
