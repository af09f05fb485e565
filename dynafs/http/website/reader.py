"""Finds and sends the files of a site, with the rights of an anonymous client."""

import time
from typing import NamedTuple

from aiohttp import web

from dynafs.core.access import Action
from dynafs.core.files import FileName, Version
from dynafs.core.files.version import HEADER_FIELDS
from dynafs.errors import DynafsError, Unauthorized
from dynafs.http.access.permissions import Access
from dynafs.http.access.permit import Permit
from dynafs.http.headers.fields import conditions_of
from dynafs.http.pipeline.request import Request
from dynafs.http.responses import BODY_FIELDS, http_date
from dynafs.http.shared.download import Sender, single_range


class SiteFile(NamedTuple):
    """A version that everyone may read.

    permit: holds only the checks that were made for this object.
    """

    name: FileName
    version: Version
    permit: Permit


class SiteReader(NamedTuple):
    """The reads of one request."""

    request: Request
    access: Access
    bucket: str
    sender: Sender

    async def find(self, key: str) -> SiteFile:
        """Return the current version of a file. Raises what an anonymous GetObject would get."""
        name = FileName.parse(self.bucket, key)
        access = self.access.for_one_file()
        try:
            await access.require(Action.GET_FILE, self.bucket, key)
            version = await access.services.gateway.newest(name)
            await access.confirm(Action.GET_FILE, name, version)
        except DynafsError as error:
            await access.check_absence(error, Action.GET_FILE, self.bucket, key)
            raise
        if version.envelope is not None and version.envelope.has_customer_key:
            raise Unauthorized("a website cannot serve an object that is encrypted with its client's key")
        return SiteFile(name, version, access.permit)

    async def send(self, file: SiteFile) -> web.StreamResponse:
        """Send a file or one range of it. Raises like `Sender.respond`."""
        request = self.request
        version = file.version
        fields = {
            "ETag": f'"{version.etag}"',
            "Last-Modified": http_date(min(version.modified_ms // 1000, int(time.time()))),
            "Accept-Ranges": "bytes",
            **version.fields_in(HEADER_FIELDS),
            "Content-Type": version.content_type,
        }
        conditions = conditions_of(request.headers)
        request.permit = file.permit
        return await self.sender.respond(request, file.name, version, fields, conditions, single_range)

    async def send_as_error(self, file: SiteFile, status: int) -> web.StreamResponse:
        """Send a whole file. Its validators and lifetime are left out: they are not those of the requested URL."""
        fields = {**file.version.fields_in(BODY_FIELDS), "Content-Type": file.version.content_type}
        self.request.permit = file.permit
        return await self.sender.send(self.request, file.name, file.version, status, fields)
