"""ListObjectVersions: versions and delete markers in one sequence, by key and then newest first."""

from aiohttp import web

from dynafs.cluster.admission.tickets import next_turn
from dynafs.core.files.history.ids import NULL_ID, check_version_id
from dynafs.http.access.listing_slot import in_listing_slot
from dynafs.http.s3.call import S3Call, iso_time, xml_response
from dynafs.http.s3.documents import Markup, escaped
from dynafs.http.s3.errors import S3Error
from dynafs.http.s3.etags import shown_etag
from dynafs.http.s3.listing import OWNER_ELEMENT, ListingQuery, metadata_of, wants_metadata
from dynafs.http.s3.versions import is_versioned, named_version
from dynafs.objects.catalog.listing import SHARED_ROWS_MAX
from dynafs.objects.gateway.history import ListedVersion, Position, VersionListing
from dynafs.services import Services


class VersionListingOperations:
    """Lists versions."""

    def __init__(self, services: Services) -> None:
        self._services = services

    @in_listing_slot
    async def list_versions(self, call: S3Call) -> web.StreamResponse:
        """List a page of versions. Each file of an unversioned bucket is a null version."""
        query = ListingQuery.of(call)
        fields = call.parsed.query
        key_marker = fields.get("key-marker", "")
        id_marker = fields.get("version-id-marker", "")
        page = await self._page(call.bucket, query, key_marker, id_marker)
        return xml_response(
            "ListVersionsResult",
            {
                **query.heading(call.bucket, is_truncated=page.after is not None),
                "KeyMarker": query.encode(key_marker),
                "VersionIdMarker": id_marker,
                **await self._next_markers(call.bucket, query, page),
                "Version": await self._elements(call, query, page.versions),
                "CommonPrefixes": [{"Prefix": query.encode(prefix)} for prefix in page.prefixes],
            },
        )

    async def _page(self, bucket: str, query: ListingQuery, key_marker: str, id_marker: str) -> VersionListing:
        services = self._services
        after = Position(key_marker)
        await services.buckets.find(bucket)
        if version_id := await named_version(services, bucket, key_marker, id_marker):
            if not key_marker:
                raise S3Error("InvalidArgument", "a version-id-marker needs a key-marker")
            after = Position(key_marker, check_version_id(version_id))
        if not query.keys_max:
            return VersionListing([], [], None)
        return await services.history.list_versions(bucket, query.prefix, query.delimiter, after, query.keys_max)

    async def _next_markers(self, bucket: str, query: ListingQuery, page: VersionListing) -> dict[str, str]:
        """A null version is marked by its internal id, which still is a position after the client has deleted it."""
        if (after := page.after) is None:
            return {}
        # Never empty, even after a common prefix: some clients would send the marker of an earlier page again.
        has_id = after.version_id and await is_versioned(self._services, bucket)
        next_id = after.version_id if has_id else NULL_ID
        for last in page.versions[-1:]:
            if Position(last.path, last.version.version_id) == after and last.version.s3_id != NULL_ID:
                next_id = last.version.s3_id or next_id
        return {"NextKeyMarker": query.encode(after.path), "NextVersionIdMarker": next_id}

    async def _elements(self, call: S3Call, query: ListingQuery, versions: list[ListedVersion]) -> Markup:
        elements: list[str] = []
        for start in range(0, len(versions), SHARED_ROWS_MAX):
            if start:
                await next_turn()
            elements += [await self._element(call, query, one) for one in versions[start : start + SHARED_ROWS_MAX]]
        return Markup("".join(elements))

    async def _element(self, call: S3Call, query: ListingQuery, listed: ListedVersion) -> str:
        version = listed.version
        common = (
            f"<Key>{escaped(query.encode(listed.path))}</Key><VersionId>{version.s3_id or NULL_ID}</VersionId>"
            f"<IsLatest>{'true' if listed.is_latest else 'false'}</IsLatest>"
            f"<LastModified>{iso_time(version.modified_ms)}</LastModified>{OWNER_ELEMENT}"
        )
        if listed.is_marker:
            return f"<DeleteMarker>{common}</DeleteMarker>"
        noncurrent_id = None if listed.is_latest else listed.version_id
        more = await metadata_of(call, listed.path, version, noncurrent_id) if wants_metadata(call) else ""
        return (
            f"<Version>{common}<ETag>&quot;{shown_etag(version)[1:-1]}&quot;</ETag>"
            f"<Size>{version.size_bytes}</Size><StorageClass>STANDARD</StorageClass>{more}</Version>"
        )
