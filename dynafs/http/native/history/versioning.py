"""A bucket's versioning status, how long it keeps versions, and its Object Lock configuration."""

from contextlib import suppress

from aiohttp import web
from msgspec import UNSET

from dynafs.api.locks import ObjectLockChange
from dynafs.api.versions import BucketVersioning, VersioningChange
from dynafs.core.access import Action
from dynafs.core.files.keep_rule import keep_rule, with_keep_days
from dynafs.core.files.lifecycle import SETTING as LIFECYCLE
from dynafs.core.files.lifecycle import Lifecycle
from dynafs.core.files.versioning import VersioningMode, versioning_of
from dynafs.core.files.write_condition import WriteCondition
from dynafs.errors import Overloaded, PreconditionFailed
from dynafs.http.responses import json_response
from dynafs.http.routing.parameters import NoQuery
from dynafs.http.routing.route import Call
from dynafs.objects.catalog.bucket_settings import ATTEMPTS_MAX, setting_etag, stored_setting
from dynafs.services import Services


class VersioningRoutes:
    """Shows and changes how a bucket keeps history."""

    def __init__(self, services: Services) -> None:
        self._services = services

    async def show(self, call: Call[str, NoQuery, None]) -> web.StreamResponse:
        """Show the configuration."""
        return await self._response(call.target)

    async def change(self, call: Call[str, NoQuery, VersioningChange]) -> web.StreamResponse:
        """Enable or suspend versioning, and set how long versions stay."""
        bucket = call.target
        status = call.body.status
        days = call.body.keep_days
        if days is not UNSET:
            await call.access.require(Action.PUT_LIFECYCLE, bucket)
            await self._rules_with(bucket, days)  # fail before the switch, which cannot be taken back
        if status is not UNSET:
            await self._services.versioning.set_mode(bucket, VersioningMode(status))
        if days is not UNSET:
            await self._keep(bucket, days)
        return await self._response(bucket)

    async def set_object_lock(self, call: Call[str, NoQuery, ObjectLockChange]) -> web.StreamResponse:
        """Turn Object Lock on, and replace the default retention."""
        await self._services.versioning.set_lock(call.target, call.body.default_retention)
        return await self._response(call.target)

    async def _keep(self, bucket: str, days: int | None) -> None:
        for _ in range(ATTEMPTS_MAX):
            with suppress(PreconditionFailed):
                return await self._services.lifecycle.set(bucket, *await self._rules_with(bucket, days))
        raise Overloaded(f"too many clients change the lifecycle rules of bucket {bucket}")

    async def _rules_with(self, bucket: str, days: int | None) -> tuple[Lifecycle, WriteCondition]:
        """Return the new rules, and the condition that nobody changes the others meanwhile. Raises RequestInvalid."""
        settings = await self._services.bucket_settings.read(bucket)
        rules = with_keep_days(Lifecycle.of(settings), days)
        stored_setting(LIFECYCLE, rules.stored)
        return rules, WriteCondition(if_match=f'"{setting_etag(settings, LIFECYCLE)}"')

    async def _response(self, bucket: str) -> web.StreamResponse:
        settings = await self._services.bucket_settings.read(bucket)
        versioning = versioning_of(settings)
        lifecycle = Lifecycle.of(settings)
        own = keep_rule(lifecycle)
        others = [one.id for one in lifecycle.rules if one.expires_versions and (one is not own or one.keep_noncurrent)]
        return json_response(
            BucketVersioning(
                bucket,
                versioning.status,
                own.noncurrent_days if own else None,
                others,
                versioning.object_lock,
                versioning.default_retention,
            )
        )
