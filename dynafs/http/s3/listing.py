"""Lists the files of a bucket for ListObjects and ListObjectsV2.

A page says exactly whether more follows, so one entry more than wanted is read. Markers are keys or common prefixes;
the tokens of version 2 hold the position of the listing itself.
"""

import base64
import binascii
import re
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple
from urllib.parse import quote

from aiohttp import web

from dynafs.access import Action
from dynafs.catalog.row_pages import BEHIND
from dynafs.files import FileName, Version
from dynafs.files.acls import acl_of
from dynafs.files.name import PATH_SIZE_BYTES_MAX, common_prefix
from dynafs.http.acls import visible_acl
from dynafs.http.s3.call import OWNER, S3Call, iso_time, xml_response
from dynafs.http.s3.documents import Markup, escaped, rendered
from dynafs.http.s3.errors import S3Error
from dynafs.http.s3.etags import shown_etag
from dynafs.http.s3.minio import listed_metadata
from dynafs.http.s3.versions import action_on
from dynafs.services import Services

KEYS_MAX = 1000
OWNER_ELEMENT = rendered({"Owner": OWNER})
#: What XML cannot have.
_CONTROL = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f]")


class ListingQuery(NamedTuple):
    """What all forms have in common. encode: prepares a key for the response."""

    prefix: str
    delimiter: str
    keys_max: int
    encode: Callable[[str], str]
    encoding: str | None

    @classmethod
    def of(cls, call: S3Call) -> "ListingQuery":
        """Return the parameters of a request. Raises S3Error."""
        query = call.parsed.query
        for name in ("prefix", "delimiter", "marker", "start-after", "key-marker"):
            if len(query.get(name, "").encode()) > PATH_SIZE_BYTES_MAX:
                raise S3Error("InvalidArgument", f"{name} may have at most {PATH_SIZE_BYTES_MAX} bytes")
        encoding = query.get("encoding-type") or None
        if encoding not in (None, "url"):
            raise S3Error("InvalidArgument", "Invalid Encoding Method specified in Request")
        keys_max = call.number("max-keys", KEYS_MAX, KEYS_MAX)
        return cls(query.get("prefix", ""), query.get("delimiter", ""), keys_max, quote if encoding else str, encoding)

    def position_of(self, marker: str) -> bytes:
        """Return the position behind a marker. A common prefix stands for all of its keys."""
        is_prefix = bool(marker) and common_prefix(marker, self.prefix, self.delimiter) == marker
        return marker.encode() + (BEHIND if is_prefix else b"")

    def heading(self, bucket: str, *, is_truncated: bool) -> Mapping[str, Any]:
        """Return the elements that every page of files or versions has."""
        return {
            "Name": bucket,
            "Prefix": self.encode(self.prefix),
            "MaxKeys": self.keys_max,
            "Delimiter": self.encode(self.delimiter) if self.delimiter else None,
            "EncodingType": self.encoding,
            "IsTruncated": is_truncated,
        }


class _Page(NamedTuple):
    """Entries in their order: files, and common prefixes without a version. described: {key: XML of `_describe`}."""

    entries: list[tuple[str, Version | None]]
    is_truncated: bool
    described: Mapping[str, str]

    @property
    def last(self) -> str:
        """The last entry."""
        return self.entries[-1][0]


class ListingOperations:
    """Lists files."""

    def __init__(self, services: Services) -> None:
        self._services = services

    async def list_objects(self, call: S3Call) -> web.StreamResponse:
        """List files, version 1."""
        query, marker = ListingQuery.of(call), call.parsed.query.get("marker", "")
        page = await self._page(call, query, query.position_of(marker))
        has_next = page.is_truncated and query.delimiter
        # Client libraries decode all fields of this version but the prefix.
        prefix = query.encode(query.prefix) if _CONTROL.search(query.prefix) else query.prefix
        return xml_response(
            "ListBucketResult",
            {
                **query.heading(call.bucket, is_truncated=page.is_truncated),
                "Prefix": prefix,
                "Marker": query.encode(marker),
                "NextMarker": query.encode(page.last) if has_next else None,
                **_contents(query, page, has_owner=True),
            },
        )

    async def list_objects_v2(self, call: S3Call) -> web.StreamResponse:
        """List files, version 2."""
        fields, query = call.parsed.query, ListingQuery.of(call)
        if fields["list-type"] != "2":
            raise S3Error("InvalidArgument", "list-type must be 2")
        token, start = fields.get("continuation-token"), fields.get("start-after", "")
        # An empty token stands for the beginning.
        page = await self._page(call, query, _position_in(token) if token else query.position_of(start))
        token_after = _token(query.position_of(page.last)) if page.is_truncated else None
        return xml_response(
            "ListBucketResult",
            {
                **query.heading(call.bucket, is_truncated=page.is_truncated),
                "KeyCount": len(page.entries),
                "ContinuationToken": token,
                "NextContinuationToken": token_after,
                "StartAfter": query.encode(start) if start else None,
                **_contents(query, page, has_owner=fields.get("fetch-owner") == "true"),
            },
        )

    async def _page(self, call: S3Call, query: ListingQuery, after: bytes) -> _Page:
        services = self._services
        if not query.keys_max:
            await services.buckets.find(call.bucket)
            return _Page([], is_truncated=False, described={})
        found = await services.gateway.list(call.bucket, query.prefix, query.delimiter, after, query.keys_max + 1)
        entries = sorted([*found.files, *((prefix, None) for prefix in found.prefixes)], key=lambda one: one[0])
        return _Page(entries[: query.keys_max], len(entries) > query.keys_max, await self._describe(call, found.files))

    async def _describe(self, call: S3Call, files: list[tuple[str, Version]]) -> dict[str, str]:
        """Render the ETag of each file, and its metadata and tags if the caller asks and may read them."""
        services = self._services
        described = {key: f"<ETag>&quot;{shown_etag(services, one)[1:-1]}&quot;</ETag>" for key, one in files}
        if wants_metadata(call):
            for key, version in files:
                described[key] += await metadata_of(call, key, version)
        return described


def wants_metadata(call: S3Call) -> bool:
    """Return whether a listing asks for metadata and tags, an extension of MinIO."""
    return call.parsed.query.get("metadata") == "true"


async def metadata_of(call: S3Call, key: str, version: Version, noncurrent_id: str | None = None) -> str:
    """Render the metadata, the tags and the ACL of a listed version, as far as the caller may read them."""
    if not await call.access.allows(action_on(Action.GET_FILE, noncurrent_id), call.bucket, key, file=version):
        return ""
    has_tags = await call.access.allows(action_on(Action.GET_FILE_TAGS, noncurrent_id), call.bucket, key, file=version)
    acl = acl_of(version) and await visible_acl(call.access, FileName(call.bucket, key), noncurrent_id, version)
    return listed_metadata(version, has_tags=has_tags, acl=acl)


def _contents(query: ListingQuery, page: _Page, *, has_owner: bool) -> Mapping[str, Any]:
    files = _files(query, page, has_owner=has_owner)
    return {"Contents": files, "CommonPrefixes": _prefixes(query, page)}


def _prefixes(query: ListingQuery, page: _Page) -> Markup:
    """Return an element for every common prefix, rendered here like `_files`."""
    shown = escaped if query.encoding is None else query.encode
    return Markup(
        "".join(
            [
                f"<CommonPrefixes><Prefix>{shown(key)}</Prefix></CommonPrefixes>"
                for key, version in page.entries
                if version is None
            ]
        )
    )


def _files(query: ListingQuery, page: _Page, *, has_owner: bool) -> Markup:
    """Return an element for every file.

    They are rendered here, since `document` takes twice as long for a page as everything else.
    """
    # Encoded keys have nothing that XML has to escape.
    shown = escaped if query.encoding is None else query.encode
    owner = OWNER_ELEMENT if has_owner else ""
    return Markup(
        "".join(
            [
                f"<Contents><Key>{shown(key)}</Key><LastModified>{iso_time(version.modified_ms)}</LastModified>"
                f"{page.described[key]}<Size>{version.size_bytes}</Size>{owner}"
                "<StorageClass>STANDARD</StorageClass></Contents>"
                for key, version in page.entries
                if version is not None
            ]
        )
    )


def _token(position: bytes) -> str:
    return base64.urlsafe_b64encode(position).decode()


def _position_in(token: str) -> bytes:
    """Return the position in a token. Raises S3Error."""
    try:
        found = base64.b64decode(token, altchars=b"-_", validate=True)
    except (ValueError, binascii.Error):
        found = b""
    if not found:
        raise S3Error("InvalidArgument", "The continuation token provided is incorrect")
    return found
