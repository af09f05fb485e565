"""Listings of versions."""

from aiohttp import web

from dynafs.api.versions import VersionEntry, VersionPage
from dynafs.cluster.admission.tickets import next_turn
from dynafs.core.access import Action
from dynafs.core.files import FileName
from dynafs.http.access.conditions import (
    listing_facts,
)
from dynafs.http.access.listing_slot import in_listing_slot
from dynafs.http.access.permissions import Access
from dynafs.http.native.cursors import cursor_of, resumed
from dynafs.http.native.history.locks import visible_lock
from dynafs.http.native.permissions import as_listed
from dynafs.http.native.queries import HistoryQuery, VersionsQuery
from dynafs.http.responses import json_response, shown_headers
from dynafs.http.routing.route import Call
from dynafs.objects.catalog.listing import SHARED_ROWS_MAX
from dynafs.objects.gateway.history import Position, VersionListing
from dynafs.services import Services


class VersionRoutes:
    """Lists versions and delete markers, a page at a time."""

    def __init__(self, services: Services) -> None:
        self._services = services
        self._history = services.history
        self._rows_max = services.settings.limits.listing_rows_max

    @in_listing_slot
    async def of_bucket(self, call: Call[str, VersionsQuery, None]) -> web.StreamResponse:
        """List those below a prefix."""
        bucket = call.target
        query = call.query
        access = call.access.given(listing_facts(query.delimiter, query.limit))
        await access.require(Action.LIST_VERSIONS, bucket, query.prefix)
        after = resumed(query.cursor, Position())
        limit = query.limit or self._rows_max
        if query.latest:
            page = await self._history.list_latest(bucket, query.prefix, query.delimiter, after.path, limit)
        else:
            page = await self._history.list_versions(bucket, query.prefix, query.delimiter, after, limit)
        return await self._response(access, bucket, page)

    @in_listing_slot
    async def of_file(self, call: Call[FileName, HistoryQuery, None]) -> web.StreamResponse:
        """List those of exactly one path."""
        access = call.access.given(listing_facts("", call.query.limit))
        await access.require(Action.LIST_VERSIONS, call.target.bucket, call.target.path)
        after = resumed(call.query.cursor, Position())
        page = await self._history.versions_of(call.target, after.version_id, call.query.limit or self._rows_max)
        return await self._response(access, call.target.bucket, page)

    async def _response(self, access: Access, bucket: str, page: VersionListing) -> web.StreamResponse:
        entries = []
        for number, one in enumerate(page.versions, 1):
            if number % SHARED_ROWS_MAX == 0:
                await next_turn()
            version = await as_listed(access, Action.LIST_VERSIONS, bucket, one.path, one.version)
            lock = await visible_lock(access, FileName(bucket, one.path), version)
            entries.append(
                VersionEntry(
                    one.path,
                    one.version_id,
                    one.is_latest,
                    one.is_marker,
                    version.size_bytes,
                    version.etag,
                    version.content_type,
                    version.modified_ms,
                    version.user_metadata,
                    shown_headers(version),
                    *lock,
                )
            )
        return json_response(VersionPage(bucket, entries, page.prefixes, cursor_of(page.after)))
