"""The record of one request."""

import msgspec

from dynafs.core.files import FileName, Version
from dynafs.errors import DynafsError, RateLimited, Unauthorized
from dynafs.http.access.callers import Caller
from dynafs.http.access.proxies import Peer
from dynafs.http.headers.fields import Headers
from dynafs.http.pipeline.dialect import Dialect
from dynafs.http.recording.redaction import bounded, without_stray_query

REFUSED_STATUSES = (401, 403, 429)
#: The error of a request whose client closed the connection before the end of the response.
CLIENT_LEFT = "client_left"
RULE_SIZE_MAX = 600


def is_refusal(status: int, error: DynafsError | None) -> bool:
    """Return whether a request was refused because of its key, its origin or a limit.

    The status alone does not tell: S3 answers a bad session token with 400, and a client above its rate with 503.
    """
    return status in REFUSED_STATUSES or isinstance(error, (Unauthorized, RateLimited))


class Subject(msgspec.Struct):
    """What a request acts on. See `AuditEntry`.

    It is filled in from the values that the handler uses as soon as they are known, so failed requests have it too.
    is_inquiry: whether the request changes nothing, in spite of its method. Unless it is refused, its audit entry goes
        only to the log file.
    version: the version that is read or copied.
    paths: all paths that a bulk delete or a native form names, for use in traces.
    link: the id of the link to a folder that is used, made or revoked.
    """

    operation: str = ""
    bucket: str = ""
    file: str = ""
    source: str = ""
    deleted: list[str] = []
    is_inquiry: bool = False
    version: Version | None = None
    paths: list[str] = []
    link: str = ""

    def set_file(self, name: FileName) -> None:
        """Note the file that is written."""
        self.bucket = name.bucket
        self.file = name.path


class Delivery(msgspec.Struct, frozen=True):
    """How far a streamed response got.

    cut: a code that says why the response broke off, or empty if it did not.
    """

    status: int
    sent_bytes: int
    cut: str = ""


class RequestRecord(msgspec.Struct):
    """A request and its outcome. Creating and filling in a record takes no Python function call.

    target: the request target as it was sent, including any secrets.
    began_s: the monotonic time at which the request began.
    kind: the kind of request. See `Request`.
    received_bytes, sent_bytes: how much of the request's and of the response's body was transferred.
    status: the response's status, or 0 if there was no response.
    error: the error that the response reports.
    part_error: the status and error of a part of the request that has failed, such as one delete of many.
    cut: why the response broke off. See `Delivery`.
    details: further facts for the audit log. See `AuditEntry`.
    is_stream: whether the response lasted as long as its reader wanted, so that its duration is not a response time.
    """

    request_id: str
    dialect: Dialect
    peer: Peer
    method: str
    target: str
    headers: Headers
    subject: Subject
    began_s: float
    kind: str
    caller: Caller | None = None
    received_bytes: int = 0
    sent_bytes: int = 0
    status: int = 0
    error: DynafsError | None = None
    part_error: tuple[int, DynafsError] | None = None
    cut: str = ""
    details: object = None
    is_stream: bool = False

    @property
    def key_id(self) -> str:
        """Empty when the request had no valid key."""
        return "" if self.caller is None else self.caller.key.own_id

    @property
    def claimed_key(self) -> str:
        """See `DynafsError`."""
        return "" if self.error is None else self.error.claimed_key

    @property
    def denied_by(self) -> str:
        """The rule that refused the request or a part of it, if any did. It is not for the client."""
        for status, error in ((self.status, self.error), self.part_error or (0, None)):
            if error is not None and is_refusal(status, error):
                return bounded(without_stray_query(error.rule or error.message), RULE_SIZE_MAX)
        return ""

    @property
    def error_code(self) -> str:
        """What went wrong, in the terms of the client's API."""
        if self.error is not None:
            return self.dialect.code_of(self.error)
        return self.cut if self.part_error is None else self.dialect.code_of(self.part_error[1])

    def names(self, size_max: int) -> list[str]:
        """Return the bucket, file and source for a log. Those of a failed request may be a mangled signed URL."""
        names = [self.subject.bucket, self.subject.file, self.subject.source]
        if not 200 <= self.status < 300:
            names = [*map(without_stray_query, names)]
        return [name[:size_max] if name.isascii() else bounded(name, size_max) for name in names]
