"""Which S3 requests take the fast path: reads, listings, PUTs of up to 1 MiB, and deletes that name no version."""

from collections.abc import Awaitable, Callable
from functools import partial

from aiohttp import web

from dynafs.errors import DynafsError
from dynafs.http.fast_path.direct_connection import Taken
from dynafs.http.fast_path.header_section import head_size_bytes_max
from dynafs.http.fast_path.reads import parse_s3_read
from dynafs.http.fast_path.request import BODY_SIZE_BYTES_MAX
from dynafs.http.fast_path.writes import parse_s3_write
from dynafs.http.pipeline.request import Request
from dynafs.http.s3.header_names import KEY_HEADERS
from dynafs.http.s3.hosts import BucketHosts
from dynafs.http.s3.minio import API_BUCKET
from dynafs.http.s3.parsing import OVERRIDES, PARAMETERS, S3Request, parse_request
from dynafs.http.s3.probes import PROBE_PATHS
from dynafs.http.s3.router import S3Route, route_of
from dynafs.http.s3.unsupported import is_ignored
from dynafs.services import Services

#: {operation: the query parameters that it may have, besides those that the S3 API ignores}
_QUERIES = {
    **dict.fromkeys(("GetObject", "HeadObject"), frozenset({*OVERRIDES, "x-id"})),
    **dict.fromkeys(("PutObject", "DeleteObject"), frozenset({"x-id"})),
    **dict.fromkeys(("ListObjects", "ListObjectsV2"), PARAMETERS | {"list-type"}),
}

Serve = Callable[[S3Request, S3Route, Request], Awaitable[web.StreamResponse]]


class S3FastPath:
    """Recognizes the requests that suit the fast path. `serve` answers them, as it does all others."""

    def __init__(self, services: Services, hosts: BucketHosts, serve: Serve) -> None:
        self._services = services
        self._hosts = hosts
        self._serve = serve
        self._head_size_bytes_max = head_size_bytes_max(services.settings.http)

    def take(self, data: bytes) -> Taken | None:
        """Return the fast-path request that these bytes begin, None when they are anything else."""
        if not data.startswith((b"PUT ", b"DELETE ")):
            head = parse_s3_read(data, self._head_size_bytes_max)
        elif self._services.local_nodes.is_founding:
            return None
        else:
            head = parse_s3_write(data, self._head_size_bytes_max, BODY_SIZE_BYTES_MAX)
        if head is None or self._services.status.is_provisioning or self._services.status.is_importing:
            return None
        try:
            parsed = parse_request(head.method, head.path, head.headers, self._hosts)
        except DynafsError:
            return None
        route = route_of(parsed)
        query = None if route.operation is None else _QUERIES.get(route.operation.name)
        is_suitable = (
            query is not None
            and (parsed.query.keys() <= query or all(map(is_ignored, parsed.query.keys() - query)))
            and parsed.names.amazon.isdisjoint(KEY_HEADERS)
            # These may be calls of MinIO's APIs, or health probes.
            and parsed.bucket != API_BUCKET
            and parsed.path not in PROBE_PATHS
        )
        return (head, partial(self._serve, parsed, route)) if is_suitable else None
