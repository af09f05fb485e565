"""GetObject, HeadObject, ListObjects and ListObjectsV2 on the fast path, which bypasses aiohttp.

`WholeFiles` calls `S3Reads` to parse, authenticate and authorize a request and to look up its object, and then loads
the body itself. Anything unusual is left to the general path, through aiohttp and the router. Both paths use the same
checks and handlers. Here, "fields" are response headers.
"""

from collections.abc import Mapping
from typing import Protocol

from dynafs.core.access import Action
from dynafs.core.files import FileName
from dynafs.errors import DynafsError, NotFound
from dynafs.http.access.callers import Callers
from dynafs.http.exchange import Exchange
from dynafs.http.fast_path.header_section import head_size_bytes_max
from dynafs.http.fast_path.reads import FastPathRead, parse_s3_read
from dynafs.http.fast_path.ready import ReadyResponse
from dynafs.http.fast_path.whole_files import FoundFile
from dynafs.http.recording.record import RequestRecord, Subject
from dynafs.http.request import OBJECTS
from dynafs.http.responses import sandbox_fields
from dynafs.http.s3.authentication import Authenticator
from dynafs.http.s3.call import S3Head, checksums_of, read_conditions_of, wants_checksum
from dynafs.http.s3.errors import S3, error_parts
from dynafs.http.s3.exact_attributes import exact_values
from dynafs.http.s3.files.objects import ObjectOperations
from dynafs.http.s3.header_names import KEY_HEADERS
from dynafs.http.s3.hosts import BucketHosts
from dynafs.http.s3.listing import ListingOperations
from dynafs.http.s3.minio import API_BUCKET
from dynafs.http.s3.parsing import OVERRIDES, PARAMETERS, S3Request, parse_request
from dynafs.http.s3.permissions import access_of
from dynafs.http.s3.probes import PROBE_PATHS
from dynafs.http.s3.router import S3Route, check_request, route_of
from dynafs.http.s3.subresources.cors import VARY_ORIGIN, Pages
from dynafs.http.s3.unsupported import is_ignored
from dynafs.http.wrong_port import way_to_console, way_to_native
from dynafs.services import Services

_OBJECT_PARAMETERS = frozenset({*OVERRIDES, "x-id"})
_LISTING_PARAMETERS = PARAMETERS | {"list-type"}
#: The operations served here, each with the query parameters that the fast path understands.
_QUERIES = {
    "GetObject": _OBJECT_PARAMETERS,
    "HeadObject": _OBJECT_PARAMETERS,
    "ListObjects": _LISTING_PARAMETERS,
    "ListObjectsV2": _LISTING_PARAMETERS,
}


class S3Read(FastPathRead, frozen=True, kw_only=True):
    """A fast-path GET or HEAD that has been parsed and routed as an S3 request.

    operation: its name in Amazon's API, such as "GetObject".
    """

    parsed: S3Request
    route: S3Route
    operation: str


class Parsed(Protocol):
    """A fast-path read or write, as far as an error response needs to know it."""

    @property
    def parsed(self) -> S3Request:
        """The parsed request line and headers."""
        ...


def fits_fast_path(parsed: S3Request, query: frozenset[str]) -> bool:
    """Return whether a request for a fast-path operation is free of options that need the general path.

    query: the query parameters that the fast path understands. Those that the S3 API ignores are allowed too.
    """
    return (
        (parsed.query.keys() <= query or all(map(is_ignored, parsed.query.keys() - query)))
        # SSE-C needs a check that the connection is secure.
        and parsed.names.amazon.isdisjoint(KEY_HEADERS)
        # These may be health probes or calls of MinIO's APIs, which only the general path recognizes.
        and parsed.bucket != API_BUCKET
        and parsed.path not in PROBE_PATHS
    )


def completed(fields: Mapping[str, str], request_id: str) -> dict[str, str]:
    """Return `fields` plus the headers that every S3 response carries."""
    return {**VARY_ORIGIN, **fields, "Server": "dynafs", "X-Amz-Request-Id": request_id, "X-Amz-Id-2": request_id}


class S3Reads:
    """The S3-specific steps of a fast-path read; implements `FastPathApi`."""

    dialect = S3

    def __init__(self, services: Services, exchange: Exchange, callers: Callers) -> None:
        self._services = services
        self._exchange = exchange
        self._objects = ObjectOperations(services)
        self._authenticator = Authenticator(callers)
        self._cors = Pages(services)
        listings = ListingOperations(services)
        self._listings = {"ListObjects": listings.list_objects, "ListObjectsV2": listings.list_objects_v2}
        self._hosts = BucketHosts.of(services.settings.s3)
        self.head_size_bytes_max = head_size_bytes_max(services.settings.http)

    def parse(self, data: bytes) -> S3Read | None:
        """Parse and route received bytes; return None unless they are one valid read that suits the fast path."""
        read = parse_s3_read(data, self.head_size_bytes_max)
        if read is None:
            return None
        try:
            parsed = parse_request(read.method, read.path, read.headers, self._hosts)
        except DynafsError:
            return None
        route = route_of(parsed)
        name = "" if route.operation is None else route.operation.name
        if name not in _QUERIES or not fits_fast_path(parsed, _QUERIES[name]):
            return None
        http_request = read.method, read.path, read.headers, read.has_preconditions
        kind = OBJECTS if parsed.key else name  # the request's category in the metrics
        return S3Read(*http_request, kind, parsed=parsed, route=route, operation=name)

    async def find(self, read: S3Read, record: RequestRecord) -> FoundFile | ReadyResponse:
        """Authenticate and authorize a read, and return its object or the finished response to a listing.

        read: receives the CORS headers in `page_fields`, so that an error response has them too.
        record: the request's log entry, whose subject and caller this fills in.

        Raises DynafsError.
        """
        parsed = read.parsed
        record.subject = Subject(read.operation, parsed.bucket, parsed.key)
        if "Origin" in parsed.headers:
            cors_fields = await self._cors.fields_for(parsed.headers, parsed.method, parsed.bucket)
            read.page_fields.update(cors_fields)
        sender = await self._authenticator.find(parsed)
        record.caller = sender.caller
        turn = self._exchange.begin(sender.caller, record.peer, parsed.headers)
        if turn is not None:  # admission control has queued the request
            await turn
        access = access_of(self._services, sender.caller, record.peer, parsed, read.operation)
        await check_request(access, read.route, parsed)
        if not parsed.key:
            return await self._listings[read.operation](S3Head(parsed, sender, access))
        name = FileName.parse(parsed.bucket, parsed.key)
        try:
            version, fields = await self._objects.find(access, name, sender, parsed.query)
        except NotFound as error:
            # As on Amazon, only a caller who may list the object learns that it is missing.
            await access.check_absence(error, Action.GET_FILE, name.bucket, name.path)
            raise
        fields |= exact_values(parsed.headers, version)
        checksums = checksums_of(version) if wants_checksum(parsed.headers) else {}
        preconditions = read_conditions_of(S3Head(parsed, sender, access)) if read.has_preconditions else None
        return FoundFile(name, version, fields, sender.caller, preconditions, checksums)

    def refusal(self, error: DynafsError, request: Parsed, request_id: str) -> tuple[int, dict[str, str], bytes]:
        """Return the status, headers and body of an S3 error, with hints for a client that has the wrong port."""
        parsed = request.parsed
        path = parsed.path
        host_bucket = parsed.bucket if parsed.is_virtual_hosted else ""
        hint = way_to_console(self._services.settings, path, parsed.headers)
        status, fields, body = error_parts(error, path, request_id, host_bucket, hint)
        return status, fields | way_to_native(self._services.settings, path), b"" if parsed.method == "HEAD" else body

    def completed(self, fields: Mapping[str, str], request_id: str) -> dict[str, str]:
        """Return `fields` plus the headers that every S3 response carries."""
        return completed(fields, request_id)


class SandboxedS3Reads(S3Reads):
    """Fast-path reads on a node with `s3.sandbox`, which makes browsers isolate stored pages.

    This is a subclass so that other nodes do not test the setting in each read.
    """

    def completed(self, fields: Mapping[str, str], request_id: str) -> dict[str, str]:
        """Return `fields` plus the headers of every S3 response and the sandbox headers for the content type."""
        return completed(fields, request_id) | sandbox_fields(fields.get("Content-Type", ""))
