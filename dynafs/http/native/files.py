"""The native API's handlers for PUT, GET, HEAD and DELETE of one object under /v1/files/.

They run after the request has been authorized, and translate it into calls of `FileGateway`, the object service that
all APIs share. The `*_on_fast_path` variants serve small, simple requests that bypass aiohttp.

Unlike S3, this API exposes siblings and causal contexts. Here, "fields" are response headers.
"""

import re
import time
from urllib.parse import quote

import msgspec
from aiohttp import web

from dynafs.api.headers import CONTEXT, SESSION, VERSION
from dynafs.cluster.admission.reservation import Client
from dynafs.core.access import Action
from dynafs.core.files import FileName, Record, Version
from dynafs.core.wire.session_token import SessionToken
from dynafs.errors import DynafsError, NotFound, RequestInvalid
from dynafs.http.access.audit import subject_of
from dynafs.http.access.callers import Caller, share_of
from dynafs.http.bodies import body_of
from dynafs.http.connections.pace import Pace
from dynafs.http.download import Sender
from dynafs.http.fast_path.ready import ReadyResponse
from dynafs.http.fields import Headers, conditions_of, write_condition_of
from dynafs.http.native.history.locks import LockRoutes
from dynafs.http.native.history.past import wanted_version_id
from dynafs.http.native.operating.owners import owners_header
from dynafs.http.native.queries import DeleteQuery, QuorumQuery, ReadQuery
from dynafs.http.native.writes import body_info_of, write_of
from dynafs.http.own_writes import sent_token, session_field
from dynafs.http.request_keys import request_key
from dynafs.http.responses import (
    file_url,
    siblings_response,
    stored_file,
    version_headers,
    version_id_field,
)
from dynafs.http.routing.route import Call
from dynafs.http.upload_headers import content_type_of
from dynafs.objects.events.event import FindActor
from dynafs.objects.gateway import BodyInfo, QuorumOverride, Write, Written
from dynafs.services import Services

#: Types that other sites may embed: media, which are often stored without a type. No browser runs them as a script.
_EMBEDDABLE = ("image/", "audio/", "video/", "application/ogg", "application/octet-stream", "binary/octet-stream")
_FOLDER = re.compile(r"(/v1/files/[\w.-]+)/([!-~]*/)?")


class FileRoutes:
    """Stores, reads and deletes single objects for clients of the native API."""

    def __init__(self, services: Services) -> None:
        self._services = services
        self._settings = services.settings.http
        self._sender = Sender(services.gateway, self._settings)
        self._locks = LockRoutes(services)

    async def put(self, call: Call[FileName, QuorumQuery, None]) -> web.StreamResponse:
        """Stream the request's body into an object, and respond with 201."""
        services = self._services
        request = call.request
        name = call.target
        headers = request.headers
        pace = Pace(share_of(request), self._settings)  # watches for a client that sends too slowly
        write = await write_of(call.access, name, headers, request_key(request), call.query)
        session = sent_token(headers)
        info = await body_info_of(call.access, write, headers, request.content_length, pace)
        written = await services.gateway.put(write, info, body_of(request, pace))
        return ReadyResponse(201, *self._put_response(name, written, session))

    async def put_on_fast_path(
        self,
        name: FileName,
        headers: Headers,
        body: bytes,
        client: Client,
        actor: FindActor,
        *,
        creates_bucket: bool = True,
    ) -> tuple[dict[str, str], bytes]:
        """Store a small body that has fully arrived, and return the headers and body of the response.

        headers: only the content type and preconditions are read, so the request must have no other options.
        client: the sender, for admission control.
        actor: returns the caller, for an event notification.
        creates_bucket: whether a missing bucket is created.
        """
        write = Write(name, write_condition_of(headers), creates_bucket=creates_bucket, actor=actor)
        info = BodyInfo(len(body), content_type_of(headers, name.path), client=client)
        written = await self._services.gateway.put(write, info, body)
        return self._put_response(name, written, SessionToken())

    def _put_response(self, name: FileName, written: Written, session: SessionToken) -> tuple[dict[str, str], bytes]:
        """Return the headers and JSON body of the response to a successful PUT.

        session: the request's read-your-writes token. With a sloppy quorum, it is sent back with this write added.
        """
        version = written.receipt.version
        fields = {
            "Content-Type": "application/json",
            "ETag": f'"{version.etag}"',
            VERSION: version.client_stamp,
            **owners_header(self._services, name),
            "Location": file_url(name),
            **version_id_field(version),
            **session_field(session, name, version.stamp, is_available=written.is_available),
        }
        return fields, msgspec.json.encode(stored_file(name, written.receipt)) + b"\n"

    async def get(self, call: Call[FileName, ReadQuery, None]) -> web.StreamResponse:
        """Send the newest version or the one that the query names, whole or in ranges.

        If the object has siblings and the query chooses none, the response lists them with their causal context.
        """
        services = self._services
        request = call.request
        name = call.target
        query = call.query
        quorum = QuorumOverride(query.r, None, query.consistency)
        version_id = await wanted_version_id(services, name, query)
        record = await services.gateway.stat(name, quorum, request.headers.get(SESSION), version_id)
        await call.access.confirm(Action.GET_FILE if version_id is None else Action.GET_VERSION, name, *record.files)
        if len(record.files) > 1 and query.version is None:
            return siblings_response(name, record, services.context_tokens.issue(name.key, record))
        version = _select_sibling(name, record, query.version)
        conditions = conditions_of(request.headers)
        if conditions is not None and request.method == "HEAD":
            conditions = conditions._replace(ranges=None)  # RFC 9110 section 14.2
        fields = self._fields(name, record, version, call.caller)
        return await self._sender.respond(request, name, version, fields, conditions)

    async def get_on_fast_path(self, name: FileName, caller: Caller) -> tuple[dict[str, str], Version] | None:
        """Return the response headers for a whole object, and its current version.

        Returns None if the object has siblings, so that the request starts over and reaches `get`.
        """
        record = await self._services.gateway.stat(name)
        versions = record.files
        if len(versions) > 1:
            return None
        return self._fields(name, record, versions[0], caller), versions[0]

    def _fields(self, name: FileName, record: Record, version: Version, caller: Caller) -> dict[str, str]:
        """Return the response headers of a read, with the causal context if the bucket keeps siblings."""
        fields = version_headers(version, time.time()) | owners_header(self._services, name)
        # Other sites may embed only media that is public or read by a signed link. Without TLS, browsers do not say
        # which site is asking, so a read admitted by a cookie or by a node without access keys never gets this header.
        if (caller.has_link or not caller.is_known) and version.content_type.lower().startswith(_EMBEDDABLE):
            fields["Cross-Origin-Resource-Policy"] = "cross-origin"
        if version.keeps_both:
            fields[CONTEXT] = self._services.context_tokens.issue(name.key, record)
        return fields

    async def delete(self, call: Call[FileName, DeleteQuery, None]) -> web.StreamResponse:
        """Write a tombstone or a delete marker, or permanently remove the version that the query names."""
        services = self._services
        name = call.target
        query = call.query
        if query.version_id is not None:
            return await self._locks.purge(call, query.version_id)
        if query.bypass_governance:
            raise RequestInvalid("bypass_governance", "it applies to the removal of a version; add version_id")
        headers = call.request.headers
        write = await write_of(call.access, name, headers, request_key(call.request), query)
        session = sent_token(headers)
        written = await services.gateway.delete(write)
        subject_of(call.request).deleted.append(str(name))
        version = written.receipt.version
        return ReadyResponse(
            204,
            {
                VERSION: version.client_stamp,
                **owners_header(services, name),
                **version_id_field(version),
                **session_field(session, name, version.stamp, is_available=written.is_available),
            },
        )


def with_listing(error: DynafsError, method: str, target: str) -> DynafsError:
    """Return `error`, with the listing's URL added to its message if a GET tried to read a folder as an object.

    target: the request's path and query.
    """
    is_no_object = error.evidence.get("what") == "file" or error.evidence.get("field") == "path"
    if not is_no_object or method != "GET":
        return error
    folder = _FOLDER.fullmatch(target.partition("?")[0])
    if folder:
        bucket_url = folder[1]
        prefix = folder[2]
        query = f"?prefix={quote(prefix, safe='/%')}" if prefix else ""
        error.message += f"; the listing is at {bucket_url}{query}"
    return error


def _select_sibling(name: FileName, record: Record, stamp: str | None) -> Version:
    """Return the sibling with this stamp, or the newest version if `stamp` is None.

    Raises NotFound.
    """
    if stamp is None:
        return record.files[0]
    for version in record.files:
        if version.client_stamp == stamp:
            return version
    raise NotFound("version", f"{name} {stamp[:100]}")
