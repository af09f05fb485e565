"""Requests for uploads in parts, and for copies that move no contents."""

from collections.abc import AsyncIterator, Callable

from msgspec import UNSET, UnsetType

from dynafs.api.files import StoredFile
from dynafs.api.uploads import Copy, IncompleteUpload, NewUpload, Upload, UploadPage, UploadPart
from dynafs.client.requests.connection import Connection, encoded
from dynafs.client.requests.pages import pages
from dynafs.client.requests.urls import quoted
from dynafs.client.terms import write_terms
from dynafs.files import FileName


class UploadCalls(Connection):
    """Uploads in parts: any order, any node, each part as often as it takes. `DynafsClient.upload` does all of it for a
    local file. Each raises DynafsError as `request` does."""

    async def begin_upload(self, wanted: NewUpload) -> Upload:
        """Begin an upload. What is left of it when it expires is deleted."""
        return await self.json("POST", "/v1/uploads", Upload, statuses=(201,), data=encoded(wanted))

    async def show_upload(self, upload_id: str) -> Upload:
        """Return an upload with the parts that are stored."""
        return await self.json("GET", _path(upload_id), Upload)

    async def put_part(
        self, upload_id: str, number: int, pieces: Callable[[], AsyncIterator[bytes]], size_bytes: int
    ) -> UploadPart:
        """Store a part, or replace it.

        number: from 1. size_bytes: any; best a multiple of the upload's `part_unit_bytes`, except for the last part.
        """
        return await self.json(
            "PUT",
            f"{_path(upload_id)}/parts/{number}",
            UploadPart,
            statuses=(201,),
            data=pieces,
            headers={"Content-Length": str(size_bytes)},
            file=FileName.of_part(upload_id, number),
        )

    async def complete_upload(self, upload_id: str, *, if_match: str | None = None, is_new: bool = False) -> StoredFile:
        """Make the file out of its parts. A second request returns the same result. if_match, is_new: see
        `DynafsClient.put`; the parts stay if the condition does not hold."""
        headers = write_terms(if_match, is_new=is_new)
        return await self.json("POST", f"{_path(upload_id)}/complete", StoredFile, statuses=(201,), headers=headers)

    async def list_uploads(self, bucket: str, prefix: str = "") -> AsyncIterator[IncompleteUpload]:
        """Yield the incomplete uploads, also those of S3 clients, whose paths begin with a prefix."""
        target = f"/v1/buckets/{quoted(bucket, 'bucket')}/uploads"
        async for page in pages(self, target, {"prefix": prefix}, UploadPage):
            for upload in page.uploads:
                yield upload

    async def abort_upload(self, upload_id: str, *, idle_s: int | None = None) -> None:
        """Delete an incomplete upload and its parts. idle_s: only if it has got no part for so long."""
        query = {} if idle_s is None else {"idle_s": str(idle_s)}
        async with self.request("DELETE", _path(upload_id), statuses=(204,), query=query):
            return

    async def copy(
        self,
        bucket: str,
        path: str,
        to_bucket: str,
        to_path: str,
        *,
        if_match: str | None = None,
        is_new: bool = False,
        request_key: str | None = None,
        content_type: str | UnsetType = UNSET,
        metadata: dict[str, str] | UnsetType = UNSET,
        version_id: str | None = None,
    ) -> StoredFile:
        """Copy a file. Nodes copy no contents: both files refer to the same chunks. if_match, is_new: conditions on the
        target. These and request_key: see `DynafsClient.put`. content_type, metadata: of the copy, if they differ; to
        change those of a file, copy it to itself. version_id: of the source."""
        wanted = Copy(
            from_bucket=bucket,
            from_path=path,
            to_bucket=to_bucket,
            to_path=to_path,
            content_type=content_type,
            metadata=metadata,
            from_version_id=UNSET if version_id is None else version_id,
        )
        return await self._copy(wanted, write_terms(if_match, is_new=is_new, request_key=request_key))

    async def move(
        self,
        bucket: str,
        path: str,
        to_bucket: str,
        to_path: str,
        *,
        is_new: bool = False,
        request_key: str | None = None,
    ) -> StoredFile:
        """Move a file. If it changes meanwhile, the request is rejected and the source stays. is_new, request_key: see
        `copy`."""
        wanted = Copy(from_bucket=bucket, from_path=path, to_bucket=to_bucket, to_path=to_path, is_move=True)
        return await self._copy(wanted, write_terms(is_new=is_new, request_key=request_key))

    async def _copy(self, wanted: Copy, terms: dict[str, str]) -> StoredFile:
        headers = terms | self._own_writes.fields("GET", FileName(wanted.from_bucket, wanted.from_path))
        return await self.json("POST", "/v1/copies", StoredFile, statuses=(201,), data=encoded(wanted), headers=headers)


def _path(upload_id: str) -> str:
    return f"/v1/uploads/{quoted(upload_id, 'id')}"
