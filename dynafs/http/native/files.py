"""Files: storing, reading and deleting one."""

import re
import time
from urllib.parse import quote

import msgspec
from aiohttp import web

from dynafs.access import Action
from dynafs.admission.reservation import Client
from dynafs.api.headers import CONTEXT, SESSION, VERSION
from dynafs.errors import DynafsError, NotFound, RequestInvalid
from dynafs.events.event import FindActor
from dynafs.files import FileName, Record, Version
from dynafs.gateway import BodyInfo, QuorumOverride, Write, Written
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
from dynafs.services import Services
from dynafs.wire.session_token import SessionToken

#: Types that other sites may embed: media, which are often stored without a type. No browser runs them as a script.
_EMBEDDABLE = ("image/", "audio/", "video/", "application/ogg", "application/octet-stream", "binary/octet-stream")
_FOLDER = re.compile(r"(/v1/files/[\w.-]+)/([!-~]*/)?")


class FileRoutes:
    """PUT, GET, HEAD and DELETE of single files."""

    def __init__(self, services: Services) -> None:
        self._services = services
        self._settings = services.settings.http
        self._sender = Sender(services.gateway, self._settings)
        self._locks = LockRoutes(services)

    async def put(self, call: Call[FileName, QuorumQuery, None]) -> web.StreamResponse:
        """Store the body."""
        services, request, name, query = self._services, call.request, call.target, call.query
        headers, pace = request.headers, Pace(share_of(request), self._settings)
        write, session = await write_of(call.access, name, headers, request_key(request), query), sent_token(headers)
        info = await body_info_of(call.access, write, headers, request.content_length, pace)
        written = await services.gateway.put(write, info, body_of(request, pace))
        return ReadyResponse(201, *self._stored(name, written, session))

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
        """Store a small body that is here already, and whose headers say at most what type it has and what it may
        replace; return the fields and the body of the response."""
        write = Write(name, write_condition_of(headers), creates_bucket=creates_bucket, actor=actor)
        info = BodyInfo(len(body), content_type_of(headers, name.path), client=client)
        return self._stored(name, await self._services.gateway.put(write, info, body), SessionToken())

    def _stored(self, name: FileName, written: Written, session: SessionToken) -> tuple[dict[str, str], bytes]:
        """Return the fields and the body of the response for a stored file. session: of the request."""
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
        """Send the newest version or the one that the query names, whole or in ranges."""
        services, request, name, query = self._services, call.request, call.target, call.query
        quorum = QuorumOverride(query.r, None, query.consistency)
        version_id = await wanted_version_id(services, name, query)
        record = await services.gateway.stat(name, quorum, request.headers.get(SESSION), version_id)
        await call.access.confirm(Action.GET_FILE if version_id is None else Action.GET_VERSION, name, *record.files)
        if len(record.files) > 1 and query.version is None:
            return siblings_response(name, record, services.context_tokens.issue(name.key, record))
        version, conditions = _chosen(name, record, query.version), conditions_of(request.headers)
        if conditions is not None and request.method == "HEAD":
            conditions = conditions._replace(ranges=None)  # RFC 9110 section 14.2
        fields = self._fields(name, record, version, call.caller)
        return await self._sender.respond(request, name, version, fields, conditions)

    async def get_on_fast_path(self, name: FileName, caller: Caller) -> tuple[dict[str, str], Version] | None:
        """Return a file's newest version, and the fields of a response with all of it; None if it has siblings."""
        record = await self._services.gateway.stat(name)
        versions = record.files
        return None if len(versions) > 1 else (self._fields(name, record, versions[0], caller), versions[0])

    def _fields(self, name: FileName, record: Record, version: Version, caller: Caller) -> dict[str, str]:
        fields = version_headers(version, time.time()) | owners_header(self._services, name)
        # Without TLS, browsers do not say which site asks. So what a cookie or an open node admits never gets this.
        if (caller.has_link or not caller.is_known) and version.content_type.lower().startswith(_EMBEDDABLE):
            fields["Cross-Origin-Resource-Policy"] = "cross-origin"
        if version.keeps_both:
            fields[CONTEXT] = self._services.context_tokens.issue(name.key, record)
        return fields

    async def delete(self, call: Call[FileName, DeleteQuery, None]) -> web.StreamResponse:
        """Write a tombstone or a delete marker, or remove the version that the query names."""
        services, name, query = self._services, call.target, call.query
        if query.version_id is not None:
            return await self._locks.purge(call, query.version_id)
        if query.bypass_governance:
            raise RequestInvalid("bypass_governance", "it applies to the removal of a version; add version_id")
        headers = call.request.headers
        write, session = (
            await write_of(call.access, name, headers, request_key(call.request), query),
            sent_token(headers),
        )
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
    """Return the error of a request. If that has tried to read a folder as an object, the error names the listing."""
    is_no_object = error.evidence.get("what") == "file" or error.evidence.get("field") == "path"
    if is_no_object and method == "GET" and (folder := _FOLDER.fullmatch(target.partition("?")[0])):
        query = f"?prefix={quote(folder[2], safe='/%')}" if folder[2] else ""
        error.message += f"; the listing is at {folder[1]}{query}"
    return error


def _chosen(name: FileName, record: Record, text: str | None) -> Version:
    """Return the version with this stamp, the newest one for None. Raises NotFound."""
    if text is None:
        return record.files[0]
    for version in record.files:
        if version.client_stamp == text:
            return version
    raise NotFound("version", f"{name} {text[:100]}")
