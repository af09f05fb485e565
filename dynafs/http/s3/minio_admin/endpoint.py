"""Authenticates and authorizes an admin call, opens its body, and seals its response."""

import msgspec
from aiohttp import web

from dynafs.core.access import Action, Right
from dynafs.core.access.minio.sealing import NONCE_SIZE_BYTES, SALT_SIZE_BYTES, looks_sealed, seal, unseal
from dynafs.core.access.teams.authority import Chore, check_authority
from dynafs.errors import RequestInvalid, Unauthorized
from dynafs.http.pipeline.exchange import Exchange
from dynafs.http.pipeline.request import ClientRequest
from dynafs.http.recording.record import Subject
from dynafs.http.s3.authentication import Authenticator
from dynafs.http.s3.call import S3Call
from dynafs.http.s3.minio_admin.call import AdminCall
from dynafs.http.s3.minio_admin.derivations import Derivations
from dynafs.http.s3.minio_admin.errors import MINIO_ADMIN
from dynafs.http.s3.minio_admin.routes import ROUTES, AdminRoute, route_name
from dynafs.http.s3.parsing import S3Request, Scheme
from dynafs.http.s3.permissions import access_of
from dynafs.services import Services

OPERATORS_BODY_SIZE_BYTES_MAX = 1 << 20
USERS_BODY_SIZE_BYTES_MAX = 32 << 10
#: The fields of a query that name what a call changes.
_AUDITED = ("accessKey", "action", "bucket", "group", "isGroup", "name", "policyName", "status", "userOrGroup")


class AdminEndpoint:
    """Answers the admin calls of one node."""

    def __init__(self, services: Services, exchange: Exchange, authenticator: Authenticator) -> None:
        self._services = services
        self._exchange = exchange
        self._authenticator = authenticator
        self._derivations = Derivations()

    async def answer(self, request: ClientRequest, parsed: S3Request) -> web.StreamResponse:
        """Return the response. Raises DynafsError."""
        request.dialect = MINIO_ADMIN
        request.subject = Subject("minio-admin")
        request.kind = request.subject.operation
        name = route_name(parsed.method, parsed.path)
        request.kind = request.subject.operation = f"minio-admin:{name.partition(' ')[2]}"
        # An application that presigns the paths that its users choose must not hand out admin calls.
        if parsed.scheme is not Scheme.V4_HEADER:
            raise Unauthorized("sign admin calls by version 4, in the Authorization header")
        sender = await self._authenticator.find(parsed, request.progress.began_unix_s)
        await self._exchange.admit(request, sender.caller)
        access = access_of(self._services, sender.caller, request.client, parsed, request.kind)
        request.permit = access.permit
        call = AdminCall(self._services, request, access, parsed.pairs)
        call.audit(**{field: call.value(field) for field in _AUDITED if parsed.method != "GET"})
        route = ROUTES[name]
        await _authorize(call, route.need)
        with self._derivations.place(call.key):
            return await self._run(route, call, S3Call(parsed, sender, access, request))

    async def _run(self, route: AdminRoute, call: AdminCall, as_s3: S3Call) -> web.StreamResponse:
        caller = as_s3.sender.caller
        clock = self._services.clock
        if call.request.method != "GET" and call.request.body_exists:
            call.data = await self._body(as_s3)
        # A response has the key of its request, so that no call needs two, nor waits for one after its change.
        salt = call.data[:SALT_SIZE_BYTES] if route.takes_sealed else clock.random_bytes(SALT_SIZE_BYTES)
        key = b""
        if route.takes_sealed:
            key = await self._derivations.key_of(caller, salt) if looks_sealed(call.data) else b""
            call.data = _opened(call.data, key)
            await call.access.permit.recheck()  # the call may have waited for long
        if route.need is Action.MANAGE_KEYS:
            await self._services.effective_keys.confirm_operator(call.key)
        result = await route.answer(call)
        body = b"" if result is None else result if isinstance(result, bytes) else msgspec.json.encode(result)
        if route.gives_sealed:
            key = key or await self._derivations.key_of(caller, salt)
            body = seal(body, key, salt, clock.random_bytes(NONCE_SIZE_BYTES))
        content_type = "application/octet-stream" if route.gives_sealed else "application/json"
        headers = {"Content-Type": content_type, "Cache-Control": "no-store", **route.headers}
        return web.Response(status=route.status, headers=headers, body=body)

    async def _body(self, call: S3Call) -> bytes:
        is_operator = call.access.key.allows(Right.OPERATE)
        size_bytes_max = OPERATORS_BODY_SIZE_BYTES_MAX if is_operator else USERS_BODY_SIZE_BYTES_MAX
        body, _ = call.body(self._services)
        if (body.size_bytes or 0) <= size_bytes_max:
            data = await body.whole(self._services.upload_buffers)
            if len(data) <= size_bytes_max:
                return data
        raise RequestInvalid("body", f"it may have at most {size_bytes_max} bytes")


async def _authorize(call: AdminCall, need: Action | Chore | None) -> None:
    if isinstance(need, Chore):
        # Whose service account is meant is not known yet. `Accounts` checks that.
        check_authority(call.key, need, call.value("accessKey") if need is Chore.SET_SECRET else call.key.id)
    elif need is not None:
        await call.access.require(need)


def _opened(sealed: bytes, key: bytes) -> bytes:
    data = unseal(sealed, lambda _: key)
    if data is None:
        raise RequestInvalid("body", "seal it with the caller's secret and Argon2id; builds for FIPS are not supported")
    return data
