"""Requests for uploads in parts, and for copies that move no contents."""

from collections.abc import AsyncIterator, Callable

from msgspec import UNSET, UnsetType

from dynafs.api.files import StoredFile
from dynafs.api.uploads import Copy, IncompleteUpload, NewUpload, Upload, UploadPage, UploadPart
from dynafs.client.requests.connection import Connection, encoded
from dynafs.client.requests.pages import pages
from dynafs.client.requests.urls import quoted
from dynafs.client.terms import write_terms
from dynafs.core.files import FileName


class UploadCalls(Connection):
    """Requests for multipart uploads, copies and moves. Each raises the same errors as `request`.

    Parts may be sent in any order, to any node, and repeatedly. `DynafsClient.upload` does all steps for a local file.
    """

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

        number: the part's number, counted from 1.
        size_bytes: the part's size. Any size works, but all parts except the last should be multiples of the upload's
            `part_unit_bytes`.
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
        """Assemble the file from its parts. A repeated request returns the same result.

        if_match, is_new: see `DynafsClient.put`. The parts are kept if the condition does not hold.
        """
        headers = write_terms(if_match, is_new=is_new)
        return await self.json("POST", f"{_path(upload_id)}/complete", StoredFile, statuses=(201,), headers=headers)

    async def list_uploads(self, bucket: str, prefix: str = "") -> AsyncIterator[IncompleteUpload]:
        """Yield the incomplete uploads, also those of S3 clients, whose paths begin with a prefix."""
        target = f"/v1/buckets/{quoted(bucket, 'bucket')}/uploads"
        async for page in pages(self, target, {"prefix": prefix}, UploadPage):
            for upload in page.uploads:
                yield upload

    async def abort_upload(self, upload_id: str, *, idle_s: int | None = None) -> None:
        """Delete an incomplete upload and its parts.

        idle_s: delete it only if it has received no part for this many seconds.
        """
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
        """Copy a file. The nodes copy no contents, because both files refer to the same chunks.

        if_match, is_new: conditions on the target; see `DynafsClient.put`.
        request_key: see `DynafsClient.put`.
        content_type, metadata: the copy's values, if they differ from the source's. To change those of an existing
            file, copy it to itself.
        version_id: the version of the source to copy.
        """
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
        """Move a file. If it changes meanwhile, the request is rejected and the source stays.

        is_new, request_key: see `copy`.
        """
        wanted = Copy(from_bucket=bucket, from_path=path, to_bucket=to_bucket, to_path=to_path, is_move=True)
        return await self._copy(wanted, write_terms(is_new=is_new, request_key=request_key))

    async def _copy(self, wanted: Copy, terms: dict[str, str]) -> StoredFile:
        headers = terms | self._own_writes.fields("GET", FileName(wanted.from_bucket, wanted.from_path))
        return await self.json("POST", "/v1/copies", StoredFile, statuses=(201,), data=encoded(wanted), headers=headers)


def _path(upload_id: str) -> str:
    return f"/v1/uploads/{quoted(upload_id, 'id')}"
