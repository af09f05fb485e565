"""Searching the audit logs."""

from contextlib import suppress
from datetime import UTC
from typing import Annotated

import msgspec
from aiohttp import web
from msgspec import Meta

from dynafs.api.operating.audit_search import PAGE_MATCHES_MAX
from dynafs.api.scalars import BucketName, PastTime
from dynafs.api.times import any_ms, past_ms
from dynafs.config.addresses import client_network
from dynafs.core.files.name import check_bucket
from dynafs.core.files.path_filter import pieces
from dynafs.core.wire.messages.audit import AuditFilter
from dynafs.errors import NameInvalid, RequestInvalid
from dynafs.http.native.missing_buckets import has_bucket
from dynafs.http.native.queries import Cursor, Prefix
from dynafs.http.responses import json_response
from dynafs.http.routing.route import Call
from dynafs.services import Services

TEXT_SIZE_BYTES_MAX = 1024
OPERATIONS_MAX = 20
_NAME_MEANING = "an object or folder, where `*` is any text; unless it begins with a bucket, it may lie anywhere"


class AuditQuery(msgspec.Struct, frozen=True):
    """Entries must match all filters. A cursor has those of its search, and others beside it are ignored."""

    name: Annotated[str, Meta(description=_NAME_MEANING)] = ""
    bucket: BucketName | None = None
    path: Annotated[str, Meta(description="one object of the bucket")] = ""
    prefix: Prefix = ""
    key: Annotated[str, Meta(description="id or name of a key or session")] = ""
    operation: Annotated[str, Meta(description="classes such as `delete` or names, separated by commas")] = ""
    client: Annotated[str, Meta(description="an IP address or network")] = ""
    since: PastTime | None = None
    until: PastTime | None = None
    limit: Annotated[int, Meta(ge=1, le=PAGE_MATCHES_MAX, description="most matches of the page")] = 100
    cursor: Cursor = ""


class AuditRoutes:
    """Searches the audit logs of all nodes."""

    def __init__(self, services: Services) -> None:
        self._services = services
        self._search = services.audit_search
        self._clock = services.clock

    async def search(self, call: Call[None, AuditQuery, None]) -> web.StreamResponse:
        """Return one page."""
        query = call.query
        if query.cursor:
            return json_response(await self._search.resume(query.cursor, query.limit))
        wanted = _filter_of(query, self._clock.wall_ms())
        if query.name:
            wanted = await self._with_name(wanted, query.name)
        return json_response(await self._search.begin(wanted, query.limit))

    async def _with_name(self, wanted: AuditFilter, name: str) -> AuditFilter:
        """Narrow a filter to the objects of a name, and to all that lie in folders of that name."""
        bucket, _, path = name.partition("/")
        pattern = f"/{name.removeprefix('/').removesuffix('/')}/"
        with suppress(NameInvalid):
            if await has_bucket(self._services, check_bucket(bucket)) is not False:
                return msgspec.structs.replace(wanted, bucket=bucket, prefix=pieces(path)[0], pattern=pattern)
        # This also finds a bucket that was deleted.
        return msgspec.structs.replace(wanted, pattern=f"*{pattern}")


def _filter_of(query: AuditQuery, now_ms: int) -> AuditFilter:
    """Raises RequestInvalid, NameInvalid."""
    for field in ("name", "path", "prefix", "key", "operation", "client"):
        _check_text(field, getattr(query, field))
    if query.name and (query.bucket or query.path or query.prefix):
        raise RequestInvalid("name", "it takes the place of a bucket, a path and a prefix")
    if query.path and query.prefix:
        raise RequestInvalid("prefix", "give the path of one object or a prefix, not both")
    if (query.path or query.prefix) and query.bucket is None:
        raise RequestInvalid("bucket", "a path or prefix needs its bucket")
    operations = [word for one in query.operation.split(",") if (word := one.strip().lower())]
    if len(operations) > OPERATIONS_MAX:
        raise RequestInvalid("operation", f"name at most {OPERATIONS_MAX}")
    since_ms = None if query.since is None else past_ms(query.since, now_ms, UTC, "since")
    until_ms = None if query.until is None else any_ms(query.until, now_ms, UTC, "until")
    if since_ms is not None and until_ms is not None and until_ms <= since_ms:
        raise RequestInvalid("until", "it must be later than `since`; a date means the start of that day")
    return AuditFilter(
        "" if query.bucket is None else check_bucket(query.bucket),
        query.path,
        query.prefix,
        [query.key] if query.key else [],
        operations,
        client_network(query.client),
        since_ms,
        until_ms,
    )


def _check_text(field: str, text: str) -> None:
    try:
        size_bytes = len(text.encode())
    except UnicodeEncodeError:
        raise RequestInvalid(field, "it is not valid UTF-8") from None
    if size_bytes > TEXT_SIZE_BYTES_MAX:
        raise RequestInvalid(field, f"use at most {TEXT_SIZE_BYTES_MAX} bytes")
