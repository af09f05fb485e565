"""Fast-path reads of S3 clients: GetObject, HeadObject, ListObjects and ListObjectsV2."""

from collections.abc import Mapping
from typing import Protocol

from dynafs.access import Action
from dynafs.errors import DynafsError, NotFound
from dynafs.files import FileName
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
from dynafs.http.s3.subresources.cors import Pages
from dynafs.http.s3.unsupported import is_ignored
from dynafs.http.wrong_port import way_to_console, way_to_native
from dynafs.services import Services

_OF_FILES, _OF_LISTINGS = frozenset({*OVERRIDES, "x-id"}), PARAMETERS | {"list-type"}
#: {operation: the query fields that it may have here, besides those that mean nothing}
_QUERIES = {"GetObject": _OF_FILES, "HeadObject": _OF_FILES, "ListObjects": _OF_LISTINGS, "ListObjectsV2": _OF_LISTINGS}


class S3Read(FastPathRead, frozen=True, kw_only=True):
    """A fast-path read, and what it asks for."""

    parsed: S3Request
    route: S3Route
    operation: str


class Parsed(Protocol):
    """A fast-path read or write."""

    @property
    def parsed(self) -> S3Request:
        """Its head."""
        ...


def fits_fast_path(parsed: S3Request, query: frozenset[str]) -> bool:
    """Return whether the fast path can serve a request for one of its operations. query: the fields that it reads."""
    return (
        (parsed.query.keys() <= query or all(map(is_ignored, parsed.query.keys() - query)))
        # SSE-C has to know the connection.
        and parsed.names.amazon.isdisjoint(KEY_HEADERS)
        # These may be probes or calls of MinIO's APIs, which the server tells apart.
        and parsed.bucket != API_BUCKET
        and parsed.path not in PROBE_PATHS
    )


def completed(fields: Mapping[str, str], request_id: str) -> dict[str, str]:
    """Return the header fields of a response of the S3 API with those that all of them have."""
    return {**fields, "Server": "dynafs", "X-Amz-Request-Id": request_id, "X-Amz-Id-2": request_id}


class S3Reads:
    """A `FastPathApi`."""

    dialect = S3

    def __init__(self, services: Services, exchange: Exchange, callers: Callers) -> None:
        self._services, self._exchange = services, exchange
        self._objects, self._authenticator = ObjectOperations(services), Authenticator(callers)
        self._pages, listings = Pages(services), ListingOperations(services)
        self._listings = {"ListObjects": listings.list_objects, "ListObjectsV2": listings.list_objects_v2}
        self._hosts = BucketHosts.of(services.settings.s3)
        self.head_size_bytes_max = head_size_bytes_max(services.settings.http)

    def parse(self, data: bytes) -> S3Read | None:
        """See `parse_s3_read`."""
        if (read := parse_s3_read(data, self.head_size_bytes_max)) is None:
            return None
        try:
            parsed = parse_request(read.method, read.path, read.headers, self._hosts)
        except DynafsError:
            return None
        route = route_of(parsed)
        name = "" if route.operation is None else route.operation.name
        if name not in _QUERIES or not fits_fast_path(parsed, _QUERIES[name]):
            return None
        head = read.method, read.path, read.headers, read.has_preconditions
        return S3Read(*head, OBJECTS if parsed.key else name, parsed=parsed, route=route, operation=name)

    async def find(self, read: S3Read, record: RequestRecord) -> FoundFile | ReadyResponse:
        """Return the file or the listing, if the sender may read it. Raises DynafsError."""
        parsed = read.parsed
        record.subject = Subject(read.operation, parsed.bucket, parsed.key)
        if "Origin" in parsed.headers:
            read.page_fields.update(await self._pages.fields_for(parsed.headers, parsed.method, parsed.bucket))
        sender = await self._authenticator.find(parsed)
        record.caller = sender.caller
        if (turn := self._exchange.begin(sender.caller, record.peer, parsed.headers)) is not None:
            await turn
        access = access_of(self._services, sender.caller, record.peer, parsed, read.operation)
        await check_request(access, read.route, parsed)
        if not parsed.key:
            return await self._listings[read.operation](S3Head(parsed, sender, access))
        name = FileName.parse(parsed.bucket, parsed.key)
        try:
            version, fields = await self._objects.find(access, name, sender, parsed.query)
        except NotFound as error:
            await access.check_absence(error, Action.GET_FILE, name.bucket, name.path)
            raise
        fields |= exact_values(parsed.headers, version)
        checksums = checksums_of(version) if wants_checksum(parsed.headers) else {}
        preconditions = read_conditions_of(S3Head(parsed, sender, access)) if read.has_preconditions else None
        return FoundFile(name, version, fields, sender.caller, preconditions, checksums)

    def refusal(self, error: DynafsError, request: Parsed, request_id: str) -> tuple[int, dict[str, str], bytes]:
        """Return status, fields and body of the response for an error."""
        parsed, path = request.parsed, request.parsed.path
        host_bucket = parsed.bucket if parsed.is_virtual_hosted else ""
        hint = way_to_console(self._services.settings, path, parsed.headers)
        status, fields, body = error_parts(error, path, request_id, host_bucket, hint)
        return status, fields | way_to_native(self._services.settings, path), b"" if parsed.method == "HEAD" else body

    def completed(self, fields: Mapping[str, str], request_id: str) -> dict[str, str]:
        """Return the fields of a response with those that all of them have."""
        return completed(fields, request_id)


class SandboxedS3Reads(S3Reads):
    """For a node with `s3.sandbox`. A class of its own, so that other nodes do not test the setting in each read."""

    def completed(self, fields: Mapping[str, str], request_id: str) -> dict[str, str]:
        """Return the fields of a response with those that all of them have."""
        return completed(fields, request_id) | sandbox_fields(fields.get("Content-Type", ""))
