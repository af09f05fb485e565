"""Sessions of the console, and signed URLs."""

import asyncio
import time
from itertools import compress
from typing import Any

import msgspec
from aiohttp import web

from dynafs.api.keys import Login, Session, SignedUrl, UrlToSign
from dynafs.core.access import Action, BucketRight, Credential, Right, sign_url
from dynafs.core.access.abilities import abilities
from dynafs.core.access.rights import names_of
from dynafs.core.access.session import SessionKey
from dynafs.core.access.signed_url import SIGNED_AT
from dynafs.core.files import FileName
from dynafs.core.files.history.ids import check_version_id
from dynafs.core.files.name import check_bucket
from dynafs.errors import DynafsError, RequestInvalid, Unauthorized
from dynafs.http.access.callers import Caller, Callers
from dynafs.http.access.permissions import Access
from dynafs.http.access.session import end_of_session
from dynafs.http.errors import error_response
from dynafs.http.headers.forwarded import console_root, is_secure
from dynafs.http.native.endpoints import endpoints_for
from dynafs.http.native.missing_buckets import has_bucket
from dynafs.http.native.queries import SessionQuery
from dynafs.http.responses import json_response
from dynafs.http.routing.parameters import NoQuery
from dynafs.http.routing.route import Call, PlainCall
from dynafs.services import Services

#: {right: the actions that stand for it}
_TYPICAL = {
    Right.GET: (Action.GET_FILE,),
    Right.LIST: (Action.LIST_FILES,),
    Right.READ: (Action.GET_FILE_METADATA, Action.READ_BUCKET),
    Right.WRITE: (Action.PUT_FILE, Action.DELETE_FILE),
    Right.PURGE: (Action.DELETE_VERSION,),
    Right.ADMIN: (Action.DELETE_BUCKET, Action.PUT_LIFECYCLE),
    Right.CREATE: (Action.CREATE_BUCKET,),
}


class SessionRoutes:
    """Logs the console in and out, and signs URLs for a caller."""

    def __init__(self, services: Services) -> None:
        self._callers = Callers.of(services)
        self._settings = services.settings
        self._ledgers = services.ledgers

    async def show(self, call: Call[None, SessionQuery, None]) -> web.StreamResponse:
        """Show as which key this request is served."""
        bucket = call.query.bucket
        rights = await _rights_in(call.access, check_bucket(bucket)) if bucket else ()
        session = msgspec.structs.replace(self._shown(call.caller, call), bucket_rights=rights)
        if bucket and (rights or call.access.key.folders_in(bucket)):
            session = msgspec.structs.replace(session, has_bucket=await has_bucket(call.access.services, bucket))
        return json_response(session)

    async def log_in(self, call: Call[None, NoQuery, Login]) -> web.StreamResponse:
        """Begin a session with a key."""
        # An id that names no key may be a secret in the wrong field.
        request = call.request.general
        login = call.body
        request.details = None
        try:
            caller = await self._callers.log_in(Credential(login.id, login.secret))
        except Unauthorized as error:
            request.details = {"id": error.claimed_key}
            raise
        request.caller = caller
        request.details = login
        fields = self._callers.session_fields(caller, console_root(request.headers), is_secure=is_secure(request))
        return json_response(self._shown(caller, call), 201, fields)

    async def log_out(self, call: PlainCall) -> web.StreamResponse:
        """End the session of this browser, and of whoever has copied its cookie."""
        request = call.request.general
        response = web.Response(status=204)
        try:
            await self._callers.log_out(request.headers)
        except DynafsError as error:  # the next user of this browser must not find it logged in
            response = error_response(error)
        response.headers["Set-Cookie"] = end_of_session(console_root(request.headers), is_secure=is_secure(request))
        return response

    async def sign(self, call: Call[None, NoQuery, UrlToSign]) -> web.StreamResponse:
        """Sign a URL with the caller's key, for a file that it may get or put."""
        caller = call.caller
        wanted = call.body
        name = FileName.parse(wanted.bucket, wanted.path)
        action = Action.GET_FILE if wanted.method == "GET" else Action.PUT_FILE
        query = {}
        if wanted.version_id is not msgspec.UNSET:
            if wanted.method != "GET":
                raise RequestInvalid("version_id", "a version cannot be overwritten; use the method GET")
            action = Action.GET_VERSION
            version_id = await call.access.services.aliases.resolve(name, wanted.version_id)
            query = {"version_id": check_version_id(version_id)}
        # Conditions apply to the request that uses the link, which may come from elsewhere.
        access = call.access.deferring("aws:", "s3:").on_version(query.get("version_id"))
        await access.require(action, name.bucket, name.path)
        if not caller.secret:
            raise Unauthorized("signing a URL takes a key: the URL holds as long as its key")
        now_s = int(time.time())
        expires_s = now_s + wanted.lasts_s
        if isinstance(caller.key, SessionKey):
            expires_s = min(expires_s, caller.key.expires_unix_ms // 1000)
        query[SIGNED_AT] = str(now_s)
        url = sign_url(caller.reference, caller.secret, wanted.method, f"/v1/files/{name}", expires_s, query)
        return json_response(SignedUrl(url, expires_s * 1000), 201)

    def _shown(self, caller: Caller, call: Call[None, Any, Any]) -> Session:
        request = call.request.general
        key = caller.key
        needs_key = self._callers.needs_key
        endpoints = None if needs_key and key.is_anonymous else endpoints_for(self._settings, request)
        return Session(
            key.own_id,
            key.name,
            needs_key,
            key.expires_unix_ms,
            key.grants,
            key.rights,
            endpoints=endpoints,
            parent="" if key.own_id == key.id else key.id,
            self_service=key.self_service,
            has_trash=endpoints is not None and self._ledgers.is_enabled,
            actions=abilities(key, call.access.context, call.access.services.clock.wall_ms()),
        )


async def _rights_in(access: Access, bucket: str) -> tuple[BucketRight, ...]:
    """Return what grants and policies allow at the top of a bucket, which may be missing."""

    async def holds(actions: tuple[Action, ...]) -> bool:
        return all([await access.allows(one, bucket, None if one.target == "bucket" else "") for one in actions])

    return names_of(frozenset(compress(_TYPICAL, await asyncio.gather(*map(holds, _TYPICAL.values())))))
