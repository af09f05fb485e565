"""Plain reads of S3 clients, which are signed in a header or in the query."""

from collections.abc import Mapping

from dynafs.access import Action
from dynafs.errors import DynafsError, NotFound
from dynafs.files import FileName
from dynafs.http.access.callers import Callers
from dynafs.http.access.proxies import Peer
from dynafs.http.exchange import Exchange
from dynafs.http.plain.plain_reads import PlainRead, plain_s3_read
from dynafs.http.plain.plain_writes import PlainWrite
from dynafs.http.plain.whole_files import FoundFile
from dynafs.http.responses import SANDBOX_FIELDS
from dynafs.http.s3.authentication import Authenticator
from dynafs.http.s3.call import checksums_of, wants_checksum
from dynafs.http.s3.errors import error_parts
from dynafs.http.s3.exact_attributes import exact_values
from dynafs.http.s3.files.objects import ObjectOperations
from dynafs.http.s3.header_names import KEY_HEADERS
from dynafs.http.s3.minio import API_BUCKET
from dynafs.http.s3.parsing import OVERRIDES, parse_request
from dynafs.http.s3.permissions import access_of
from dynafs.http.s3.router import check_request, route_of
from dynafs.http.wrong_port import way_to_native
from dynafs.services import Services

#: Of a request that is taken here, unless the limits of the settings are lower.
SIZE_BYTES_MAX = 4096
_PLAIN_QUERY = frozenset({*OVERRIDES, "x-id"})


def completed(fields: Mapping[str, str], request_id: str) -> dict[str, str]:
    """Return the header fields of a response of the S3 API with those that all of them have."""
    return {**fields, "Server": "dynafs", "X-Amz-Request-Id": request_id, "X-Amz-Id-2": request_id}


class S3Reads:
    """A `PlainApi`."""

    def __init__(self, services: Services, exchange: Exchange, callers: Callers) -> None:
        self._services, self._exchange = services, exchange
        self._objects, self._authenticator = ObjectOperations(services), Authenticator(callers)
        self._domains, http = services.settings.s3.domains, services.settings.http
        self.head_size_bytes_max = min(SIZE_BYTES_MAX, http.header_size_bytes_max, http.headers_total_size_bytes_max)

    def parse(self, data: bytes) -> PlainRead | None:
        """See `plain_s3_read`."""
        return plain_s3_read(data, self.head_size_bytes_max)

    async def find(self, read: PlainRead, peer: Peer) -> FoundFile | None:
        """Return the file if the sender may read it; None for what is no file, and while rates are limited. Raises
        DynafsError."""
        parsed = parse_request(read.method, read.path, read.headers, self._domains)
        if not parsed.key or not parsed.query.keys() <= _PLAIN_QUERY or self._exchange.rates.is_on:
            return None
        if parsed.hoisted & KEY_HEADERS:
            return None
        if parsed.bucket == API_BUCKET:
            return None  # perhaps a probe or a call of MinIO's APIs, which the server tells apart
        sender = await self._authenticator.find(parsed)
        self._exchange.note_use(sender.caller)
        access = access_of(self._services, sender.caller, peer, parsed, "GetObject")
        await check_request(access, route_of(parsed), parsed)
        name = FileName.parse(parsed.bucket, parsed.key)
        try:
            version, fields = await self._objects.find(access, name, sender, parsed.query)
        except NotFound as error:
            await access.check_absence(error, Action.GET_FILE, name.bucket, name.path)
            raise
        fields |= exact_values(parsed.headers, version)
        checksums = checksums_of(version) if wants_checksum(parsed.headers) else {}
        return FoundFile(name, version, fields, sender.caller, checksums)

    def refusal(
        self, error: DynafsError, request: PlainRead | PlainWrite, request_id: str
    ) -> tuple[int, dict[str, str], bytes]:
        """Return status, fields and body of the response for an error."""
        path = request.path.partition("?")[0]
        status, fields, body = error_parts(error, path, request_id)
        return status, fields | way_to_native(self._services.settings, path), b"" if request.method == "HEAD" else body

    def completed(self, fields: Mapping[str, str], request_id: str) -> dict[str, str]:
        """Return the fields of a response with those that all of them have."""
        return completed(fields, request_id)


class SandboxedS3Reads(S3Reads):
    """For a node with `s3.sandbox`. A class of its own, so that other nodes do not test the setting in each read."""

    def completed(self, fields: Mapping[str, str], request_id: str) -> dict[str, str]:
        """Return the fields of a response with those that all of them have."""
        return completed(fields, request_id) | SANDBOX_FIELDS
