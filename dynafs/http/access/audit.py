"""The audit log: which key changed what, and what was refused.

Every request with a method that can change something gets a line, whatever its outcome, and so does every request that
was refused for its key, its origin or a limit. Query strings are left out, because they can hold signatures, and so are
the fields of JSON bodies that hold secrets. Other reads get a line only with `audit.reads`, in a log of their own, so
that they displace no change. For the same reason, lines are paced that anybody can cause, or that clients repeat.
"""

import asyncio
import time
from datetime import UTC, datetime

import msgspec

from dynafs.api.operating.audit import AuditEntry
from dynafs.config import Settings
from dynafs.config.sections import SECRET_FIELDS
from dynafs.core.access.derived import DerivedKey
from dynafs.core.access.session import SessionKey
from dynafs.errors import DynafsError, Unauthorized
from dynafs.http.access.callers import UNKNOWN, Caller, client_of
from dynafs.http.access.proxies import client_address
from dynafs.http.access.refusals import RefusalCount
from dynafs.http.pipeline.request import Request
from dynafs.http.recording.record import RequestRecord, is_refusal
from dynafs.http.recording.redaction import FIELD_SIZE_MAX, bounded, redacted
from dynafs.local.observe.pace import EventPace
from dynafs.local.observe.recent_entries import RecentEntries
from dynafs.objects.auditing.logs import AuditLogs

READ_METHODS = ("GET", "HEAD", "OPTIONS")
#: They succeed for anybody, and only concern the client's browser.
_COOKIE_OPERATIONS = ("DELETE /v1/session", "POST /v1/login/{provider}", "OpenLink")
#: Size of each name in a line.
PATH_SIZE_MAX = 4096
#: The same for a request that has neither a key nor an effect.
KEYLESS_PATH_SIZE_MAX = 256
KEYLESS_DETAILS_SIZE_MAX = 1024
#: Refusals of an address within a minute that have a line each; after that, one line a second stands for all.
REFUSAL_LINES_MAX = 100
#: Wrong keys of an address within a minute that are refused at once.
WRONG_KEYS_MAX = 10
#: The delay of each further one.
WRONG_KEY_DELAY_S = 1.0


class _LinePace:
    """Limits the lines of each address in one log."""

    def __init__(self) -> None:
        self._count = RefusalCount()
        self._pace = EventPace()

    def admit(self, address: str) -> int | None:
        """Return how many requests before this one have got no line, or None if it gets none either."""
        now_s = time.monotonic()
        return self._pace.admit(address, now_s) if self._count.add(address, now_s) > REFUSAL_LINES_MAX else 0


class AuditLog:
    """The audit log of one node, and the pace of clients that guess keys."""

    def __init__(self, settings: Settings, logs: AuditLogs, latest: RecentEntries) -> None:
        """Set up auditing as the settings ask.

        latest: also receives the entries for changes and refusals.
        """
        self._http = settings.http
        self._latest = latest
        self._changes = logs.changes
        self._reads = logs.reads
        self.has_reads = logs.reads is not None
        self._read_buckets = frozenset(settings.audit.read_buckets)
        self._wrong_keys = RefusalCount()
        self._changes_pace = _LinePace()
        self._reads_pace = _LinePace()

    def add(self, record: RequestRecord) -> None:
        """Add the line of a change or a refusal, unless its client was refused too often."""
        if self._changes is None:
            return
        address = client_address(self._http, record.peer.address, record.headers)
        is_refused = record.status >= 400 and is_refusal(record.status, record.error)
        is_keyless = _is_stranger(record.caller) and _is_futile(record)
        is_paced = is_keyless or ((is_refused or record.status == 507) and _is_futile(record))
        if (suppressed := self._changes_pace.admit(address) if is_paced else 0) is None:
            return
        entry = _entry_of(record, address, KEYLESS_PATH_SIZE_MAX if is_keyless else PATH_SIZE_MAX)
        entry.suppressed = suppressed
        if is_keyless and len(msgspec.json.encode(entry.details)) > KEYLESS_DETAILS_SIZE_MAX:
            entry.details = None
        self._changes.add(entry)
        if is_refused or not record.subject.is_inquiry:
            self._latest.add(entry)

    def add_read(self, record: RequestRecord) -> None:
        """Add the line of a read that was not refused, if it is about a bucket whose reads are recorded."""
        if self._reads is None or record.method == "OPTIONS" or record.is_stream:
            return
        bucket = record.subject.bucket
        is_wanted = bucket in self._read_buckets if self._read_buckets else bool(bucket)
        # A chunk may belong to any bucket.
        if is_wanted or record.subject.operation == "GetChunk":
            address = client_address(self._http, record.peer.address, record.headers)
            is_keyless = _is_stranger(record.caller) and _is_futile(record)
            if (suppressed := self._reads_pace.admit(address) if is_keyless else 0) is None:
                return
            entry = _entry_of(record, address, KEYLESS_PATH_SIZE_MAX if is_keyless else PATH_SIZE_MAX)
            entry.suppressed = suppressed
            entry.error = entry.error or record.cut
            entry.sent_bytes = record.sent_bytes
            entry.range = bounded(record.headers.get("Range", ""), FIELD_SIZE_MAX)
            self._reads.add(entry)

    async def slow_down(self, request: Request, error: DynafsError) -> None:
        """Delay the response to a wrong key when its client has sent many."""
        if not (isinstance(error, Unauthorized) and error.is_wrong):
            return
        client = client_of(self._http, UNKNOWN, request.client, request.headers)
        if self._wrong_keys.add(client, time.monotonic()) > WRONG_KEYS_MAX:
            await asyncio.sleep(WRONG_KEY_DELAY_S)


def _is_stranger(caller: Caller | None) -> bool:
    return caller is None or not caller.is_known or caller.link is not None


def _is_futile(record: RequestRecord) -> bool:
    """Return whether a request has left no trace in the store. A form or a bulk delete can fail after it has."""
    subject = record.subject
    details = record.details
    if (
        subject.deleted
        or (isinstance(details, list) and details)
        or (isinstance(details, dict) and "purged" in details)
    ):
        return False
    has_failed = not 0 < record.status < 400 or record.part_error is not None
    return has_failed or subject.operation in _COOKIE_OPERATIONS


def _entry_of(record: RequestRecord, address: str, size_max: int) -> AuditEntry:
    subject = record.subject
    key = None if record.caller is None else record.caller.key
    path = record.target.partition("?")[0]
    is_plain = 200 <= record.status < 300 and path.startswith("/") and path.isascii()
    entry = AuditEntry(
        datetime.now(UTC),
        record.request_id,
        "" if key is None else key.id,
        address,
        record.method,
        path[:size_max] if is_plain else bounded(redacted(path), size_max),
        record.status,
        record.received_bytes,
        error="" if record.error is None else record.error.code,
        details=None if record.details is None else _without_secrets(record.details),
        operation=subject.operation or record.method,
        deleted=subject.deleted,
        version="" if subject.version is None else subject.version.version_id,
        key_name="" if key is None else key.name,
        link=subject.link,
    )
    entry.bucket, entry.file, entry.source = record.names(size_max)
    if record.error is not None or record.part_error is not None:
        entry.denied_by = record.denied_by
        entry.claimed_key = record.claimed_key
    if isinstance(key, DerivedKey):
        _add_parents(entry, key)
    return entry


def _add_parents(entry: AuditEntry, key: DerivedKey) -> None:
    if not isinstance(key, SessionKey):
        entry.key = key.own_id
        entry.parent = key.id
    else:
        session = key.session
        entry.key_name = key.owner_name
        entry.session = session.id
        entry.session_name = session.terms.name
        entry.roles = list(session.granting) if session.terms.subject else []


def _without_secrets(details: object) -> object:
    """Return a request's details without the fields that hold secrets, so that they can be logged.

    details: a struct from `api`, or a list, which is returned unchanged.
    """
    if not isinstance(details, msgspec.Struct):
        return details
    return {name: value for name, value in msgspec.to_builtins(details).items() if name not in SECRET_FIELDS}
