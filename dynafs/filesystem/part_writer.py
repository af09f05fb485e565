"""A file that is written in parts while its size is unknown."""

from asyncio import AbstractEventLoop
from collections.abc import Callable
from secrets import token_hex
from typing import NamedTuple

from fsspec.asyn import sync

from dynafs.api.uploads import NewUpload
from dynafs.client import DynafsClient, LocalSource
from dynafs.client.body import Body
from dynafs.client.part_upload import PART_SIZE_BYTES, plan_parts
from dynafs.files.content_type import guess_content_type
from dynafs.filesystem.entries import split
from dynafs.filesystem.os_errors import os_errors
from dynafs.filesystem.session import Session


class PartWriter:
    """Sends one part after the other. The file appears when the upload is complete."""

    def __init__(self, session: Session, path: str, *, is_new: bool) -> None:
        """is_new: store the file only if there is none."""
        self._session, self._path, self._is_new = session, path, is_new
        self._upload_id = ""
        self.parts = 0

    async def put_whole(self, data: bytes) -> None:
        """Store the file by one request, without parts. Raises FileExistsError, OSError."""
        # With a key, an attempt whose response was lost does not make the next one fail.
        path, is_new, key = self._path, self._is_new, token_hex(16) if self._is_new else None
        await self._session.run(path, lambda client: client.put(*split(path), data, is_new=is_new, request_key=key))

    async def send_all(self, source: bytes | LocalSource, on_progress: Callable[[int], object]) -> None:
        """Send all parts. Raises OSError, after deleting those that were sent."""
        body, part = Body(source, on_progress), bytearray()
        size_bytes = plan_parts(body.size_bytes or PART_SIZE_BYTES, PART_SIZE_BYTES)[0].stop
        try:
            with os_errors(self._path):
                async for piece in body.pieces():
                    if len(part) >= size_bytes:
                        await self.send(bytes(part))
                        part.clear()
                    part += piece
            await self.send(bytes(part))
        except OSError:
            await self.abort()
            raise

    async def send(self, data: bytes) -> None:
        """Send the next part. Raises OSError."""
        if not self._upload_id:
            bucket, name = split(self._path)
            wanted = NewUpload(bucket=bucket, path=name, content_type=guess_content_type(name))
            self._upload_id = (await self._session.run(self._path, lambda client: client.begin_upload(wanted))).id

        async def put(client: DynafsClient) -> None:
            body = Body(data, lambda _: None)
            await client.put_part(self._upload_id, self.parts + 1, body.pieces, len(data))

        await self._session.run(self._path, put)
        self.parts += 1

    async def complete(self) -> None:
        """Make the file out of the parts. Raises FileExistsError, OSError."""
        await self._session.run(self._path, lambda client: client.complete_upload(self._upload_id, is_new=self._is_new))

    async def abort(self) -> None:
        """Delete the parts. Raises OSError."""
        if self._upload_id:
            await self._session.run(self._path, lambda client: client.abort_upload(self._upload_id))


class Deferred(NamedTuple):
    """An upload with all its parts, which waits for the end of a transaction of fsspec."""

    loop: AbstractEventLoop
    writer: PartWriter

    def commit(self) -> None:
        """Make the file appear. Raises FileExistsError, OSError."""
        sync(self.loop, self.writer.complete)

    def discard(self) -> None:
        """Delete the parts. Raises OSError."""
        sync(self.loop, self.writer.abort)
