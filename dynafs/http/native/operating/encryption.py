"""Server-side encryption: the cluster's keys, and the default of a bucket."""

from aiohttp import web

from dynafs.api.operating.encryption import (
    BucketEncryption,
    BucketEncryptionChoice,
    EncryptionChoice,
    GiveUpQuery,
    LostKeys,
    SavedKey,
)
from dynafs.http.responses import json_response
from dynafs.http.routing.parameters import NoQuery
from dynafs.http.routing.route import Call, PlainCall
from dynafs.objects.catalog.keyring import SETTING
from dynafs.services import Services


class EncryptionRoutes:
    """No key passes through these."""

    def __init__(self, services: Services) -> None:
        self._control = services.encryption
        self._keyring = services.keyring
        self._settings = services.bucket_settings

    async def show(self, _: PlainCall) -> web.StreamResponse:
        """Return whether encryption is on, and which members have the master key."""
        return json_response(await self._control.status())

    async def turn_on(self, call: Call[None, NoQuery, EncryptionChoice]) -> web.StreamResponse:
        """Turn encryption on, or choose whether all buckets use it."""
        await self._control.turn_on(call.body.fingerprint, for_all=call.body.is_for_all)
        return json_response(await self._control.status())

    async def rotate(self, call: Call[None, NoQuery, SavedKey]) -> web.StreamResponse:
        """Move to the master key that the nodes have now, and to a new store key."""
        await self._control.rotate(call.body.fingerprint)
        return json_response(await self._control.status())

    async def plan_give_up(self, call: Call[None, GiveUpQuery, None]) -> web.StreamResponse:
        """Return which master keys are lost, and count some of the files that need them."""
        return json_response(await self._control.plan_give_up(call.query.after))

    async def give_up(self, call: Call[None, NoQuery, LostKeys]) -> web.StreamResponse:
        """Give these keys up, and go on with that of the nodes."""
        await self._control.give_up(call.body.lost, call.body.fingerprint)
        return json_response(await self._control.status())

    async def show_default(self, call: Call[str, NoQuery, None]) -> web.StreamResponse:
        """Return whether a bucket encrypts new files."""
        return await self._default(call.target)

    async def set_default(self, call: Call[str, NoQuery, BucketEncryptionChoice]) -> web.StreamResponse:
        """Choose that."""
        await self._keyring.set_default(call.target, is_on=call.body.is_on)
        return await self._default(call.target)

    async def _default(self, bucket: str) -> web.StreamResponse:
        is_own = SETTING in await self._settings.read(bucket)
        is_for_all = self._keyring.stored.is_for_all
        return json_response(BucketEncryption(is_own or is_for_all, is_for_all))
