"""The audit log: which key changed what, and what was refused.

Every request with a method that can change something gets a line, whatever its outcome, and so does every request that
was refused for its key, its origin or a limit. Query strings are left out, because they can hold signatures, and so are
the fields of JSON bodies that hold secrets.
"""

import asyncio
import time
from datetime import UTC, datetime
from typing import Any

import msgspec
from aiohttp import web

from dynafs.access.session import SessionKey
from dynafs.api.operating.audit import AuditEntry
from dynafs.auditing.logs import AuditLogs
from dynafs.config.sections import SECRET_FIELDS
from dynafs.errors import DynafsError, Unauthorized
from dynafs.files import FileName
from dynafs.http.access.callers import CALLER, Caller
from dynafs.http.access.refusals import RefusalCount
from dynafs.http.request import ClientRequest
from dynafs.observe import metrics
from dynafs.observe.pace import EventPace
from dynafs.observe.recent_entries import RecentEntries

#: What a request changes besides its path: a JSON body, or the files of a form.
DETAILS = web.RequestKey[Any]("details", object)

READ_METHODS = ("GET", "HEAD", "OPTIONS")
REFUSED_STATUSES = (401, 403, 429)
PATH_SIZE_MAX = 4096
#: Refusals of an address within a minute that have a line each; after that, one line a second stands for all.
REFUSAL_LINES_MAX = 100
#: Wrong keys of an address within a minute that are refused at once, and the delay of each further one.
WRONG_KEYS_MAX, WRONG_KEY_DELAY_S = 10, 1.0


def is_refusal(status: int, error: DynafsError | None) -> bool:
    """Return whether a request was refused for its key, its origin or a limit. S3 gives a bad session token a 400."""
    return status in REFUSED_STATUSES or isinstance(error, Unauthorized)


class Subject(msgspec.Struct):
    """What a request acts on, where method and path do not show it; see `AuditEntry`. It is filled in from the values
    that the handler uses, as soon as they are known, so that failed requests have it too.

    is_inquiry: the request changes nothing, in spite of its method. Unless it is refused, only the file gets its line.
    """

    operation: str = ""
    bucket: str = ""
    file: str = ""
    source: str = ""
    deleted: list[str] = []
    is_inquiry: bool = False

    def set_file(self, name: FileName) -> None:
        """Note the file that is written."""
        self.bucket, self.file = name.bucket, name.path


SUBJECT = web.RequestKey("subject", Subject)


def subject_of(request: web.BaseRequest) -> Subject:
    """Return the subject of a request, to fill it in."""
    if (subject := request.get(SUBJECT)) is None:
        subject = request[SUBJECT] = Subject()
    return subject


class Sent(msgspec.Struct, frozen=True):
    """What a client has sent. path: percent-encoded, without a query. details: see `AuditEntry`."""

    request_id: str
    caller: Caller | None
    address: str
    method: str
    path: str
    size_bytes: int
    details: object = None
    subject: Subject | None = None


class AuditLog:
    """The audit log of one node, and the pace of clients that guess keys."""

    def __init__(self, logs: AuditLogs, latest: RecentEntries) -> None:
        """latest: gets the entries of changes and refusals, too."""
        self._latest = latest
        self._changes = logs.changes
        self._refusals, self._wrong_keys, self._pace = RefusalCount(), RefusalCount(), EventPace()

    def add(self, request: ClientRequest, status: int, error: DynafsError | None = None) -> None:
        """Add the line of a request, if it gets one."""
        if request.method not in READ_METHODS or is_refusal(status, error):
            sent = Sent(
                request.request_id,
                request.get(CALLER),
                request.client.address,
                request.method,
                request.raw_path.partition("?")[0],
                request.content.total_bytes,
                request.get(DETAILS),
                request.get(SUBJECT),
            )
            self.add_line(sent, status, error)

    def add_line(self, sent: Sent, status: int, error: DynafsError | None = None) -> None:
        """Add the line of a request that gets one, unless its address was refused too often."""
        if self._changes is None:
            return
        suppressed, subject = 0, sent.subject or Subject()
        # A form can be refused, by a quota, after some of its files were stored.
        has_stored = isinstance(sent.details, list) and bool(sent.details)
        is_refused = is_refusal(status, error)
        if is_refused and not has_stored:
            now_s = time.monotonic()
            if self._refusals.add(sent.address, now_s) > REFUSAL_LINES_MAX:
                admitted = self._pace.admit(sent.address, now_s)
                if admitted is None:
                    return
                suppressed = admitted
        entry = AuditEntry(
            datetime.now(UTC),
            sent.request_id,
            "" if sent.caller is None else sent.caller.key.id,
            sent.address,
            sent.method,
            _loggable(sent.path),
            status,
            sent.size_bytes,
            "" if error is None else error.code,
            None if sent.details is None else _without_secrets(sent.details),
            suppressed,
            subject.operation,
            _loggable(subject.bucket),
            _loggable(subject.file),
            subject.source and _loggable(subject.source),
            subject.deleted,
        )
        if sent.caller is not None and isinstance(sent.caller.key, SessionKey):
            session = sent.caller.key.session
            entry.session, entry.session_name = session.id, session.terms.name
            entry.roles = list(session.granting) if session.terms.subject else []
        self._changes.add(entry)
        if is_refused or not subject.is_inquiry:
            self._latest.add(entry)

    async def slow_down(self, request: ClientRequest, error: DynafsError) -> None:
        """Delay the response to a wrong key when its address had many."""
        if isinstance(error, Unauthorized) and error.is_wrong:
            metrics.credentials_refused.inc()
            if self._wrong_keys.add(request.client.address, time.monotonic()) > WRONG_KEYS_MAX:
                await asyncio.sleep(WRONG_KEY_DELAY_S)


def _loggable(text: str) -> str:
    """Return a client's text with a bounded length, and without the surrogates that JSON encoders refuse."""
    if text.isascii():
        return text[:PATH_SIZE_MAX]
    return text[:PATH_SIZE_MAX].encode("utf-8", "backslashreplace").decode()


def _without_secrets(details: object) -> object:
    """Return details as they may be logged. details: a struct of `api`, or a list."""
    if not isinstance(details, msgspec.Struct):
        return details
    return {name: value for name, value in msgspec.to_builtins(details).items() if name not in SECRET_FIELDS}
