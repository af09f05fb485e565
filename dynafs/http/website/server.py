"""The listener for websites, and the order in which a request tries rules, files and error pages.

A redirect of the whole site, or a rule without an error code, applies first. Otherwise the site serves the object or
the index document. If /docs is not readable but docs/index.html is, it redirects to /docs/ with 302. If the request
fails, a rule applies whose error code is the status of that failure. Without such a rule, a 403 or 404 comes with the
error document if that is readable, and every other error with a built-in page.
"""

from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from http import HTTPStatus

import msgspec
from aiohttp import web

from dynafs.api.headers import REQUEST_ID
from dynafs.core.files.version import REDIRECT_FIELD
from dynafs.core.files.website import Redirect, Visit, Website, redirect_to, website_of
from dynafs.errors import DynafsError, MethodNotAllowed, NameInvalid, NotFound, Unauthorized
from dynafs.http.access.conditions import client_values
from dynafs.http.access.origins import origin_form
from dynafs.http.access.permissions import Access
from dynafs.http.access.permit import Permit
from dynafs.http.connections.connection import ClientConnection
from dynafs.http.connections.listener import Listener, connecting, request_factory
from dynafs.http.pipeline.dialect import Dialect
from dynafs.http.pipeline.failures import note_failure
from dynafs.http.pipeline.ready import ReadyResponse
from dynafs.http.pipeline.request import OBJECTS, ClientRequest, Frontend, Request
from dynafs.http.routing.parameters import decoded
from dynafs.http.s3.errors import S3, error_parts, refusal_of
from dynafs.http.s3.server import S3Surroundings
from dynafs.http.s3.subresources.cors import VARY_ORIGIN, Pages
from dynafs.http.shared.download import Sender
from dynafs.http.website.hosts import SiteHosts
from dynafs.http.website.reader import SiteReader
from dynafs.services import Services

_WEBSITE = Dialect("website", S3.code_of)
_METHODS = ("GET", "HEAD", "OPTIONS")
#: The failures that mean that a visitor finds no file here: 404 and 403.
_ABSENT = (NotFound, Unauthorized)
#: Built-in pages repeat nothing of a request, and no message of an error, which may name nodes.
_HINTS = {
    "NoSuchBucket": "No website has this host name.",
    "NoSuchKey": "There is no such page.",
    "AccessDenied": "This page is not public, or does not exist.",
}


class WebsiteServer:
    """Listens for the visitors of all sites."""

    def __init__(self, services: Services, shared: S3Surroundings) -> None:
        self._services = services
        self._exchange = shared.exchange
        self._callers = shared.callers
        # TLS on the node's other ports must not satisfy aws:SecureTransport here.
        http = self._http = msgspec.structs.replace(services.settings.http, tls_certificate="", tls_auto=False)
        self._hosts = SiteHosts(services.settings)
        self._cors = Pages(services)
        self._sender = Sender(services.gateway, http)
        requests = shared.exchange.requests
        self._listener = Listener(
            partial(shared.exchange.respond, answer=self._answer),
            request_factory(Frontend(_WEBSITE, _built_in_page, _completed), requests),
            connecting(
                ClientConnection,
                http,
                requests,
                shared.limits,
                shared.events,
                _WEBSITE,
                shared.exchange.scheduler,
                shared.exchange.waking,
            ),
            None,
            http.header_timeout_s,
            services.settings.timeouts.shutdown_s,
        )
        self.follow_readiness = self._listener.follow_readiness
        self.close = self._listener.close

    async def start(self, is_ready: Callable[[], bool]) -> None:
        """Start listening for visitors.

        is_ready: returns whether the node should accept visitors from the port that the nodes of a machine share.
        """
        settings = self._services.settings
        await self._listener.start()
        if settings.node.machine:
            self._listener.share(settings.website.listen, is_ready)
        else:
            await self._listener.listen(settings.website.listen)

    async def _answer(self, request: ClientRequest) -> web.StreamResponse:
        services = self._services
        headers = request.headers
        subject = request.subject
        subject.operation = "Website"
        subject.is_inquiry = True
        request.kind = OBJECTS
        if request.has_odd_form:
            self._exchange.check_form(request)
        caller = await self._callers.everyone()
        await self._exchange.admit(request, caller)
        if request.method not in _METHODS:
            raise MethodNotAllowed("a website can only be read", allowed=", ".join(_METHODS))
        host = headers.get("Host", "")
        target = request.raw_path
        if not target.startswith("/"):
            host, target = origin_form(target)
        bucket = self._hosts.bucket(host)
        if bucket is None or (site := website_of(await services.bucket_settings.find(bucket))) is None:
            raise NotFound("bucket", bucket or "")
        subject.bucket = bucket
        if request.method == "OPTIONS":
            return await self._cors.preflight(headers, bucket)
        if "Origin" in headers:
            request.page_fields = await self._cors.fields_for(headers, request.method, bucket)
        path, _, query = target.partition("?")
        visit = Visit(host, path, decoded(path[1:], "path"), query)
        subject.file = site.page(visit.key)
        access = Access(services, Permit(services, caller), partial(client_values, self._http, request.client, headers))
        return await _serve(request, site, visit, SiteReader(request, access, bucket, self._sender))


async def _serve(request: ClientRequest, site: Website, visit: Visit, reader: SiteReader) -> web.StreamResponse:
    if redirect := site.redirect(visit):
        return _redirected(redirect)
    try:
        return await _page(site, visit, reader)
    except DynafsError as error:
        status = refusal_of(error).status
        if redirect := site.redirect(visit, status):
            note_failure(request, status, error)
            return _redirected(redirect)
        if site.error and isinstance(error, _ABSENT):
            note_failure(request, status, error)
            with suppress(DynafsError):
                return await reader.send_as_error(await reader.find(site.error), status)
        raise


async def _page(site: Website, visit: Visit, reader: SiteReader) -> web.StreamResponse:
    key = site.page(visit.key)
    try:
        file = await reader.find(key)
    except _ABSENT:
        if key == visit.key:
            with suppress(*_ABSENT, NameInvalid):
                await reader.find(site.page(f"{key}/"))
                return _redirected(visit.to_folder)
        raise
    location = file.version.metadata.get(REDIRECT_FIELD)
    return _redirected(redirect_to(location)) if location else await reader.send(file)


def _redirected(redirect: Redirect) -> web.StreamResponse:
    return ReadyResponse(redirect.status, {"Location": redirect.location})


def _completed(request: Request, fields: Mapping[str, str]) -> dict[str, str]:
    """Add the headers of every response, of which none restricts pages."""
    return {**VARY_ORIGIN, **fields, "Server": "dynafs", REQUEST_ID: request.request_id, **request.page_fields}


def _built_in_page(_: Request, error: DynafsError) -> web.StreamResponse:
    status, code, _message = refusal_of(error)
    of_s3 = error_parts(error)[1]
    fields: dict[str, str] = {one: of_s3[one] for one in ("Allow", "Content-Range", "Retry-After") if one in of_s3}
    title = f"{status} {HTTPStatus(status).phrase}"
    page = f'<!doctype html>\n<html lang="en"><title>{title}</title><h1>{title}</h1><p>{_HINTS.get(code, code)}</p>\n'
    return web.Response(status=status, headers=fields, text=page, content_type="text/html")
