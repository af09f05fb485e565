"""Access keys: making, showing, changing and revoking them."""

import base64
import time
from collections.abc import Callable

import msgspec
from aiohttp import web

from dynafs.access import ANONYMOUS_ID, AccessKey, Right, check_key_id, check_secret
from dynafs.access.key import SECRET_SIZE_BYTES, check_existing_secret, new_anonymous_key
from dynafs.access.rights import BUCKET_RIGHTS, CLUSTER_RIGHTS, given_by
from dynafs.api.keys import Key, KeyExpiry, KeyGrant, Keys, KeySecret, MadeKey, NewKey
from dynafs.errors import KeyExists, NotFound, RequestInvalid
from dynafs.http.access.callers import TOKEN_ID
from dynafs.http.responses import json_response
from dynafs.http.routing.parameters import NoQuery, decoded
from dynafs.http.routing.route import Call, PlainCall
from dynafs.services import Services

#: Random bytes of an id: 16 characters, as S3 clients expect them.
ID_SIZE_BYTES = 10


def key_id(rest: str) -> str:
    """Return the key that ID or ID/ACTION, still percent-encoded, names. Raises RequestInvalid."""
    return check_key_id(decoded(rest.partition("/")[0], "id"))


class KeyRoutes:
    """Makes and changes access keys."""

    def __init__(self, services: Services) -> None:
        self._keys, self._random_bytes = services.access_keys, services.clock.random_bytes
        self._usage, self._file_acls = services.key_usage, services.file_acls
        self._roles = services.roles

    async def list_all(self, _: PlainCall) -> web.StreamResponse:
        """List all keys."""
        found = await self._with_warnings([one for one in await self._keys.all() if one.provider is None])
        return json_response(Keys(found, await self._usage.ask()))

    async def show(self, call: Call[str, NoQuery, None]) -> web.StreamResponse:
        """Show one key."""
        return json_response((await self._with_warnings([await self._keys.show(call.target)]))[0])

    async def make(self, call: Call[None, NoQuery, NewKey]) -> web.StreamResponse:
        """Make a key, or import one. Its secret is in this response alone."""
        new = call.body
        made_id = base64.b32encode(self._random_bytes(ID_SIZE_BYTES)).decode() if new.id is None else new.id
        secret = self._secret(new.secret)
        if check_key_id(made_id) in (TOKEN_ID, ANONYMOUS_ID):
            raise RequestInvalid("id", f"{made_id} is reserved")
        key = AccessKey(
            id=made_id,
            name=new.name,
            created_unix_ms=int(time.time() * 1000),
            expires_unix_ms=new.expires_unix_ms,
            rights=tuple(one for one in CLUSTER_RIGHTS if one in new.rights),
        )
        key = key.with_policy(new.policy).with_username(new.username)
        for bucket, rights in new.grants.items():
            key = key.with_grant(bucket, rights)
        if await self._find(made_id) is not None:
            raise KeyExists(made_id)
        await self._keys.store(key, secret)
        return json_response(MadeKey(self._shown(key), secret), 201)

    async def reissue(self, call: Call[str, NoQuery, KeySecret]) -> web.StreamResponse:
        """Give a secret to a key that became unreadable with the loss of the cluster secret."""
        secret = self._secret(call.body.secret, check_existing_secret)
        return json_response(MadeKey(self._shown(await self._keys.reissue(call.target, secret)), secret))

    async def allow(self, call: Call[str, NoQuery, KeyGrant]) -> web.StreamResponse:
        """Add rights to a key. The anonymous key is made by its first one."""
        return await self._grant(call, is_given=True)

    async def deny(self, call: Call[str, NoQuery, KeyGrant]) -> web.StreamResponse:
        """Take rights from a key."""
        return await self._grant(call, is_given=False)

    async def expire(self, call: Call[str, NoQuery, KeyExpiry]) -> web.StreamResponse:
        """Set when a key ends."""
        return await self._change(
            call.target, lambda key: msgspec.structs.replace(key, expires_unix_ms=call.body.expires_unix_ms)
        )

    async def revoke(self, call: Call[str, NoQuery, None]) -> web.StreamResponse:
        """End a key for good."""
        await self._keys.revoke(call.target)
        return web.Response(status=204)

    async def end_sessions(self, call: Call[str, NoQuery, None]) -> web.StreamResponse:
        """End the temporary credentials of a key or role, which itself stays valid."""
        await self._keys.end_sessions(call.target)
        return web.Response(status=204)

    async def _grant(self, call: Call[str, NoQuery, KeyGrant], *, is_given: bool) -> web.StreamResponse:
        bucket, rights = call.body.bucket, call.body.rights
        if bucket:
            if any(one not in BUCKET_RIGHTS for one in rights):
                raise RequestInvalid("rights", f"in a bucket, use some of {', '.join(BUCKET_RIGHTS)}")
            named = tuple(one for one in BUCKET_RIGHTS if one in rights)
            response = await self._change(
                call.target,
                lambda key: key.with_grant(bucket, named) if is_given else key.without_grant(bucket, named),
            )
            if is_given and call.target == ANONYMOUS_ID and Right.GET in given_by(named):
                await self._file_acls.warn_if_off(bucket.partition("/")[0])
            return response
        if any(one not in CLUSTER_RIGHTS for one in rights):
            raise RequestInvalid("rights", f"name a bucket, or use some of {', '.join(CLUSTER_RIGHTS)}")
        of_cluster = tuple(one for one in CLUSTER_RIGHTS if one in rights)
        return await self._change(
            call.target, lambda key: key.with_rights(of_cluster) if is_given else key.without_rights(of_cluster)
        )

    async def _change(self, key_id: str, change: Callable[[AccessKey], AccessKey]) -> web.StreamResponse:
        """Replace a key by what `change` returns for it. The anonymous key is made when it is needed."""

        def changed(key: AccessKey | None) -> AccessKey:
            if key is None:
                if key_id != ANONYMOUS_ID:
                    raise NotFound("key", key_id)
                key = new_anonymous_key(int(time.time() * 1000))
            return change(key)

        found = await self._keys.change(key_id, changed)
        assert found is not None
        return json_response(self._shown(found))

    async def _find(self, wanted: str) -> AccessKey | None:
        try:
            return await self._keys.show(wanted)
        except NotFound:
            return None

    def _secret(self, given: str | None, check: Callable[[str], str] = check_secret) -> str:
        if given is not None:
            return check(given)
        return base64.urlsafe_b64encode(self._random_bytes(SECRET_SIZE_BYTES)).decode()

    async def _with_warnings(self, keys: list[AccessKey]) -> list[Key]:
        found = await self._roles.warnings(keys)
        return [msgspec.structs.replace(self._shown(one), warnings=found.get(one.id) or msgspec.UNSET) for one in keys]

    def _shown(self, key: AccessKey) -> Key:
        return Key(
            key.id,
            key.name,
            key.created_unix_ms,
            key.expires_unix_ms,
            key.grants,
            key.rights,
            self._keys.is_unreadable(key),
            policy=key.policy,
            username=key.username,
            trust=key.trust or msgspec.UNSET,
        )
