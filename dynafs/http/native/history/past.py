"""Points in time: reading and listing files as they were, and restoring them."""

import asyncio
from datetime import UTC
from functools import partial
from typing import NamedTuple, Self, cast

import msgspec
from aiohttp import web
from msgspec import UNSET
from msgspec.structs import replace

from dynafs.api.errors import ErrorDetail
from dynafs.api.files import FilePage
from dynafs.api.scalars import UnixMs
from dynafs.api.times import past_ms
from dynafs.api.versions import RestoreAction, RestoreChange, RestoreProgress, RestoreRequest, check_bucket_existed
from dynafs.cluster.coordinator.author import AUTHOR
from dynafs.core.access import Action
from dynafs.core.files import FileName, Version
from dynafs.errors import RequestInvalid
from dynafs.http.access.conditions import (
    VERSION_ID,
)
from dynafs.http.access.permissions import Access
from dynafs.http.native.cursors import cursor_of, resumed
from dynafs.http.native.history.deleted_buckets import revive
from dynafs.http.native.history.trash_access import (
    as_listed_version,
    authorize_restore,
    confirm_version,
    ending,
    required_trash,
    visible_trash,
)
from dynafs.http.native.queries import FilesQuery, VersionQuery
from dynafs.http.responses import json_response, listed_file
from dynafs.http.routing.parameters import NoQuery
from dynafs.http.routing.route import Call
from dynafs.http.shared.acls import acl_of_restored
from dynafs.http.shared.deletes import note_failed
from dynafs.objects.gateway import QuorumOverride
from dynafs.objects.gateway.history import Restore, Restored
from dynafs.objects.past.ledgers import Trash
from dynafs.objects.past.undoing import Selection
from dynafs.services import Services


class _Position(NamedTuple):
    """The times travel with the cursor, so that `2h` means the same on every page."""

    at_ms: UnixMs
    started_ms: UnixMs
    after: str

    @classmethod
    def of(cls, now_ms: int, at: str | None, cursor: str) -> Self:
        return resumed(cursor, cls(0 if at is None else past_ms(at, now_ms, UTC), now_ms, ""))

    def cursor(self, after: str | None) -> str | None:
        return None if after is None else cursor_of(self._replace(after=after))


def time_of(services: Services, at: str) -> int:
    """Return the Unix milliseconds of a request's `at`. Raises RequestInvalid."""
    return past_ms(at, services.clock.wall_ms(), UTC)


async def earlier_version(access: Access, name: FileName, query: VersionQuery) -> Version | None:
    """Return the version that a read asks for by its id or a time, None if it asks for the current one.

    Only a version from the trash has an `end`. Raises RequestInvalid, NotFound, Forbidden.
    """
    services = access.services
    trash = None
    if query.at is not None:
        if query.version_id is not None:
            raise RequestInvalid("at", "use either at or version_id")
        at_ms = time_of(services, query.at)
        trash = await visible_trash(access, name.bucket, Action.GET_FILE, name.path, at_ms=at_ms)
        version = await services.history.version_at(name, at_ms, trash)
    elif query.version_id is None:
        if query.trash:
            raise RequestInvalid("trash", "it applies to one version; add version_id")
        return None
    elif query.trash:
        trash = await required_trash(access.deferring(VERSION_ID), name.bucket, Action.GET_FILE, name.path)
        version = await services.history.version_of(name, query.version_id, trash)
    else:
        record = await services.gateway.stat(
            name, QuorumOverride(query.r, None, query.consistency), None, query.version_id
        )
        version = replace(record.files[0], end=None)
    await confirm_version(access, trash, name, version)
    return version


async def past_page(access: Access, bucket: str, query: FilesQuery, limit: int) -> FilePage:
    """Return a page of a bucket's files as they were, or of its deleted files."""
    services = access.services
    await access.require(Action.LIST_VERSIONS, bucket, query.prefix)
    position = _Position.of(services.clock.wall_ms(), query.at, query.cursor)
    trash = await visible_trash(access, bucket, Action.LIST_FILES, query.prefix, at_ms=position.at_ms)
    page = await services.history.list_at(
        bucket, query.prefix, query.delimiter, position.after, limit, position.at_ms, trash, Selection(query.deleted)
    )
    files = []
    for one in page.versions:
        listed = listed_file(one.path, await as_listed_version(access, trash, bucket, one.path, one.version), 0)
        end = page.changes.get(one.path)
        ended = UNSET if end is None else ending(end.time, end.by if trash else None, is_delete=end.is_delete)
        files.append(replace(listed, version_id=one.version_id, ended=ended))
    cursor = position.cursor(page.after)
    return FilePage(bucket, files, page.prefixes, cursor, position.at_ms, page.unavailable, page.warnings)


class RestoreRoutes:
    """Restores files to an earlier time. The node keeps no state, so any node can serve the next page."""

    def __init__(self, services: Services) -> None:
        self._services = services

    async def restore(self, call: Call[str, NoQuery, RestoreRequest]) -> web.StreamResponse:
        """Restore one page of files."""
        services = self._services
        bucket = call.target
        body = call.body
        body.check()
        position = _Position.of(await services.history.now_ms(), body.at, body.cursor)
        if body.started_unix_ms:
            position = position._replace(started_ms=min(body.started_unix_ms, position.started_ms))
        revived, source = await revive(call.access, bucket, body, position.at_ms)
        bucket = revived.to if revived else bucket
        if not body.dry_run:
            # One refusal instead of one for each file.
            await call.access.require(Action.PUT_FILE, bucket)
            await call.access.deferring(VERSION_ID).require(Action.GET_VERSION, bucket)
            # A version created in the millisecond of `started_ms` would survive the undo.
            await asyncio.sleep(0.002)
        created_ms = source.created_ms if source else await services.history.created_ms(bucket)
        wanted = await _wanted(call.access, bucket, body, position.at_ms, source)
        wanted = wanted._replace(started_ms=position.started_ms if body.started_unix_ms else None)
        if body.is_of_all_changes:
            check_bucket_existed(bucket, position.at_ms, created_ms)
        authorize = partial(authorize_restore, call.access, wanted.trash)
        page = await services.history.restore(wanted, position.after, body.limit, authorize)
        changes = [_change(one) for one in page.files if one.outcome != "unchanged"]
        absent = sum(one.outcome == "unchanged" and one.is_absent for one in page.files)
        if not body.dry_run:
            _note_deletes(call, bucket, page.files)
        return json_response(
            RestoreProgress(
                bucket,
                position.at_ms,
                position.started_ms,
                body.dry_run,
                changes,
                len(page.files) - len(changes),
                page.warnings,
                position.cursor(page.after),
                absent,
                created_ms,
                sum(one.is_selected for one in page.files),
                wanted.trash is not None and wanted.trash.keeps(body.path, position.at_ms, position.started_ms),
                revived or UNSET,
                AUTHOR.get().key if wanted.trash and wanted.trash.keep_s else "",
            )
        )


async def _wanted(access: Access, bucket: str, body: RestoreRequest, at_ms: int, source: Trash | None) -> Restore:
    """Authorize the listing that a restore amounts to, and return the restore. For `source`, see `revive`."""
    selection = Selection(body.deleted_only, body.by_key or "")
    choose_acl = partial(acl_of_restored, access)
    version_id = await access.services.aliases.resolve_in(bucket, body.path, body.version_id or "")
    wanted = Restore(bucket, body.path, at_ms, body.dry_run, access.actor, choose_acl, selection, version_id=version_id)
    await access.require(Action.LIST_VERSIONS, bucket, wanted.prefix)
    # Who has written what is for admins to know, also where versions alone would tell.
    find_trash = required_trash if body.by_key else visible_trash
    return wanted._replace(trash=source or await find_trash(access, bucket, Action.LIST_FILES, wanted.prefix))


def _note_deletes(call: Call[str, NoQuery, RestoreRequest], bucket: str, files: list[Restored]) -> None:
    """Tell the audit log which files a restore has deleted, or has tried to."""
    call.request.details = msgspec.to_builtins(call.body)
    for one in files:
        if one.outcome == "deleted":
            call.request.subject.deleted.append(f"{bucket}/{one.path}")
        elif one.error is not None and not one.version_id:
            note_failed(call.request, one.path, one.error.code)


def _change(file: Restored) -> RestoreChange:
    error = None if file.error is None else ErrorDetail(file.error.code, file.error.message, file.error.retryable)
    return RestoreChange(file.path, cast("RestoreAction", file.outcome), file.version_id, file.size_bytes, error)
