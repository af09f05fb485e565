"""Operations of Object Lock: the configuration of buckets, and the retention and legal hold of versions."""

from aiohttp import web

from dynafs.core.access import Action
from dynafs.core.files.history.changes import SetLegalHold, SetRetention
from dynafs.core.files.history.locks import Lock
from dynafs.errors import LockNotEnabled
from dynafs.http.access.conditions import (
    lock_facts,
)
from dynafs.http.s3.call import S3Call, xml_response
from dynafs.http.s3.errors import S3Error
from dynafs.http.s3.subresources import locks
from dynafs.http.s3.versions import refusing_current_marker, version_field
from dynafs.services import Services

_CONFIGURATION = "ObjectLockConfiguration"


class LockOperations:
    """Shows and changes locks. Whether a lock permits a change is decided at the file's owner, for all APIs."""

    def __init__(self, services: Services) -> None:
        self._services = services

    async def show_of_bucket(self, call: S3Call) -> web.StreamResponse:
        """Show that Object Lock is on, and the default retention."""
        versioning = await self._services.versioning.read(call.bucket)
        if not versioning.object_lock:
            raise S3Error("ObjectLockConfigurationNotFoundError", "the bucket has no such configuration (object-lock)")
        rule = None
        if (default := versioning.default_retention) is not None:
            rule = {"DefaultRetention": {"Mode": default.mode.name, "Days": default.days, "Years": default.years}}
        return xml_response(_CONFIGURATION, {"ObjectLockEnabled": "Enabled", "Rule": rule})

    async def replace_of_bucket(self, call: S3Call) -> web.StreamResponse:
        """Turn Object Lock on, and replace the default retention."""
        default = locks.default_retention_in(await call.document(self._services, _CONFIGURATION))
        call.request.details = {"default_retention": default}
        await self._services.versioning.set_lock(call.bucket, default)
        return web.Response()

    async def show_retention(self, call: S3Call) -> web.StreamResponse:
        """Show the retention of a version, even if it has expired."""
        retention = (await self._lock_of(call)).retention
        if retention is None:
            raise S3Error("NoSuchObjectLockConfiguration", "this version has no retention")
        return xml_response("Retention", {"Mode": retention.mode.name, "RetainUntilDate": locks.shown_date(retention)})

    async def replace_retention(self, call: S3Call) -> web.StreamResponse:
        """Set, extend, shorten or remove the retention of a version."""
        await self._check_enabled(call.bucket)
        retention = locks.retention_in(await call.document(self._services, "Retention"))
        access = call.access.given(lock_facts(Lock(retention)))
        await access.require(Action.PUT_RETENTION, call.bucket, call.name.path)
        bypasses = await locks.bypasses_governance(access, call.name, call.headers)
        call.request.details = {"retention": retention, "bypass_governance": bypasses}
        return await self._change(call, SetRetention(call.version_id, retention, bypasses))

    async def show_hold(self, call: S3Call) -> web.StreamResponse:
        """Show the legal hold of a version."""
        lock = await self._lock_of(call)
        if lock.legal_hold is None:
            raise S3Error("NoSuchObjectLockConfiguration", "this version never had a legal hold")
        return xml_response("LegalHold", {"Status": locks.shown_hold(lock)})

    async def replace_hold(self, call: S3Call) -> web.StreamResponse:
        """Place or lift the legal hold of a version."""
        await self._check_enabled(call.bucket)
        is_on = locks.hold_in(await call.document(self._services, "LegalHold"))
        call.request.details = {"legal_hold": is_on}
        action = Action.PUT_LEGAL_HOLD if is_on else Action.LIFT_LEGAL_HOLD
        await call.access.given(lock_facts(Lock(None, is_on))).require(action, call.bucket, call.name.path)
        return await self._change(call, SetLegalHold(call.version_id, is_on))

    async def _check_enabled(self, bucket: str) -> None:
        if not (await self._services.buckets.versioning(bucket)).object_lock:
            raise LockNotEnabled(bucket)

    async def _lock_of(self, call: S3Call) -> Lock:
        await self._check_enabled(call.bucket)
        return (await self._services.gateway.newest(call.name, call.version_id)).lock

    async def _change(self, call: S3Call, change: SetRetention | SetLegalHold) -> web.StreamResponse:
        with refusing_current_marker():
            version = await self._services.gateway.change(call.name, change)
        call.request.details["version_id"] = version.version_id
        return web.Response(headers=await version_field(self._services, call.bucket, version.s3_id))
