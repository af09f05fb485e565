"""Uploads in parts, and copies of files."""

import re
import time
from functools import partial
from typing import Any, NamedTuple

import msgspec
from aiohttp import web
from msgspec import UNSET

from dynafs.access import Right
from dynafs.api.files import StoredFile
from dynafs.api.uploads import Copy, NewUpload, Upload, UploadPart
from dynafs.causality import Stamp
from dynafs.contents.assembly import Target
from dynafs.contents.chunker import UploadPlan
from dynafs.contents.moves import Attributes, copy_file
from dynafs.errors import NotFound, RequestInvalid
from dynafs.files import BucketPolicy, FileName, Version
from dynafs.files.content_type import guess_content_type
from dynafs.http.access.audit import subject_of
from dynafs.http.access.bucket_rights import check_right
from dynafs.http.access.callers import share_of
from dynafs.http.bodies import body_of
from dynafs.http.connections.pace import Pace
from dynafs.http.fields import write_condition_of
from dynafs.http.own_writes import sent_token, session_field, wanted_write
from dynafs.http.request_keys import request_key
from dynafs.http.responses import json_response, stored_file
from dynafs.http.routing.parameters import NoQuery, decoded
from dynafs.http.routing.route import Call
from dynafs.http.upload_headers import check_content_type, check_user_metadata, expected_digests
from dynafs.multipart.upload_sessions import LIFETIME_S, PARTS_MAX, UploadSession
from dynafs.services import Services

ID_PATTERN = re.compile(r"[0-9a-f]{24}")


class PartName(NamedTuple):
    """A part of an upload. number: from 1 to PARTS_MAX."""

    upload_id: str
    number: int


def upload_id(rest: str) -> str:
    """Return the upload that ID or ID/complete names. Raises NotFound for what cannot be an id."""
    found = decoded(rest.partition("/")[0], "id")
    if not ID_PATTERN.fullmatch(found):
        raise NotFound("upload", found[:100])
    return found


def part_name(rest: str) -> PartName:
    """Return the part that ID/parts/NUMBER names. Raises NotFound, RequestInvalid."""
    number = rest.rpartition("/")[2]
    if not (number.isascii() and number.isdigit() and len(number) <= 5 and 1 <= int(number) <= PARTS_MAX):
        raise RequestInvalid("number", f"number parts from 1 to {PARTS_MAX}")
    return PartName(upload_id(rest), int(number))


class UploadRoutes:
    """Takes files in parts, and copies them."""

    def __init__(self, services: Services) -> None:
        self._services, self._uploads = services, services.uploads

    async def begin(self, call: Call[None, NoQuery, NewUpload]) -> web.StreamResponse:
        """Begin an upload."""
        new = call.body
        name = FileName.parse(new.bucket, new.path)
        subject_of(call.request).set_file(name)
        content_type = guess_content_type(name.path) if new.content_type is UNSET else new.content_type
        await check_right(self._services, call.caller, Right.WRITE, name.bucket)
        policy = await self._services.buckets.find_or_make(name.bucket)
        session = UploadSession(
            bucket=name.bucket, path=name.path, content_type=check_content_type(content_type),
            metadata=check_user_metadata(new.metadata), chunk_size_bytes=policy.chunk_size_bytes,
            began_unix_ms=int(time.time() * 1000),
        )  # fmt: skip
        return json_response(_shown(await self._uploads.begin(session), session, []), 201)

    async def show(self, call: Call[str, NoQuery, None]) -> web.StreamResponse:
        """Show an upload and its parts, so that a client can go on where it was cut off."""
        session = await self._find(call, call.target)
        parts = [] if session.result else await self._uploads.parts(call.target)
        return json_response(_shown(call.target, session, parts))

    async def put_part(self, call: Call[PartName, NoQuery, None]) -> web.StreamResponse:
        """Store a part, or replace it."""
        services, request, (wanted, number) = self._services, call.request, call.target
        session = await self._find(call, wanted)
        if session.result:
            raise RequestInvalid("id", "the upload is complete")
        settings = services.settings.http
        pace = Pace(share_of(request), settings)
        plan = UploadPlan(
            session.name, services.own_quorum, session.chunk_size_bytes, request.content_length,
            expected=expected_digests(request.headers), client=pace, has_md5_etag=session.has_md5_etags,
        )  # fmt: skip
        version = await self._uploads.put_part(wanted, number, plan, body_of(request, pace))
        return json_response(_part(number, version), 201)

    async def complete(self, call: Call[str, NoQuery, None]) -> web.StreamResponse:
        """Make the file out of its parts. Asked again, return the same result."""
        token = sent_token(call.request.headers)
        session = await self._find(call, call.target)
        # An upload does not bring back a bucket that was deleted after it began.
        async with self._services.bucket_writes.of(session.bucket, is_new=False) as policy:
            target = self._target(session.name, policy, call.request)
            done = await self._uploads.complete(call.target, session, target)
        fields = session_field(token, target.name, Stamp.parse(done.result), is_available=policy.is_available)
        return json_response(_result(done), 201, fields)

    async def abort(self, call: Call[str, NoQuery, None]) -> web.StreamResponse:
        """Delete an upload and its parts."""
        await self._find(call, call.target)
        await self._uploads.abort(call.target)
        return web.Response(status=204)

    async def copy(self, call: Call[None, NoQuery, Copy]) -> web.StreamResponse:
        """Copy or move a file. A source that changes while it is moved stays. Conditions are about the target."""
        services, caller, wanted = self._services, call.caller, call.body
        token = sent_token(call.request.headers)
        source = FileName.parse(wanted.from_bucket, wanted.from_path)
        target = FileName.parse(wanted.to_bucket, wanted.to_path)
        subject = subject_of(call.request)
        subject.set_file(target)
        subject.source = str(source)
        await check_right(services, caller, Right.GET, source.bucket)
        await check_right(services, caller, Right.WRITE, target.bucket)
        if wanted.is_move:
            await check_right(services, caller, Right.WRITE, source.bucket)
            if source == target:
                raise RequestInvalid("to_path", "a file cannot be moved onto itself")
        policy = await services.buckets.find(source.bucket)
        origin = Target(
            source, services.buckets.quorum(policy, is_write=wanted.is_move), policy.keeps_both,
            request=request_key(call.request, wanted, "/source"),
        )  # fmt: skip
        write = wanted_write(call.request.headers, source, origin.policy, services.clock.wall_ms())
        read = None if write is None else partial(services.own_writes.read, source, origin.policy, write)
        async with services.bucket_writes.of(target.bucket) as policy:
            place = self._target(target, policy, call.request, wanted)
            receipt = await copy_file(
                services.assembly, origin, place, read, _attributes(wanted), is_move=wanted.is_move
            )
        if wanted.is_move:
            subject.deleted.append(str(source))
        fields = session_field(token, target, receipt.version.stamp, is_available=policy.is_available)
        return json_response(stored_file(target, receipt), 201, fields)

    async def _find(self, call: Call[Any, NoQuery, None], wanted: str) -> UploadSession:
        """Return an upload if the caller may write its file."""
        session = await self._uploads.find(wanted)
        subject_of(call.request).set_file(session.name)
        await check_right(self._services, call.caller, Right.WRITE, session.bucket)
        return session

    def _target(
        self, name: FileName, policy: BucketPolicy, request: web.BaseRequest, wanted: msgspec.Struct | None = None
    ) -> Target:
        """Return the file that a request writes. policy: of its bucket. wanted: see `request_key`."""
        condition, quorum = write_condition_of(request.headers), self._services.buckets.quorum(policy, is_write=True)
        return Target(name, quorum, policy.keeps_both, condition, request_key(request, wanted))


def _attributes(wanted: Copy) -> Attributes:
    """Return the new attributes of a copy. Raises RequestInvalid."""
    return Attributes(
        None if wanted.content_type is UNSET else check_content_type(wanted.content_type),
        None if wanted.metadata is UNSET else check_user_metadata(wanted.metadata),
    )


def _shown(wanted: str, session: UploadSession, parts: list[tuple[int, Version]]) -> Upload:
    return Upload(
        wanted, session.bucket, session.path, session.content_type, session.chunk_size_bytes,
        session.began_unix_ms + LIFETIME_S * 1000, [_part(number, version) for number, version in parts],
        _result(session) if session.result else None,
    )  # fmt: skip


def _part(number: int, version: Version) -> UploadPart:
    return UploadPart(number, version.size_bytes, version.etag)


def _result(done: UploadSession) -> StoredFile:
    return StoredFile(done.bucket, done.path, done.result, done.size_bytes, done.etag, done.stored_on)
