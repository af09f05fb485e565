"""The part of `DynafsClient` that the commands for files use. They start sooner without the rest."""

from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import ExitStack, asynccontextmanager
from functools import partial
from pathlib import Path
from secrets import token_hex

from dynafs.api import headers as fields
from dynafs.api.buckets import Bucket, Buckets, NewBucket, QuorumChange
from dynafs.api.files import BucketPage, FileMetadata, FilePage, ListedFile, StoredFile
from dynafs.api.headers import FIND_LOST
from dynafs.api.outcomes import Outcome
from dynafs.api.session import Session
from dynafs.api.uploads import NewUpload
from dynafs.client import part_upload
from dynafs.client.body import Body
from dynafs.client.deleted_buckets import DeletedBucketCalls
from dynafs.client.deletes import DeleteCalls
from dynafs.client.hedged_file import HedgedFile, read_all
from dynafs.client.remote_file import RemoteFile
from dynafs.client.requests.connection import encoded
from dynafs.client.requests.pages import Prefix, pages
from dynafs.client.requests.retries import attempt, with_retries
from dynafs.client.requests.urls import quoted, quoted_name
from dynafs.client.restores import RestoreCalls
from dynafs.client.search import SearchCalls
from dynafs.client.source import LocalSource, can_reopen, open_source
from dynafs.client.terms import write_terms
from dynafs.client.uploads import UploadCalls
from dynafs.client.versions import Time, VersionCalls, version_query
from dynafs.core.files import FileName
from dynafs.core.files.content_type import guess_content_type
from dynafs.core.files.lifecycle import Lifecycle
from dynafs.core.files.quota import Quota
from dynafs.errors import AnswerUnexpected, ContentMismatch, DynafsError, RequestInvalid

Source = bytes | bytearray | Path | LocalSource | AsyncIterator[bytes]


class FileClient(RestoreCalls, VersionCalls, DeleteCalls, DeletedBucketCalls, UploadCalls, SearchCalls):
    """Requests about files and buckets."""

    async def session(self, bucket: str = "") -> Session:
        """Return the key under which this client's requests are served, and what it may do.

        bucket: also report what the key may do in this bucket.
        """
        query = f"?bucket={quoted(bucket, 'bucket')}" if bucket else ""
        return await self.json("GET", f"/v1/session{query}", Session)

    async def put(
        self,
        bucket: str,
        path: str,
        source: Source,
        *,
        content_type: str = "",
        metadata: Mapping[str, str] | None = None,
        headers: Mapping[str, str] | None = None,
        w: int | None = None,
        context: str | None = None,
        if_match: str | None = None,
        is_new: bool = False,
        request_key: str | None = None,
        on_progress: Callable[[int], object] = lambda _: None,
    ) -> StoredFile:
        """Store a file.

        source: the contents. A Path may name a regular file, a FIFO or a device.
        content_type: the media type. By default it is guessed from `path`.
        headers: further header fields to store, such as Content-Encoding.
        w: the number of nodes that must confirm the write. The default is the bucket's.
        context: the context of an earlier read (`RemoteFile.context` or `SiblingsFound.context`). The write replaces
            the versions that were read.
        if_match: write only if the file has this ETag.
        is_new: write only if the file does not exist.
        request_key: a random idempotency key. Within a day, the same call with the same key takes effect only once, and
            `outcome` returns what became of it.
        on_progress: called with the size in bytes of each piece that has been sent.

        Raises ServerRefused with the code `precondition_failed` if `if_match` or `is_new` does not hold, OSError if the
        source cannot be read, and SourceChanged if a local file changes during the upload.
        """
        sent = {**(headers or {}), "Content-Type": content_type or guess_content_type(path)}
        sent |= {fields.METADATA_PREFIX + name: value for name, value in (metadata or {}).items()}
        if context is not None:
            sent[fields.CONTEXT] = context
        sent |= write_terms(if_match, is_new=is_new, request_key=request_key)
        query = {} if w is None else {"w": str(w)}
        with ExitStack() as opened:
            if isinstance(source, Path):
                source = opened.enter_context(open_source(source))
            body = Body(source, on_progress)
            if body.size_bytes is not None:
                sent["Content-Length"] = str(body.size_bytes)
            try:
                return await self.json(
                    "PUT",
                    _files(bucket, path),
                    StoredFile,
                    statuses=(201,),
                    data=body.pieces,
                    headers=sent,
                    query=query,
                    file=FileName(bucket, path),
                )
            except DynafsError:
                if body.error is not None:
                    raise body.error from None
                raise

    async def upload(
        self,
        bucket: str,
        path: str,
        file: Path,
        *,
        content_type: str = "",
        metadata: Mapping[str, str] | None = None,
        if_match: str | None = None,
        is_new: bool = False,
        resume: str = "",
        on_begin: Callable[[str], object] = lambda _: None,
        on_progress: Callable[[int], object] = lambda _: None,
    ) -> StoredFile:
        """Store a local file, even while nodes restart: temporary failures are retried for about a minute.

        Large files are sent in parts, several at once. Unlike `put`, this may replace what another client has stored
        meanwhile. A pipe can be read only once, so its upload is not retried.

        content_type, if_match, is_new: see `put`.
        resume: the id of an earlier multipart upload, to send only the parts that it lacks.
        on_begin: called with the id of a new multipart upload.
        on_progress: called with the number of bytes just sent, or a negative number for bytes that must be sent again.

        Raises OSError if the file cannot be read, and SourceChanged if it changes during the upload.
        """
        # Without a key, the second attempt could be refused because of the first one.
        request_key = token_hex(16) if is_new or if_match is not None else None

        async def send(contents: Source) -> StoredFile:
            with attempt(on_progress) as note:
                return await self.put(
                    bucket,
                    path,
                    contents,
                    content_type=content_type,
                    metadata=metadata,
                    if_match=if_match,
                    is_new=is_new,
                    request_key=request_key,
                    on_progress=note,
                )

        with open_source(file) as source:
            if source.size_bytes is not None and source.size_bytes > part_upload.PART_SIZE_BYTES:
                kind = content_type or guess_content_type(path)
                wanted = NewUpload(bucket=bucket, path=path, content_type=kind, metadata=dict(metadata or {}))
                opened = part_upload.OpenFile.of(source.descriptor, str(file))
                sending = part_upload.PartUpload(self, opened, on_progress)
                return await sending.run(wanted, resume, on_begin, if_match=if_match, is_new=is_new)
            if not can_reopen(file, source):
                await with_retries(self.session)  # the only attempt waits for a node that restarts
                return await send(source)
        return await with_retries(partial(send, file))

    async def get(
        self,
        bucket: str,
        path: str,
        *,
        version: str = "",
        version_id: str | None = None,
        at: Time | None = None,
        trash: bool = False,
    ) -> bytes:
        """Return the contents of a file. For large files use `open`, which also describes the arguments and errors."""
        return await read_all(
            partial(self.open, bucket, path, version=version, version_id=version_id, at=at, trash=trash)
        )

    async def download(
        self,
        bucket: str,
        path: str,
        write: Callable[[bytes], object],
        *,
        version: str = "",
        version_id: str | None = None,
        at: Time | None = None,
        trash: bool = False,
        on_progress: Callable[[int], object] = lambda _: None,
    ) -> RemoteFile:
        """Pass the contents of a file to `write`, piece by piece, and resume if a connection breaks off.

        The download stays with the version that it began with. Use the contents only after this call has returned.

        Raises the errors of `open`, `RemoteFile.pieces` and `write`.
        """
        first: RemoteFile | None = None
        done_bytes = 0
        at = version_query(at=at)["at"] or None  # "2h" would mean a later time in each attempt

        async def go_on() -> RemoteFile:
            nonlocal first, done_bytes
            stamp = first.version if first is not None and version_id is None and at is None else version
            opening = self.open(
                bucket, path, start=done_bytes, version=stamp, version_id=version_id, at=at, trash=trash
            )
            async with opening as file:
                first = first or file
                if file.etag != first.etag:  # the null version can be replaced under its id
                    message = f"{bucket}/{path} was replaced during the download"
                    raise ContentMismatch(message, etag=first.etag, actual=file.etag)
                async for piece in first.continued(file):
                    write(piece)
                    done_bytes += len(piece)
                    on_progress(len(piece))
            return first

        return await with_retries(go_on)

    @asynccontextmanager
    async def open(
        self,
        bucket: str,
        path: str,
        *,
        start: int = 0,
        stop: int | None = None,
        version: str = "",
        version_id: str | None = None,
        at: Time | None = None,
        trash: bool = False,
    ) -> AsyncIterator[RemoteFile]:
        """Open a file for streaming, or only its bytes from `start` to `stop` (exclusive).

        version: the stamp of the version to read, if there are several concurrent ones.
        version_id: the id of the version to read in a versioned bucket.
        at: read the version that was current at this time. It is a datetime, or text such as "2h", "2026-12-24" or an
            ISO 8601 time. A time without an offset is local time.
        trash: look for `version_id` in the trash, too. That takes the admin permission, with which `at` always does.

        Raises SiblingsFound if there are several concurrent versions and none is named.
        """
        headers = {}
        statuses = (200,)
        if start or stop is not None:
            if start < 0 or (stop is not None and stop <= start):
                raise RequestInvalid("stop", f"no byte lies from {start} to {stop} (exclusive)")
            headers["Range"] = f"bytes={start}-{'' if stop is None else stop - 1}"
            statuses = (206,)
        query = {"version": version, **version_query(version_id, at, trash=trash)}
        file = FileName(bucket, path)
        request = self.request("GET", _files(bucket, path), statuses=statuses, headers=headers, query=query, file=file)
        async with request as response:
            url = self.base_of(response)
            if headers and not response.headers.get("Content-Range", "").startswith(f"bytes {start}-"):
                raise AnswerUnexpected(f"unexpected response from {url}: its bytes do not start at {start}")
            if not ({"ETag", fields.VERSION} <= response.headers.keys()):
                raise AnswerUnexpected(
                    f"unexpected response from {url}: contents without a version; is it a dynafs node?", url=url
                )
            opened = HedgedFile(response, f"{bucket}/{path}", start, partial(self._repeat_elsewhere, file))
            try:
                yield opened
            finally:
                opened.release()

    async def describe(
        self, bucket: str, path: str, *, version_id: str | None = None, at: Time | None = None, trash: bool = False
    ) -> RemoteFile:
        """Return a file's size, ETag and version, without its contents. Raises the same errors as `open`."""
        name = FileName(bucket, path)
        query = version_query(version_id, at, trash=trash)
        # Only the body of a GET has the siblings, or the reason why a version or a bucket cannot be read.
        statuses = (200, 300, 400, 403, 404, 405, 409, 503) if any(query.values()) else (200, 300, 503)
        async with self.request("HEAD", _files(bucket, path), statuses=statuses, query=query, file=name) as response:
            if response.status == 200:
                return RemoteFile(response, f"{bucket}/{path}")
        async with self.open(bucket, path, version_id=version_id, at=at, trash=trash) as file:
            return file

    async def has_files(self, bucket: str, prefix: str = "") -> bool:
        """Return whether a bucket has files whose names start with `prefix`."""
        query = {"prefix": prefix, "limit": "1"}
        async for page in pages(self, f"/v1/files/{quoted(bucket, 'bucket')}", query, FilePage):
            if page.files:
                return True
        return False

    async def list(
        self,
        bucket: str,
        prefix: str = "",
        delimiter: str = "",
        *,
        at: Time | None = None,
        deleted: bool = False,
        on_page: Callable[[FilePage], object] = lambda _: None,
        find_lost: bool = False,
    ) -> AsyncIterator[ListedFile | Prefix]:
        """Yield the files of a bucket whose names start with `prefix`.

        delimiter: names that contain it after the prefix are grouped into a `Prefix`, like the files of a folder. Each
            page yields its prefixes before its files.
        at: list the files as they were at this time; see `open`.
        deleted: list the deleted files that can be brought back; with `at`, those that were deleted since then.
        on_page: called with each page. Its `unavailable` and `warnings` tell what a listing of the past lacks.
        find_lost: fill `lost` in the pages of a listing without `delimiter` and `at`.
        """
        query = {"prefix": prefix, "delimiter": delimiter, "deleted": "true" if deleted else "", **version_query(at=at)}
        headers = {FIND_LOST: "true"} if find_lost else None
        async for page in pages(self, f"/v1/files/{quoted(bucket, 'bucket')}", query, FilePage, headers):
            on_page(page)
            for folded in page.prefixes:
                yield Prefix(folded)
            for file in page.files:
                yield file

    async def bucket(self, bucket: str) -> Bucket:
        """Return a bucket with its consistency settings and size."""
        return await self.json("GET", f"/v1/buckets/{quoted(bucket, 'bucket')}", Bucket)

    async def make_bucket(self, bucket: str, policy: NewBucket | None = None) -> Bucket:
        """Create a bucket.

        policy: the settings that differ from the cluster's defaults. Only R and W can change later; see `set_quorum`.
        """
        body = encoded(policy or NewBucket())
        return await self.json("PUT", f"/v1/buckets/{quoted(bucket, 'bucket')}", Bucket, statuses=(201,), data=body)

    async def delete_bucket(self, bucket: str) -> None:
        """Delete an empty bucket. All nodes have to be up."""
        async with self.request("DELETE", f"/v1/buckets/{quoted(bucket, 'bucket')}", statuses=(204,)):
            return

    async def set_quota(self, bucket: str, quota: Quota, *, count_uploads: bool | None = None) -> Bucket:
        """Replace the limits on what a bucket may hold.

        count_uploads: whether incomplete multipart uploads count towards the size. None leaves this unchanged.
        """
        target = f"/v1/buckets/{quoted(bucket, 'bucket')}/quota"
        if count_uploads is not None:
            target += f"?count_uploads={str(count_uploads).lower()}"
        return await self.json("PUT", target, Bucket, data=encoded(quota))

    async def set_quorum(self, bucket: str, *, r: int | None = None, w: int | None = None) -> Bucket:
        """Change a bucket's R and W; None leaves one as it is. They must overlap with its earlier quorums."""
        target = f"/v1/buckets/{quoted(bucket, 'bucket')}/quorum"
        return await self.json("PUT", target, Bucket, data=encoded(QuorumChange(r=r, w=w)))

    async def set_lifecycle(self, bucket: str, rules: Lifecycle) -> Bucket:
        """Replace the rules that delete a bucket's files. One that deletes more than before waits a day."""
        target = f"/v1/buckets/{quoted(bucket, 'bucket')}/lifecycle"
        return await self.json("PUT", target, Bucket, data=encoded(rules))

    async def buckets(self) -> AsyncIterator[str]:
        """Yield the names of all buckets."""
        async for page in pages(self, "/v1/files", {}, BucketPage):
            for name in page.buckets:
                yield name

    async def described_buckets(self) -> AsyncIterator[Bucket]:
        """Yield all buckets with their consistency settings and sizes."""
        async for page in pages(self, "/v1/buckets", {}, Buckets):
            for bucket in page.buckets:
                yield bucket

    async def stat(
        self,
        bucket: str,
        path: str,
        first: int = 0,
        *,
        version_id: str | None = None,
        at: Time | None = None,
        trash: bool = False,
    ) -> FileMetadata:
        """Return a file's version, the nodes that hold its record, and where up to 1024 of its chunks are stored.

        first: the number of the first chunk to describe.
        version_id, at, trash: see `open`.
        """
        query = {"first": str(first or ""), **version_query(version_id, at, trash=trash)}
        found = await self.json("GET", f"/v1/metadata/{quoted_name(bucket, path)}", FileMetadata, query=query)
        if found.next is not None and found.next <= first:
            raise AnswerUnexpected(f"unexpected response from {self.url}: the chunks do not advance", url=self.url)
        return found

    async def delete(
        self,
        bucket: str,
        path: str,
        *,
        context: str | None = None,
        if_match: str | None = None,
        request_key: str | None = None,
    ) -> str | None:
        """Delete a file. In a versioned bucket, return the id of its delete marker.

        context, if_match, request_key: see `put`.
        """
        file = FileName(bucket, path)
        headers = write_terms(if_match, request_key=request_key)
        if context is not None:
            headers[fields.CONTEXT] = context
        async with self.request(
            "DELETE", _files(bucket, path), statuses=(204,), headers=headers, file=file
        ) as response:
            return response.headers.get(fields.VERSION_ID)

    async def outcome(self, request_key: str) -> Outcome:
        """Return what became of the write with a key, for example after ServerUnreachable."""
        return await self.json("GET", f"/v1/outcomes/{quoted(request_key, 'request_key')}", Outcome)


def _files(bucket: str, path: str) -> str:
    return f"/v1/files/{quoted_name(bucket, path)}"
