"""What the page of a link asks for. Names are relative to the link's folder, so no request can name anything else."""

import time
from typing import Any
from urllib.parse import quote

import msgspec
from aiohttp import web

from dynafs.core.access import Action
from dynafs.core.access.records import LinkRecord
from dynafs.core.files import FileName
from dynafs.errors import Forbidden, RequestInvalid
from dynafs.http.access.conditions import listing_facts
from dynafs.http.access.listing_slot import in_listing_slot
from dynafs.http.access.visitors import cookie_of, sent_secret
from dynafs.http.headers.fields import conditions_of
from dynafs.http.headers.forwarded import is_secure
from dynafs.http.native.archives import ArchiveRoutes
from dynafs.http.native.cursors import cursor_of, position_of
from dynafs.http.native.links.adding import add_file
from dynafs.http.native.queries import ArchiveQuery
from dynafs.http.responses import BODY_FIELDS, json_response, version_headers
from dynafs.http.routing.parameters import NoQuery, decoded
from dynafs.http.routing.route import OCTETS, Call, PlainCall, Resource, Route
from dynafs.http.shared.download import Sender
from dynafs.services import Services

PAGE_ROWS = 1000
#: What a visitor sees of an object's header fields. Its metadata and its version stay private.
_SHOWN_FIELDS = {*BODY_FIELDS, "ETag", "Last-Modified", "Accept-Ranges", "Content-Security-Policy"}


class FolderQuery(msgspec.Struct, frozen=True):
    """A folder below that of the link, and where its listing continues."""

    folder: str = ""
    cursor: str = ""


class VisitRoutes:
    """Each handler authorizes what it does as a request of the link's maker."""

    def __init__(self, services: Services) -> None:
        self._services = services
        self._sender = Sender(services.gateway, services.settings.http)
        self._archives = ArchiveRoutes(services)

    async def begin(self, call: PlainCall) -> web.StreamResponse:
        """Describe the link, and set the cookie with which plain links download its files."""
        link = call.caller.link
        assert link is not None
        if link.kind == "upload":
            link = await self._services.links.find(link.name, is_fresh=True) or link
        request = call.request.general
        request.subject.bucket = link.bucket
        request.subject.file = link.folder
        shown = {
            "title": link.folder.rstrip("/").rpartition("/")[2] or link.bucket,
            "kind": link.kind,
            "expires_unix_ms": link.expires_unix_ms,
            "left_bytes": link.total_bytes - link.used_bytes,
        }
        cookie = cookie_of(sent_secret(request.method, request.headers), is_secure=is_secure(request))
        return json_response(shown, headers={"Set-Cookie": cookie} if link.kind == "download" else {})

    @in_listing_slot
    async def list(self, call: Call[None, FolderQuery, None]) -> web.StreamResponse:
        """List one folder, a page at a time."""
        link, folder = _opened(call, "download", call.query.folder)
        await call.access.given(listing_facts("/", None)).require(Action.LIST_FILES, link.bucket, folder)
        # A cursor is a path, and must not tell of the folders above. An empty one skips the folder's own marker.
        after = folder.encode() + position_of(call.query.cursor)
        rows = min(PAGE_ROWS, self._services.settings.limits.listing_rows_max)
        page = await self._services.gateway.list(link.bucket, folder, "/", after, rows)
        files = [
            {"name": path[len(folder) :], "size_bytes": one.size_bytes, "modified_unix_ms": one.modified_ms}
            for path, one in page.files
        ]
        cursor = cursor_of(page.after and page.after.removeprefix(folder.encode()))
        return json_response(
            {"folders": [one[len(folder) :] for one in page.prefixes], "files": files, "cursor": cursor}
        )

    async def get(self, call: Call[str, NoQuery, None]) -> web.StreamResponse:
        """Send the current version of a file, for the browser to save."""
        link, path = _opened(call, "download", call.target)
        name = FileName.parse(link.bucket, path)
        await call.access.require(Action.GET_FILE, name.bucket, name.path)
        async with call.access.reading(Action.GET_FILE, name):
            version = await self._services.gateway.newest(name)
        await call.access.confirm(Action.GET_FILE, name, version)
        fields = {one: text for one, text in version_headers(version, time.time()).items() if one in _SHOWN_FIELDS}
        fields["Content-Disposition"] = f"attachment; filename*=UTF-8''{quote(path.rpartition('/')[2], safe='')}"
        conditions = conditions_of(call.request.headers) if call.request.method == "GET" else None
        return await self._sender.respond(call.request, name, version, fields, conditions)

    async def archive(self, call: Call[None, FolderQuery, None]) -> web.StreamResponse:
        """Send a folder as an archive."""
        link, folder = _opened(call, "download", call.query.folder)
        query = ArchiveQuery(prefix=folder)
        return await self._archives.get(Call(call.request, call.caller, link.bucket, query, None, call.access))

    async def put(self, call: Call[str, NoQuery, None]) -> web.StreamResponse:
        """Add a file. The response does not tell whether its name was taken."""
        link, _ = _opened(call, "upload", call.target)
        await add_file(call.request, call.access, link, call.target)
        return web.Response(status=204)


def _opened(call: Call[Any, Any, None], kind: str, relative: str) -> tuple[LinkRecord, str]:
    """Return the link of a request, and the whole path of a name in it. Raises Forbidden if it is of the other kind."""
    link = call.caller.link
    assert link is not None
    subject = call.request.subject
    subject.bucket = link.bucket
    subject.file = link.folder + relative
    if link.kind != kind:
        raise Forbidden(kind, link.bucket, f"this link is only for {link.kind}s")
    if isinstance(call.query, FolderQuery) and relative and not relative.endswith("/"):
        raise RequestInvalid("folder", "the name of a folder ends with a slash")
    return link, link.folder + relative


def _relative_path(rest: str) -> str:
    """Return the path in LINK/files/PATH, still percent-encoded. Raises NameInvalid."""
    return decoded(rest.partition("/files/")[2], "path")


_FILE = "/share/{link}/files/{path}"
VISITS = Resource(
    VisitRoutes,
    (
        Route("POST", "/share/{link}/visit", Action.OPEN, VisitRoutes.begin, "Open a link", is_inquiry=True),
        Route("GET", "/share/{link}/list", Action.OPEN, VisitRoutes.list, "List a folder", query=FolderQuery),
        Route("GET", "/share/{link}/archive", Action.OPEN, VisitRoutes.archive, "Download a folder", query=FolderQuery),
        Route("GET", _FILE, Action.OPEN, VisitRoutes.get, "Download a file", target=_relative_path),
        Route("PUT", _FILE, Action.OPEN, VisitRoutes.put, "Add a file", target=_relative_path, takes=OCTETS),
    ),
)
