"""Fast-path writes of S3 clients: a PutObject whose body stays in its record, and a DeleteObject that names no version.

Rule: nothing is committed before the gateway has the contents or the delete. Until then a write that meets any obstacle
is left to the general way, which begins again. From then on it gets its response here, so it is never done twice.
"""

import asyncio
import time
from collections.abc import AsyncIterator
from functools import partial

from dynafs.errors import BodyIncomplete, DynafsError, RequestInvalid
from dynafs.http.bucket_errors import with_bucket
from dynafs.http.connections.pace import Pace
from dynafs.http.exchange import Exchange
from dynafs.http.fast_path.direct_connection import DirectConnection, Respond
from dynafs.http.fast_path.ready import rendered
from dynafs.http.fast_path.whole_files import WholeResponse
from dynafs.http.fast_path.writes import FastPathWrite, chunked_body, parse_s3_write
from dynafs.http.heartbeat import FastPathHeartbeat
from dynafs.http.recording.record import RequestRecord, Subject
from dynafs.http.request import OBJECTS
from dynafs.http.s3.authentication import Authenticator
from dynafs.http.s3.bodies import DeclaredBody
from dynafs.http.s3.call import S3Head
from dynafs.http.s3.errors import S3
from dynafs.http.s3.fast_path_reads import S3Reads, fits_fast_path
from dynafs.http.s3.files.deletion import DeletionOperations
from dynafs.http.s3.files.objects import ObjectOperations
from dynafs.http.s3.hosts import BucketHosts
from dynafs.http.s3.parsing import S3Request, parse_request
from dynafs.http.s3.permissions import access_of
from dynafs.http.s3.router import OPERATIONS, S3Route, check_request, route_of
from dynafs.http.s3.subresources.cors import Pages
from dynafs.services import Services

#: Until it is whole, a body is outside the budget for uploads. aiohttp reads further ahead than this.
BODY_SIZE_BYTES_MAX = 64 << 10
#: A write whose body takes longer is left to the general way, and so to the limits on slow clients.
BODY_WAIT_S = 0.25
_OPERATIONS = {method: OPERATIONS[method, "object", ""] for method in ("PUT", "DELETE")}
_ROUTES = {method: S3Route("object", "", operation) for method, operation in _OPERATIONS.items()}
_FAST_PATH_QUERY = frozenset({"x-id"})


class _Attempt:
    """One fast-path write."""

    __slots__ = ("connection", "is_handed_over", "page_fields", "parsed", "record", "write")

    def __init__(self, write: FastPathWrite, parsed: S3Request, connection: DirectConnection, request_id: str) -> None:
        self.write, self.parsed, self.connection = write, parsed, connection
        subject = Subject(_OPERATIONS[write.method].name, parsed.bucket, parsed.key)
        self.record = RequestRecord(
            request_id, S3, connection, write.method, write.path, write.headers, subject, time.monotonic(), OBJECTS
        )
        self.record.received_bytes = len(write.body)
        #: the CORS headers of the response
        self.page_fields: dict[str, str] = {}
        #: whether the gateway has the contents or the delete
        self.is_handed_over = False

    def contents(self, body: DeclaredBody) -> AsyncIterator[bytes] | bytes:
        """Return the contents for the gateway. Raises DynafsError."""
        if self.write.missing_bytes != 0 or "Expect" in self.write.headers:
            return self._arriving(body)
        return self._hand_over(body, self.write.body)

    async def _arriving(self, body: DeclaredBody) -> AsyncIterator[bytes]:
        """Lazy, so that a write that the gateway refuses is not invited."""
        if "Expect" in self.write.headers:
            self.connection.invite_body()
        try:
            async with asyncio.timeout(BODY_WAIT_S):
                whole, end = await self._whole()
        except TimeoutError:
            raise BodyIncomplete("the body broke off") from None
        self.connection.end_body(end)
        self.record.received_bytes = len(whole)
        if contents := self._hand_over(body, whole):
            yield contents

    async def _whole(self) -> tuple[bytes, int]:
        """Return the body, and how many bytes of it were sent after the piece with the head."""
        first, rest = self.write.body, b""
        if (missing_bytes := self.write.missing_bytes) is not None:
            return first + (await self.connection.following(missing_bytes))[:missing_bytes], missing_bytes
        while (found := chunked_body(first + rest)) is None:
            if len(first) + len(rest) > 2 * BODY_SIZE_BYTES_MAX:
                raise BodyIncomplete("the body is longer than announced")
            rest = await self.connection.following(len(rest) + 1)
        body, end = found
        if end < len(first):
            raise BodyIncomplete("another request came in the same piece")
        return body, end - len(first)

    def _hand_over(self, body: DeclaredBody, data: bytes) -> bytes:
        contents = body.contents_of(data)
        self.is_handed_over = True
        return contents

    @property
    def can_be_left(self) -> bool:
        """Whether the general way can take over. Without a connection it would not even audit the request."""
        return not self.is_handed_over and self.connection.transport is not None


class S3Writes:
    """Stores and deletes the files of fast-path writes, without aiohttp's objects."""

    def __init__(self, services: Services, exchange: Exchange, authenticator: Authenticator, api: S3Reads) -> None:
        """api: makes responses."""
        self._services, self._exchange, self._authenticator, self._api = services, exchange, authenticator, api
        self._objects, self._hosts = ObjectOperations(services), BucketHosts.of(services.settings.s3)
        self._deletions, self._pages = DeletionOperations(services), Pages(services)
        self._body_size_bytes_max = min(BODY_SIZE_BYTES_MAX, services.settings.cluster.inline_limit_bytes)

    def take(self, data: bytes) -> Respond | None:
        """Return what responds to the fast-path write that begins with these bytes; None when they are anything
        else."""
        write = parse_s3_write(data, self._api.head_size_bytes_max, self._body_size_bytes_max)
        if write is None or self._services.local_nodes.is_founding:
            return None
        try:
            parsed = parse_request(write.method, write.path, write.headers, self._hosts)
        except DynafsError:
            return None
        is_taken = route_of(parsed) == _ROUTES[write.method] and fits_fast_path(parsed, _FAST_PATH_QUERY)
        return partial(self.respond, write, parsed) if is_taken else None

    async def respond(
        self, write: FastPathWrite, parsed: S3Request, connection: DirectConnection
    ) -> WholeResponse | None:
        """Carry out the write and return the response; None when the request has to go the general way. Nothing has
        changed then."""
        requests = self._exchange.requests
        request_id = requests.next_id()
        attempt, heartbeat = _Attempt(write, parsed, connection, request_id), FastPathHeartbeat(connection)
        record = attempt.record
        try:
            (status, fields), body = await self._carry_out(attempt, parsed), b""
        except DynafsError as error:
            if attempt.can_be_left:
                return None
            status, fields, body = self._api.refusal(with_bucket(error, record.subject), attempt, request_id)
            self._exchange.fail_write(record, status, error)
        except asyncio.CancelledError:
            requests.add_abandoned(record)
            raise
        except Exception as unexpected:  # noqa: BLE001  it is logged
            record.error = requests.add_failure(unexpected, record)
            status, fields, body = self._api.refusal(record.error, attempt, request_id)
        finally:
            heartbeat.stop()
        record.status, record.sent_bytes = status, len(body)
        requests.add(record)
        fields = self._api.completed(fields, request_id) | attempt.page_fields
        # What is left of a body must not pass for the next request.
        if heartbeat.has_sent_interim or not attempt.is_handed_over or connection.is_ending:
            fields["Connection"] = "close"
            connection.close()
        data = rendered(status, fields, body, is_head=False)
        assert data is not None, "a field of a response of ours is not printable"
        return WholeResponse(data)

    async def _carry_out(self, attempt: _Attempt, parsed: S3Request) -> tuple[int, dict[str, str]]:
        """Store or delete the file; return the status and the fields of the response. Raises DynafsError."""
        services, write, connection = self._services, attempt.write, attempt.connection
        if "Origin" in parsed.headers:
            fields = await self._pages.fields_for(parsed.headers, parsed.method, parsed.bucket)
            if not "".join(fields.values()).isprintable():
                raise RequestInvalid("Origin", "its CORS rule has characters that only the general path sends")
            attempt.page_fields = fields
        sender = await self._authenticator.find(parsed)
        attempt.record.caller = caller = sender.caller
        if (turn := self._exchange.begin(caller, connection, parsed.headers)) is not None:
            await turn
        access = access_of(services, caller, connection, parsed, attempt.record.subject.operation)
        await check_request(access, _ROUTES[write.method], parsed)
        if write.method == "DELETE":
            attempt.is_handed_over = True
            return 204, await self._deletions.delete_one(S3Head(parsed, sender, access), attempt.record.subject)
        put = await self._objects.asked_put(S3Head(parsed, sender, access))
        length = None if write.missing_bytes is None else len(write.body) + write.missing_bytes
        body = DeclaredBody(length, parsed.headers, sender.payload, put.metadata)
        pace = Pace(connection.ticket.client, services.settings.http)
        return 200, await self._objects.store(put, body, pace, attempt.contents(body))
