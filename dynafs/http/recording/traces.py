"""A request as a trace and the debug log show it."""

from datetime import UTC, datetime

from dynafs.api.operating.trace import Api, TracedRequest
from dynafs.config import Settings
from dynafs.core.access.session import SessionKey
from dynafs.http.access.callers import CONSOLE_HEADER
from dynafs.http.access.proxies import client_address
from dynafs.http.access.session import SESSION_COOKIE
from dynafs.http.pipeline.dialect import NATIVE
from dynafs.http.recording.record import RequestRecord
from dynafs.http.recording.redaction import FIELD_SIZE_MAX, bounded, redacted

#: Room for the longest name of a file with its bucket.
NAME_SIZE_MAX = 1100


def traced(record: RequestRecord, seconds: float, settings: Settings) -> TracedRequest:
    """Describe a request that has just ended."""
    subject = record.subject
    headers = record.headers
    key = None if record.caller is None else record.caller.key
    key_name = "" if key is None else key.owner_name if isinstance(key, SessionKey) else key.name
    bucket, file, source = record.names(NAME_SIZE_MAX)
    return TracedRequest(
        time=datetime.now(UTC),
        node=settings.node.name,
        request=record.request_id,
        api=_api_of(record),
        address=client_address(settings.http, record.peer.address, headers),
        operation=subject.operation or record.method,
        method=record.method,
        target=bounded(redacted(record.target), NAME_SIZE_MAX),
        status=record.status,
        received_bytes=record.received_bytes,
        sent_bytes=record.sent_bytes,
        duration_ms=round(1000 * seconds, 2),
        key=record.key_id,
        key_name=bounded(key_name, FIELD_SIZE_MAX),
        claimed_key=record.claimed_key,
        session=key.session.id if isinstance(key, SessionKey) else "",
        bucket=bucket[:FIELD_SIZE_MAX],
        object=file,
        objects=[bounded(path, NAME_SIZE_MAX) for path in subject.paths],
        object_count=len(subject.paths),
        version="" if subject.version is None else subject.version.version_id,
        source=source,
        range=bounded(headers.get("Range", ""), FIELD_SIZE_MAX),
        error=record.error_code,
        denied_by=record.denied_by,
        user_agent=bounded(headers.get("User-Agent", ""), FIELD_SIZE_MAX),
        is_stream=record.is_stream,
        queued_ms=round(1000 * record.peer.ticket.queued_s, 2),
    )


def _api_of(record: RequestRecord) -> Api:
    """The console uses the native API, with a header of its own or, for downloads, only its cookie."""
    headers = record.headers
    if record.dialect is not NATIVE or "Authorization" in headers:
        return record.dialect.api
    return "console" if CONSOLE_HEADER in headers or f"{SESSION_COOKIE}=" in headers.get("Cookie", "") else "native"
