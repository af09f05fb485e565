"""Which requests a trace wants."""

from urllib.parse import parse_qs

from msgspec.structs import replace

from dynafs.api.operating.trace import TracedRequest
from dynafs.api.operating.trace_updates import TraceQuery
from dynafs.config.addresses import client_network, is_within
from dynafs.errors import RequestInvalid

TEXT_LENGTH_MAX = 1024
SHOWN_OBJECTS_MAX = 10
_ROUTINE_PATHS = frozenset({"/healthz", "/readyz", "/metrics", "/v1/trace", "/v1/events"})


class RequestFilter:
    """The filters of a query, but `node`: other nodes are not asked. Raises RequestInvalid."""

    def __init__(self, query: TraceQuery) -> None:
        for field in ("bucket", "prefix", "key", "client", "operation"):
            if len(getattr(query, field)) > TEXT_LENGTH_MAX:
                raise RequestInvalid(field, f"use at most {TEXT_LENGTH_MAX} characters")
        if "/" in query.bucket:
            raise RequestInvalid("bucket", "its name has no slash; give the rest as the prefix")
        self._query = query
        self._operation = query.operation.lower()
        self._network = client_network(query.client)

    def matches(self, one: TracedRequest) -> bool:
        """Return whether a request passes all filters."""
        query = self._query
        return (
            (not query.errors or one.has_failed)
            and (not query.slower_than_ms or (one.duration_ms > query.slower_than_ms and not one.is_stream))
            and (not query.key or query.key in (one.key, one.key_name, one.claimed_key, one.session))
            and self._operation in one.operation.lower()
            and self._has_place(one)
            and (query.all or not _is_routine(one))
            and (not self._network or is_within(one.address, self._network))
        )

    def narrowed(self, one: TracedRequest) -> TracedRequest:
        """Return a request with only the first of its objects that match."""
        if not one.objects:
            return one
        paths = [path for path in one.objects if path.startswith(self._query.prefix)]
        return replace(one, objects=paths[:SHOWN_OBJECTS_MAX], object_count=len(paths))

    def _has_place(self, one: TracedRequest) -> bool:
        if one.objects:
            return any(self._covers(one.bucket, path) for path in one.objects)
        source_bucket, _, source_path = one.source.partition("/")
        return self._covers(one.bucket, self._path_of(one)) or self._covers(source_bucket, source_path)

    def _path_of(self, one: TracedRequest) -> str:
        if one.object or not self._query.prefix:
            return one.object
        if one.operation == "DeleteObjects":  # it failed before its names were read, and any may match
            return self._query.prefix
        return parse_qs(one.target.partition("?")[2]).get("prefix", [""])[0]

    def _covers(self, bucket: str, path: str) -> bool:
        return self._query.bucket in ("", bucket) and path.startswith(self._query.prefix)


def _is_routine(one: TracedRequest) -> bool:
    """Return whether a request is the polling of a monitor or of an open console, and was not refused."""
    if one.method not in ("GET", "HEAD") or one.status >= 400:
        return False
    if one.api == "console" and not one.bucket:
        return True
    # In S3, /metrics is a bucket, and on a website a page.
    may_be_own = one.api in ("native", "console") or not one.bucket
    return may_be_own and one.target.partition("?")[0] in _ROUTINE_PATHS
