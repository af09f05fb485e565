"""Finds and sends the files of a site, with the rights of an anonymous client."""

import time
from http import HTTPStatus
from typing import NamedTuple

from aiohttp import web

from dynafs.access import Action
from dynafs.errors import DynafsError, Unauthorized
from dynafs.files import FileName, Version
from dynafs.files.conditions import Validators, needs_contents, select_ranges
from dynafs.files.ranges import ByteRange
from dynafs.files.version import HEADER_FIELDS
from dynafs.http.access.permissions import Access
from dynafs.http.access.permit import PERMIT, Permit
from dynafs.http.download import Sender
from dynafs.http.fields import conditions_of
from dynafs.http.plain.ready import ReadyResponse
from dynafs.http.responses import BODY_FIELDS, http_date, not_modified_response


class SiteFile(NamedTuple):
    """A version that everyone may read. permit: has the checks of this file alone."""

    name: FileName
    version: Version
    permit: Permit


class SiteReader(NamedTuple):
    """The reads of one request."""

    request: web.BaseRequest
    access: Access
    bucket: str
    sender: Sender

    async def find(self, key: str) -> SiteFile:
        """Return the current version of a file. Raises what an anonymous GetObject would get."""
        name, access = FileName.parse(self.bucket, key), self.access.for_one_file()
        try:
            await access.require(Action.GET_FILE, self.bucket, key)
            version = await access.services.gateway.newest(name)
            await access.confirm(Action.GET_FILE, name, version)
        except DynafsError as error:
            await access.check_absence(error, Action.GET_FILE, self.bucket, key)
            raise
        if version.envelope is not None and version.envelope.has_customer_key:
            raise Unauthorized("a website cannot serve a file that is encrypted with its client's key")
        return SiteFile(name, version, access.permit)

    async def send(self, file: SiteFile) -> web.StreamResponse:
        """Send a file or one range of it. Raises PreconditionFailed, RangeNotSatisfiable, and like `Sender.send`."""
        version, now_s = file.version, time.time()
        current = Validators(version.etag, version.modified_ms // 1000)
        fields = {
            "ETag": f'"{version.etag}"',
            "Last-Modified": http_date(min(version.modified_ms // 1000, int(now_s))),
            "Accept-Ranges": "bytes",
            **version.fields_in(HEADER_FIELDS),
        }
        if (conditions := conditions_of(self.request.headers)) is not None:
            if not needs_contents(conditions, current, now_s):
                return not_modified_response(fields)
            ranges = select_ranges(conditions, current, version.size_bytes, now_s)
            if ranges is not None and len(ranges) == 1:
                fields["Content-Range"] = ranges[0].content_range(version.size_bytes)
                return await self._send(file, HTTPStatus.PARTIAL_CONTENT, fields, ranges[0])
        return await self._send(file, HTTPStatus.OK, fields, ByteRange(0, version.size_bytes))

    async def send_as_error(self, file: SiteFile, status: int) -> web.StreamResponse:
        """Send a whole file. Its validators and lifetime are left out: they are not those of the requested URL."""
        version = file.version
        return await self._send(file, status, version.fields_in(BODY_FIELDS), ByteRange(0, version.size_bytes))

    async def _send(self, file: SiteFile, status: int, fields: dict[str, str], span: ByteRange) -> web.StreamResponse:
        request, version = self.request, file.version
        fields["Content-Type"] = version.content_type
        if request.method == "HEAD":
            return ReadyResponse(status, {**fields, "Content-Length": str(span.stop - span.start)})
        if version.inline is not None and version.envelope is None:
            return ReadyResponse(status, fields, version.inline[span.start : span.stop])
        request[PERMIT] = file.permit
        response = web.StreamResponse(status=status, headers=fields)
        return await self.sender.send(request, file.name, version, [span], response)
