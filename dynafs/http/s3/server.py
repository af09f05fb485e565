"""The listener of the S3 API."""

from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from http import HTTPStatus
from typing import NamedTuple

from aiohttp import web

from dynafs.errors import DynafsError, ExpectationFailed
from dynafs.http.access.audit import subject_of
from dynafs.http.access.callers import UNKNOWN, Callers
from dynafs.http.access.permit import PERMIT
from dynafs.http.connections.certificate import ServerCertificate
from dynafs.http.connections.connection_events import ConnectionEvents
from dynafs.http.connections.connection_limits import ConnectionLimits
from dynafs.http.connections.listener import Listener, connecting, request_factory
from dynafs.http.exchange import Exchange
from dynafs.http.fast_path.direct_connection import DirectConnection, Respond
from dynafs.http.fast_path.whole_files import WholeFiles
from dynafs.http.fields import check_transfer_coding
from dynafs.http.request import OBJECTS, ClientRequest
from dynafs.http.responses import sandbox_fields
from dynafs.http.s3 import sts
from dynafs.http.s3.authentication import Authenticator
from dynafs.http.s3.call import S3Call
from dynafs.http.s3.errors import S3, error_parts
from dynafs.http.s3.fast_path_reads import S3Reads, SandboxedS3Reads, completed
from dynafs.http.s3.fast_path_writes import S3Writes
from dynafs.http.s3.forms import FormUploads, is_form
from dynafs.http.s3.hosts import BucketHosts
from dynafs.http.s3.minio import check_is_s3
from dynafs.http.s3.parsing import parse_request
from dynafs.http.s3.permissions import access_of
from dynafs.http.s3.probes import is_probe, probe_response, wait_for_start
from dynafs.http.s3.router import S3Router, route_of
from dynafs.http.s3.subresources.cors import Pages
from dynafs.http.wrong_port import way_to_console, way_to_native
from dynafs.local.observe.metrics import READINESS_PROBE
from dynafs.services import Services

#: Header fields for the script of the web page that sent a request.
PAGE_FIELDS = web.RequestKey("page_fields", dict[str, str])
#: The bucket of a request, if its host has named it.
_HOST_BUCKET = web.RequestKey("host_bucket", str)

_ON_OBJECTS = frozenset({"GetObject", "HeadObject", "PutObject", "DeleteObject"})


class S3Surroundings(NamedTuple):
    """What the S3 API shares with the native one."""

    exchange: Exchange
    callers: Callers
    limits: ConnectionLimits
    events: ConnectionEvents
    certificate: ServerCertificate | None


class _Request(ClientRequest):
    """A request whose response has the header fields of S3, and none that keep web pages from using files."""

    dialect = S3

    def completed(self, fields: Mapping[str, str]) -> dict[str, str]:
        """Return the header fields of a response with those that every response of this API has."""
        return completed(fields, self.request_id) | (self.get(PAGE_FIELDS, {}) if "Origin" in self.headers else {})


class _SandboxedRequest(_Request):
    """A request to a node with `s3.sandbox`."""

    def completed(self, fields: Mapping[str, str]) -> dict[str, str]:
        """Return the header fields of a response with those that every response of this API has."""
        return super().completed(fields) | sandbox_fields(fields.get("Content-Type", ""))


class S3Server:
    """Listens for S3 clients of one node."""

    def __init__(self, services: Services, surroundings: S3Surroundings) -> None:
        self._settings = services.settings.s3
        own = surroundings
        self._services = services
        self._exchange = own.exchange
        self._callers = own.callers
        self._authenticator = Authenticator(own.callers)
        self._router = S3Router(services)
        self._pages = Pages(services)
        self._hosts = BucketHosts.of(self._settings)
        self._forms = FormUploads(services, own.exchange, own.callers)
        self._sts = sts.StsEndpoint(services, own.exchange, self._authenticator)
        http = services.settings.http
        requests = own.exchange.requests
        reads, request = (SandboxedS3Reads, _SandboxedRequest) if self._settings.sandbox else (S3Reads, _Request)
        plain = reads(services, own.exchange, own.callers)
        self._reads = WholeFiles(services, plain, requests)
        self._writes = S3Writes(services, own.exchange, self._authenticator, plain)
        direct = partial(DirectConnection, take=self._take)
        self._listener = Listener(
            self._handle,
            request_factory(request, requests),
            connecting(direct, http, requests, own.limits, own.events, S3, own.exchange.scheduler, own.exchange.waking),
            own.certificate,
            http.header_timeout_s,
            services.settings.timeouts.shutdown_s,
        )

    async def start(self, is_ready: Callable[[], bool]) -> None:
        """Start listening for S3 clients.

        is_ready: returns whether the node should accept clients from a shared port.
        """
        await self._listener.start()
        if self._settings.listen:
            await self._listener.listen(self._settings.listen)
        if self._settings.shared_listen:
            self._listener.share(self._settings.shared_listen, is_ready)

    def follow_readiness(self) -> None:
        """Join or leave the shared port now, if there is one."""
        self._listener.follow_readiness()

    def _take(self, data: bytes) -> Respond | None:
        if self._exchange.rates.is_on or self._services.status.is_provisioning:
            return None
        return self._writes.take(data) if data.startswith((b"PUT ", b"DELETE ")) else self._reads.take(data)

    async def _handle(self, request: web.BaseRequest) -> web.StreamResponse:
        if "Origin" in request.headers and request.method != "OPTIONS":
            # For the responses that come before the bucket is known.
            request[PAGE_FIELDS] = self._pages.fields_by_settings(request.headers["Origin"])
        return await self._exchange.respond(request, self._answer, self._refuse)

    async def _answer(self, request: ClientRequest) -> web.StreamResponse:
        if request.has_odd_form:
            with suppress(ExpectationFailed):  # Amazon ignores what it does not know, and its clients rely on it
                self._exchange.check_form(request)
        if "Transfer-Encoding" in request.headers:
            check_transfer_coding(request.headers["Transfer-Encoding"], request.version)
        parsed = parse_request(request.method, request.raw_path, request.headers, self._hosts)
        if parsed.is_virtual_hosted:
            request[_HOST_BUCKET] = parsed.bucket
        if await is_probe(self._services, self._callers, parsed, request.client):
            subject_of(request).operation = f"GET {parsed.path}"
            request.kind = READINESS_PROBE
            await self._exchange.admit(request, UNKNOWN, is_limited=False)
            return await probe_response(self._services, parsed)
        if self._services.status.is_provisioning:
            await wait_for_start(self._services)
        route = route_of(parsed)
        subject = subject_of(request)
        subject.bucket = parsed.bucket
        subject.file = parsed.key
        subject.operation = "" if route.operation is None else route.operation.name
        request.kind = OBJECTS if subject.operation in _ON_OBJECTS else subject.operation
        if request.method == "OPTIONS":
            await self._exchange.admit(request, UNKNOWN)
            return await self._pages.preflight(parsed.headers, parsed.bucket)
        if "Origin" in request.headers:
            request[PAGE_FIELDS] = await self._pages.fields_for(parsed.headers, request.method, parsed.bucket)
        await check_is_s3(self._services, parsed)
        if not parsed.bucket and parsed.method == "POST":
            request.kind = "STS"
            return await self._sts.answer(request, parsed)
        if is_form(parsed):
            request.kind = subject.operation = "PostObject"
            return await self._forms.post(request, parsed)
        sender = await self._authenticator.find(parsed)
        await self._exchange.admit(request, sender.caller)
        access = access_of(self._services, sender.caller, request.client, parsed, subject.operation)
        request[PERMIT] = access.permit
        return await self._router.dispatch(route, S3Call(parsed, sender, access, request=request))

    def _refuse(self, request: ClientRequest, error: DynafsError) -> web.StreamResponse:
        if request.dialect is sts.STS:
            return sts.error_response(error, request.request_id)
        path = request.raw_path.partition("?")[0]
        hint = way_to_console(self._services.settings, path, request.headers)
        status, fields, body = error_parts(error, path, request.request_id, request.get(_HOST_BUCKET, ""), hint)
        if request.method == "HEAD" or status == HTTPStatus.NOT_MODIFIED:
            body = b""
        return web.Response(status=status, headers=fields | way_to_native(self._services.settings, path), body=body)

    async def close(self) -> None:
        """Stop listening, and give requests under way time to finish."""
        await self._listener.close()
