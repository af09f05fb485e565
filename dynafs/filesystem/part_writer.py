"""A file that is written in parts while its size is unknown."""

from contextlib import suppress
from secrets import token_hex

from dynafs.api.uploads import NewUpload
from dynafs.client import DynafsClient
from dynafs.client.body import Body
from dynafs.core.files.content_type import guess_content_type
from dynafs.filesystem.entries import split
from dynafs.filesystem.session import Session


class PartWriter:
    """Sends one part after the other. The file appears when the upload is complete."""

    def __init__(self, session: Session, path: str, *, is_new: bool) -> None:
        """Prepare to write a file. With `is_new`, it is stored only if it does not exist yet."""
        self._session = session
        self._path = path
        self._is_new = is_new
        self._upload_id = ""
        self.parts = 0

    async def put_whole(self, data: bytes) -> None:
        """Store the file by one request, without parts. Raises FileExistsError, OSError."""
        # With a key, an attempt whose response was lost does not make the next one fail.
        path = self._path
        is_new = self._is_new
        key = token_hex(16) if self._is_new else None
        await self._session.run(path, lambda client: client.put(*split(path), data, is_new=is_new, request_key=key))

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
            with suppress(FileNotFoundError):  # a completion whose response was lost has deleted them
                await self._session.run(self._path, lambda client: client.abort_upload(self._upload_id))
