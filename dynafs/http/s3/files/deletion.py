"""Deletes files and versions: one, or many with one request. A condition says what may be deleted."""

import asyncio
import time
from collections import defaultdict
from typing import NamedTuple

import msgspec
from aiohttp import web

from dynafs.access import Action
from dynafs.contents.outcomes import RequestKey
from dynafs.errors import DynafsError, NotFound, PreconditionFailed, VersionIsMarker
from dynafs.files import FileName, Version
from dynafs.files.conditions import parse_date
from dynafs.files.history.changes import Purge
from dynafs.files.write_condition import WriteCondition
from dynafs.gateway import Write
from dynafs.http.access.audit import DETAILS, PATH_SIZE_MAX, subject_of
from dynafs.http.access.conditions import (
    IF_MATCH,
    present,
)
from dynafs.http.plain.ready import ReadyResponse
from dynafs.http.s3.call import S3Call, retry_key_of, write_condition_of, xml_response
from dynafs.http.s3.documents import Content, Element
from dynafs.http.s3.errors import MARKER_HEADER, VERSION_HEADER, S3Error, refusal_of
from dynafs.http.s3.etags import stored_condition
from dynafs.http.s3.subresources.locks import bypasses_governance
from dynafs.http.s3.versions import action_on, is_versioned, named_version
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


class Deleted(NamedTuple):
    """The delete marker that a delete has added, or the version that it has removed; no id if neither."""

    version_id: str = ""
    is_marker: bool = False


class DeletionOperations:
    """Deletes files and versions. One that does not exist is deleted already, whatever the condition."""

    def __init__(self, services: Services) -> None:
        self._services = services

    async def delete(self, call: S3Call) -> web.StreamResponse:
        """Delete a file, or remove one of its versions."""
        wanted = DeleteCondition.by_headers(call)
        if call.version_id is None:
            deleted = await self._delete(call, call.name, wanted, retry_key_of(call, wanted.condition))
        else:
            deleted = await self._purge(call, call.name, call.version_id, wanted)
        fields = {VERSION_HEADER: deleted.version_id} if deleted.version_id else {}
        return ReadyResponse(204, fields | ({MARKER_HEADER: "true"} if deleted.is_marker else {}))

    async def delete_many(self, call: S3Call) -> web.StreamResponse:
        """Delete up to DELETED_MAX files and versions. Entries with the same key take effect in their order."""
        await self._services.buckets.find(call.bucket)
        wanted = await call.document(self._services, "Delete")
        objects, is_quiet = wanted.all("Object"), wanted.flag("Quiet")
        if not 0 < len(objects) <= DELETED_MAX:
            raise S3Error("MalformedXML", f"name 1 to {DELETED_MAX} objects")
        room, turns = asyncio.Semaphore(DELETED_AT_ONCE), defaultdict[str | None, asyncio.Lock](asyncio.Lock)

        async def delete(one: Element) -> tuple[str, Content]:
            async with turns[one.get("Key")], room:
                return await self._delete_entry(call, one)

        found = await asyncio.gather(*map(delete, objects))
        shown = {kind: [one for what, one in found if what == kind] for kind in ("Deleted", "Error")}
        return xml_response("DeleteResult", {"Error": shown["Error"]} if is_quiet else shown)

    async def _delete_entry(self, call: S3Call, entry: Element) -> tuple[str, Content]:
        """Return the name and the contents of the element that reports an entry of DeleteObjects."""
        services, key, given_id = self._services, entry.get("Key") or "", entry.get("VersionId") or None
        named = {"Key": key, "VersionId": given_id}
        try:
            version_id = await named_version(services, call.bucket, given_id)
            action = action_on(Action.DELETE_FILE, version_id)
            access = call.access.on_version(version_id).given({IF_MATCH: present(entry.get("ETag"))})
            await access.require(action, call.bucket, key)
            name, wanted = FileName.parse(call.bucket, key), DeleteCondition.by_element(entry)
            if version_id is None:
                deleted = await self._delete(call, name, wanted)
            else:
                deleted = await self._purge(call, name, version_id, wanted)
        except DynafsError as error:
            refusal = refusal_of(error)
            # A delete that lost its quorum may still take effect, so the audit log names these, too.
            call.request.setdefault(DETAILS, {}).setdefault("failed", {})[key[:PATH_SIZE_MAX]] = refusal.code
            return "Error", {**named, "Code": refusal.code, "Message": refusal.message}
        if deleted.is_marker:
            return "Deleted", {**named, "DeleteMarker": True, "DeleteMarkerVersionId": deleted.version_id}
        return "Deleted", named

    async def _delete(
        self, call: S3Call, name: FileName, wanted: DeleteCondition, request: RequestKey | None = None
    ) -> Deleted:
        deleted = Deleted()
        try:
            write = Write(name, await self._condition(name, None, wanted), request, marks_missing=True)
            version = (await self._services.gateway.delete(write)).receipt.version
            deleted = Deleted(version.version_id, version.is_marker)
        except NotFound as error:
            if error.evidence["what"] == "bucket":
                raise
        except PreconditionFailed as error:
            if error.evidence["etag"] is not None:
                raise
        subject_of(call.request).deleted.append(str(name))
        return deleted

    async def _purge(self, call: S3Call, name: FileName, version_id: str, wanted: DeleteCondition) -> Deleted:
        services = self._services
        bypasses = await bypasses_governance(call.access.on_version(version_id), name, call.headers)
        try:
            purge = Purge(version_id, bypasses, condition=await self._condition(name, version_id, wanted))
            version = await services.gateway.change(name, purge)
        except NotFound:
            if not await is_versioned(services, name.bucket):
                raise  # no such version can have existed, so this is no retry
            return Deleted(version_id)
        details = call.request.setdefault(DETAILS, {})
        details.setdefault("purged", {}).setdefault(name.path, []).append(version_id)
        if bypasses:
            details["bypass_governance"] = True
        if not version.is_marker:
            subject_of(call.request).deleted.append(str(name))
        return Deleted(version_id, version.is_marker)

    async def _condition(
        self, name: FileName, version_id: str | None, wanted: DeleteCondition
    ) -> WriteCondition | None:
        """Return the condition for the commit, which cannot compare sizes or dates itself."""
        if wanted.modified is None and wanted.size_bytes is None:
            return wanted.condition
        try:
            return wanted.only(await self._services.gateway.newest(name, version_id))
        except VersionIsMarker as error:
            raise S3Error("PreconditionFailed", f"{error.message}; remove it without a condition") from None
