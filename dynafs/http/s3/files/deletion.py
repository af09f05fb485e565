"""Deletes files: one, or many with one request. A condition says which version of a file may be deleted."""

import asyncio
import time
from typing import NamedTuple

import msgspec
from aiohttp import web

from dynafs.access import Action
from dynafs.contents.outcomes import RequestKey
from dynafs.errors import DynafsError, NotFound, PreconditionFailed
from dynafs.files import FileName, Version
from dynafs.files.conditions import parse_date
from dynafs.files.write_condition import WriteCondition
from dynafs.gateway import Write
from dynafs.http.access.audit import DETAILS, PATH_SIZE_MAX, subject_of
from dynafs.http.plain.ready import ReadyResponse
from dynafs.http.s3.call import S3Call, check_version_id, retry_key_of, write_condition_of, xml_response
from dynafs.http.s3.documents import Element
from dynafs.http.s3.errors import S3Error, refusal_of
from dynafs.http.s3.etags import stored_condition
from dynafs.services import Services

#: Keys of one DeleteObjects, and how many of them are deleted at the same time.
DELETED_MAX, DELETED_AT_ONCE = 1000, 16


class DeleteCondition(NamedTuple):
    """What a file must be to be deleted; None: it does not matter. modified: an HTTP date. size_bytes: a number."""

    condition: WriteCondition | None = None
    modified: str | None = None
    size_bytes: str | None = None

    @classmethod
    def by_headers(cls, call: S3Call) -> "DeleteCondition":
        """Return what the header fields of a request say. Raises RequestInvalid."""
        headers = call.headers
        return cls(
            write_condition_of(headers), headers.get("X-Amz-If-Match-Last-Modified-Time"),
            headers.get("X-Amz-If-Match-Size"),
        )  # fmt: skip

    @classmethod
    def by_element(cls, element: Element) -> "DeleteCondition":
        """Return what an element of DeleteObjects says. Raises RequestInvalid."""
        etag = stored_condition(element.get("ETag"))
        condition = None if etag is None else WriteCondition(if_match=etag)
        if condition is not None:
            condition.check()
        return cls(condition, element.get("LastModifiedTime"), element.get("Size"))

    def only(self, version: Version) -> WriteCondition:
        """Return the condition for deleting exactly this version. Raises PreconditionFailed if it is another one."""
        modified_s = version.modified_ms // 1000
        if self.modified is not None and parse_date(self.modified, time.time()) != modified_s:
            raise PreconditionFailed("X-Amz-If-Match-Last-Modified-Time", version.etag)
        if self.size_bytes is not None and self.size_bytes != str(version.size_bytes):
            raise PreconditionFailed("X-Amz-If-Match-Size", version.etag)
        return msgspec.structs.replace(self.condition or WriteCondition(), upload_id=version.upload_id)


class DeletionOperations:
    """Deletes files. One that does not exist is deleted already, whatever the condition."""

    def __init__(self, services: Services) -> None:
        self._services = services

    async def delete(self, call: S3Call) -> web.StreamResponse:
        """Delete a file."""
        check_version_id(call)
        wanted = DeleteCondition.by_headers(call)
        await self._delete(call.name, wanted, retry_key_of(call, wanted.condition))
        subject_of(call.request).deleted.append(str(call.name))
        return ReadyResponse(204, {})

    async def _delete(self, name: FileName, wanted: DeleteCondition, request: RequestKey | None = None) -> None:
        gateway, condition = self._services.gateway, wanted.condition
        try:
            if wanted.modified is not None or wanted.size_bytes is not None:
                condition = wanted.only(await gateway.newest(name))
            await gateway.delete(Write(name, condition, request))
        except NotFound as error:
            if error.evidence["what"] == "bucket":
                raise
        except PreconditionFailed as error:
            if error.evidence["etag"] is not None:
                raise

    async def delete_many(self, call: S3Call) -> web.StreamResponse:
        """Delete up to DELETED_MAX files."""
        await self._services.buckets.find(call.bucket)
        wanted = await call.document(self._services, "Delete")
        objects, is_quiet = wanted.all("Object"), wanted.flag("Quiet")
        if not 0 < len(objects) <= DELETED_MAX:
            raise S3Error("MalformedXML", f"name 1 to {DELETED_MAX} objects")
        room = asyncio.Semaphore(DELETED_AT_ONCE)
        deleted, failed = subject_of(call.request).deleted, dict[str, str]()

        async def delete(one: Element) -> tuple[str, dict[str, str | None]]:
            key = one.get("Key") or ""
            async with room:
                try:
                    await self._services.authorize(call.sender.caller.key, Action.DELETE_FILE, call.bucket, key)
                    if one.get("VersionId") not in (None, "", "null"):
                        raise NotFound("version", str(one.get("VersionId"))[:100])
                    await self._delete(FileName.parse(call.bucket, key), DeleteCondition.by_element(one))
                except DynafsError as error:
                    refusal = refusal_of(error)
                    # A delete that lost its quorum may still take effect, so the audit log names these, too.
                    failed[key[:PATH_SIZE_MAX]] = refusal.code
                    call.request[DETAILS] = {"failed": failed}
                    return "Error", {"Key": key, "Code": refusal.code, "Message": refusal.message}
            deleted.append(f"{call.bucket}/{key}")
            return "Deleted", {"Key": key, "VersionId": one.get("VersionId") or None}

        found = await asyncio.gather(*map(delete, objects))
        shown = {kind: [one for what, one in found if what == kind] for kind in ("Deleted", "Error")}
        return xml_response("DeleteResult", {"Error": shown["Error"]} if is_quiet else shown)
