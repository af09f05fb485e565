"""Several files at once, as a zip archive."""

from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import aclosing, suppress
from urllib.parse import quote

import msgspec
from aiohttp import web

from dynafs.core.access import Action
from dynafs.core.files import FileName, Version
from dynafs.core.files.envelope import Envelope
from dynafs.core.files.name import folders_of
from dynafs.core.files.ranges import ByteRange
from dynafs.core.wire import features
from dynafs.errors import CustomerKeyRequired, NotFound, RequestInvalid
from dynafs.http.access.conditions import (
    VERSION_ID,
)
from dynafs.http.access.permissions import Access
from dynafs.http.connections.feeder import Feeder
from dynafs.http.connections.outflow import Outflow
from dynafs.http.connections.outlet import Data
from dynafs.http.native.history.past import time_of
from dynafs.http.native.history.trash_access import confirm_version, visible_trash
from dynafs.http.native.queries import ArchiveQuery
from dynafs.http.native.zip_stream import ZipStream
from dynafs.http.routing.route import Call
from dynafs.objects.past.ledgers import Trash
from dynafs.services import Services

#: Files in one archive: its directory is kept in memory until the end.
FILES_MAX = 100_000
LISTED_AT_ONCE = 1000
_Call = Call[str, ArchiveQuery, None]


class ArchiveRoutes:
    """Sends the files of a folder as one archive."""

    def __init__(self, services: Services) -> None:
        self._services = services

    async def get(self, call: _Call) -> web.StreamResponse:
        """Send an archive, which is built as it is sent.

        An error up to the first file gets an error response. A later one cuts the connection, so that the client does
        not mistake half an archive for a whole one.
        """
        services = self._services
        bucket = call.target
        query = call.query
        if query.at is None:  # the past may be that of a deleted bucket
            await services.buckets.find(bucket)
        outflow = Outflow.of(call.request, services.settings.http)
        at_ms = None if query.at is None else time_of(services, query.at)
        source = _Source(services, bucket, call, outflow, at_ms)
        names = _names_of(query.names)
        await source.check(query.prefix, names)
        async with aclosing(source.archive(query.prefix, names)) as pieces:
            first = await anext(pieces, None)
            if first is None:
                raise NotFound("file", f"{bucket}/{query.prefix[:200]}")
            folder = query.prefix + (names[0] if len(names) == 1 and names[0].endswith("/") else "")
            title = folder.rstrip("/").rpartition("/")[2] or bucket
            fields = {
                "Content-Type": "application/zip",
                "Content-Disposition": f"attachment; filename*=UTF-8''{quote(title, safe='')}.zip",
            }
            return await outflow.send(call.request.general, web.StreamResponse(headers=fields), _chained(first, pieces))


async def _chained(first: Data, others: AsyncIterator[Data]) -> AsyncIterator[Data]:
    yield first
    async for data in others:
        yield data


class _Source:
    """Reads the files of one archive."""

    def __init__(self, services: Services, bucket: str, call: _Call, outflow: Outflow, at_ms: int | None) -> None:
        """Prepare to read the objects of an archive.

        at_ms: the Unix time as of which to read them, or None for their current versions.
        """
        self._services = services
        self._bucket = bucket
        self._access = call.access
        self._outflow = outflow
        self._request = call.request
        self._at_ms = at_ms
        self._known_trash: Trash | None = None
        self._action = Action.GET_FILE if at_ms is None else Action.GET_VERSION

    async def check(self, prefix: str, names: list[str]) -> None:
        """Refuse an archive if one of its objects is forbidden, cannot be decrypted, or was not kept.

        This runs before the response begins, while the client can still be told why.
        """
        access = self._access
        count = 0
        may_be_encrypted = self._services.upgrade.may_be_enabled(features.ENCRYPTION)
        reads_all = not await access.differs_by_file(self._bucket) and await access.allows(
            Action.READ_BUCKET, self._bucket, prefix
        )
        if reads_all and not may_be_encrypted and self._at_ms is None:
            return
        async for path, listed in self._paths(prefix, names):
            if (count := count + 1) > FILES_MAX:
                return
            if not reads_all:
                admitted = await self._admit(path)
                if self._known_trash and listed is not None:
                    await confirm_version(admitted, self._known_trash, FileName(self._bucket, path), listed)
            if may_be_encrypted and (listed is None or listed.envelope is not None):
                name = FileName(self._bucket, path)
                with suppress(NotFound):
                    self._check_key(name, (listed or await self._version(await self._admit(path), name)).envelope)

    def _check_key(self, name: FileName, envelope: Envelope | None) -> None:
        if envelope is None:
            return
        if envelope.has_customer_key:
            raise CustomerKeyRequired(f"{name} is encrypted with a customer key (SSE-C); leave it out of the archive")
        self._services.keyring.check_open(envelope.key_id)

    async def _admit(self, path: str) -> Access:
        """Authorize a file, and return the permissions for reading it."""
        access = self._access.for_one_file()
        early = access if self._at_ms is None else access.deferring(VERSION_ID)
        await early.require(self._action, self._bucket, path)
        return access

    async def archive(self, prefix: str, names: list[str]) -> AsyncGenerator[Data]:
        """Yield an archive of these names below a prefix, nothing when none of them exists. Raises DynafsError."""
        archive = ZipStream()
        count = 0
        chosen: set[str] = set()
        async for path, _ in self._paths(prefix, names):
            if path in chosen:
                continue
            chosen.add(path)
            name = FileName(self._bucket, path)
            try:
                access = await self._admit(path)
                version = await self._version(access, name)
            except NotFound as error:
                if error.evidence["what"] in ("version", "bucket"):
                    raise
                # Deleted since it was listed or chosen.
                continue
            count += 1
            if count > FILES_MAX:
                raise RequestInvalid("prefix", f"an archive has at most {FILES_MAX} objects")
            sent_bytes = 0
            try:
                with archive.open(path[len(prefix) :], version.size_bytes, version.modified_ms) as entry:
                    async for data in self._contents(name, version):
                        await access.permit.recheck()
                        entry.write(data)
                        sent_bytes += len(data)
                        for piece in archive.take():
                            yield piece
            finally:
                if self._request.method == "GET" and (note_read := self._request.note_read):
                    note_read(self._request, name, version, sent_bytes)
        if count:
            archive.close()
            for piece in archive.take():
                yield piece

    async def _paths(self, prefix: str, names: list[str]) -> AsyncIterator[tuple[str, Version | None]]:
        """Yield the paths of files, and of all files in folders with their listing rows."""
        for name in names or [""]:
            if name and not name.endswith("/"):
                yield prefix + name, None
                continue
            folder = prefix + name
            at_ms = self._at_ms
            async for path, listed in self._listed(folder) if at_ms is None else self._listed_at(folder, at_ms):
                # A name that ends with "/" keeps an empty folder.
                if not path.endswith("/"):
                    yield path, listed

    async def _listed(self, folder: str) -> AsyncIterator[tuple[str, Version]]:
        await self._access.require(Action.LIST_FILES, self._bucket, folder)
        position: bytes | None = b""
        while position is not None:
            page = await self._services.gateway.list(self._bucket, folder, "", position, LISTED_AT_ONCE)
            for path, version in page.files:
                yield path, version
            position = page.after

    async def _listed_at(self, folder: str, at_ms: int) -> AsyncIterator[tuple[str, Version]]:
        await self._access.require(Action.LIST_VERSIONS, self._bucket, folder)
        trash = await self._trash(self._access, Action.LIST_FILES, folder)
        position: str | None = ""
        while position is not None:
            page = await self._services.history.list_at(
                self._bucket, folder, "", position, LISTED_AT_ONCE, at_ms, trash
            )
            if page.unavailable:
                lacking = f"{self._bucket}/{page.unavailable[0]} at that time; it was not kept"
                raise NotFound("version", f"{lacking}, and `dynafs get -r --at` downloads the other objects")
            for one in page.versions:
                yield one.path, one.version
            position = page.after

    async def _trash(self, access: Access, action: Action, path: str) -> Trash | None:
        """Like `visible_trash`, but read its state only once."""
        trash = await visible_trash(access, self._bucket, action, path, self._known_trash, self._at_ms or 0)
        self._known_trash = trash or self._known_trash
        return trash

    async def _version(self, access: Access, name: FileName) -> Version:
        services = self._services
        if self._at_ms is not None:
            trash = await self._trash(access.deferring(VERSION_ID), Action.GET_FILE, name.path)
            version = await services.history.version_at(name, self._at_ms, trash)
            await confirm_version(access, trash, name, version)
            return version
        async with access.reading(self._action, name):
            version = await services.gateway.newest(name)
        await access.confirm(self._action, name, version)
        return version

    async def _contents(self, name: FileName, version: Version) -> AsyncIterator[Data]:
        if self._outflow.buffered_bytes:
            await self._outflow.flush()
        if version.inline is not None and version.envelope is None:
            yield version.inline
            return
        feeder = Feeder(self._outflow, version, [ByteRange(0, version.size_bytes)])
        await feeder.open(lambda first: self._services.gateway.open(name, version, first, self._outflow))
        try:
            async for _, data in feeder.pieces():
                yield data
        finally:
            feeder.close()


def _names_of(text: str) -> list[str]:
    """Return the names in a query. Raises RequestInvalid."""
    try:
        names = msgspec.json.decode(text, type=list[str]) if text else []
    except msgspec.DecodeError:
        raise RequestInvalid("names", 'use a JSON list of names, for example ["a.txt","folder/"]') from None
    # What is named twice, or with a folder above it, is read once.
    chosen = set(names)

    def is_read(name: str) -> bool:
        return chosen.isdisjoint(f"{folder}/" for folder in folders_of(name.removesuffix("/")))

    return [] if "" in chosen else [name for name in dict.fromkeys(names) if is_read(name)]
