"""Blocks of public access: clients that have the right to change a bucket cannot make it public by mistake.

Of the four switches, two are about ACLs and two about policies: one of each pair refuses new ones, the other makes old
ones ineffective. Here, each does both. They do not bind operators (`dynafs key allow anonymous`).
"""

from collections.abc import Mapping, Sequence
from typing import get_args

import msgspec
from aiohttp import web

from dynafs.access import BucketRight
from dynafs.files.acl_controls import SWITCHES, AclSwitch, PolicySwitch
from dynafs.http.access.audit import DETAILS
from dynafs.http.plain.ready import ReadyResponse
from dynafs.http.s3.call import S3Call, xml_response
from dynafs.http.s3.errors import S3Error
from dynafs.http.s3.subresources.ownership import check_has_acl
from dynafs.services import Services

#: The bucket's setting with the policy that has made it public.
POLICY = "policy"
ACL_SWITCHES, POLICY_SWITCHES = frozenset(get_args(AclSwitch)), frozenset(get_args(PolicySwitch))
_decoder = msgspec.json.Decoder(frozenset[str])


class BlockOperations:
    """Shows, replaces and removes the blocks of buckets."""

    def __init__(self, services: Services) -> None:
        self._services = services

    async def show(self, call: S3Call) -> web.StreamResponse:
        """Show the switches."""
        stored = (await self._services.bucket_settings.read(call.bucket)).get(SWITCHES)
        if stored is None:
            raise S3Error("NoSuchPublicAccessBlockConfiguration", "The public access block configuration was not found")
        on = _decoder.decode(stored)
        shown = {name: name in on for name in sorted(ACL_SWITCHES | POLICY_SWITCHES)}
        return xml_response("PublicAccessBlockConfiguration", shown)

    async def replace(self, call: S3Call) -> web.StreamResponse:
        """Replace the switches, and make the bucket private if they say so."""
        settings, bucket = self._services.bucket_settings, call.bucket
        document = await call.document(self._services, "PublicAccessBlockConfiguration")
        names = ACL_SWITCHES | POLICY_SWITCHES
        if unknown := {one.name for one in document.children} - names:
            # Ignored, a wrong name would leave the bucket open that a client wants to protect.
            raise S3Error("MalformedXML", f"there is no switch {min(unknown)[:50]}; use {', '.join(sorted(names))}")
        on = {name for name in names if document.flag(name)}
        await settings.change(bucket, SWITCHES, msgspec.json.encode(sorted(on)).decode())
        if _is_blocked(found := await settings.read(bucket), has_policy=POLICY in found):
            await self._services.public_access.replace(bucket, ())
        return web.Response()

    async def remove(self, call: S3Call) -> web.StreamResponse:
        """Turn all switches off."""
        await self._services.bucket_settings.change(call.bucket, SWITCHES, "")
        return ReadyResponse(204, {})


async def set_public_rights(services: Services, call: S3Call, rights: Sequence[BucketRight], policy: str = "") -> None:
    """Grant everyone these rights in the bucket of a request, and no others; without any, the bucket is private.

    policy: the text that says so, empty for an ACL. Raises S3Error while that is blocked, and what
    `PublicAccess.replace` raises.
    """
    bucket, settings = call.bucket, services.bucket_settings
    call.request[DETAILS] = {"public": rights}
    before = await settings.read(bucket)
    if rights and _is_blocked(before, has_policy=bool(policy)):
        if policy or _refuses_acls(before):
            raise _refusal()
        return  # IgnorePublicAcls alone: clients may set the ACL, which has no effect
    if rights and not policy:
        check_has_acl(before)
    await settings.change(bucket, POLICY, msgspec.json.encode(policy).decode() if policy else "")
    await services.public_access.replace(bucket, rights)
    # Another client may have blocked it since, and found nothing public.
    if rights and _is_blocked(await settings.read(bucket), has_policy=bool(policy)):
        await services.public_access.withdraw(bucket)
        raise _refusal()


async def check_may_be_public(services: Services, bucket: str) -> None:
    """Raise S3Error while the bucket refuses public ACLs, or has no ACL."""
    settings = await services.bucket_settings.read(bucket)
    if _refuses_acls(settings):
        raise _refusal()
    check_has_acl(settings)


def _refuses_acls(settings: Mapping[str, str]) -> bool:
    return "BlockPublicAcls" in _decoder.decode(settings.get(SWITCHES, "[]"))


def _is_blocked(settings: Mapping[str, str], *, has_policy: bool) -> bool:
    """Return whether a bucket with these settings cannot be public by a policy, or else by an ACL."""
    on = _decoder.decode(settings.get(SWITCHES, "[]"))
    return not on.isdisjoint(POLICY_SWITCHES if has_policy else ACL_SWITCHES)


def _refusal() -> S3Error:
    return S3Error("AccessDenied", "the public access block of the bucket (PutPublicAccessBlock) does not allow this")
