"""Making, listing and revoking links to folders."""

import msgspec
from aiohttp import web

from dynafs.api.links import Link, Links, LinkSuspension, NewLink
from dynafs.api.scalars import BucketName
from dynafs.cluster.jobs.tasks import gather_bounded
from dynafs.core.access import Action, Right
from dynafs.core.access.links import ACTIONS, ADMIN_ACTION, is_maker
from dynafs.core.access.records import LinkRecord
from dynafs.core.access.signed_url import LIFETIME_S_MAX
from dynafs.core.files import FileName
from dynafs.core.files.name import check_bucket
from dynafs.errors import Forbidden, NotFound
from dynafs.http.access.conditions import listing_facts
from dynafs.http.access.permissions import Access
from dynafs.http.access.visitors import PREFIX, standing
from dynafs.http.responses import json_response
from dynafs.http.routing.parameters import NoQuery
from dynafs.http.routing.route import Call
from dynafs.objects.catalog.key_records import RECORDS_AT_ONCE
from dynafs.services import Services


class LinksQuery(msgspec.Struct, frozen=True):
    """Whose links to list."""

    bucket: BucketName | None = None


class LinkRoutes:
    """A link is shown to, and revoked by, its maker, the admins of its bucket, and operators."""

    def __init__(self, services: Services) -> None:
        self._services = services

    async def create(self, call: Call[None, NoQuery, NewLink]) -> web.StreamResponse:
        """Make a link for a caller who has the permissions that it gives."""
        services = self._services
        wanted = call.body
        bucket = check_bucket(wanted.bucket)
        folder = wanted.folder and FileName.parse(bucket, wanted.folder.removesuffix("/") + "/").path
        subject = call.request.subject
        subject.bucket = bucket
        subject.file = folder
        # Conditions apply to the requests of visitors, which come from elsewhere.
        access = call.access.deferring("aws:", "s3:")
        for action in ACTIONS["upload" if wanted.upload_bytes else "download"]:
            await access.require(action, bucket, folder)
        if wanted.lasts_s > LIFETIME_S_MAX and not await call.access.allows(ADMIN_ACTION, bucket):
            raise Forbidden(Right.ADMIN, bucket, f"a link for more than 7 days needs the permission admin in {bucket}")
        if folder and not wanted.upload_bytes and await self._is_seen_missing(call.access, bucket, folder):
            raise NotFound("folder", f"{bucket}/{folder}")
        link, secret = await services.links.create(access.key, bucket, folder, wanted.lasts_s, wanted.upload_bytes)
        subject.link = link.name
        return json_response(_shown(link, url=f"{PREFIX}{link.name}#{secret}"), 201)

    async def _is_seen_missing(self, access: Access, bucket: str, folder: str) -> bool:
        """Return whether a folder is missing, but only to a caller who meets the conditions for listing it."""
        may_list = await access.given(listing_facts("/", None)).allows(Action.LIST_FILES, bucket, folder)
        return may_list and not (await self._services.gateway.list(bucket, folder, "", b"", 1)).files

    async def show_all(self, call: Call[None, LinksQuery, None]) -> web.StreamResponse:
        """List the links that the caller may revoke."""
        bucket = call.query.bucket
        links = await self._services.links.listed("" if bucket is None else check_bucket(bucket))

        async def shown(link: LinkRecord) -> Link | None:
            if not await self._may_manage(call.access, link):
                return None
            return _shown(link, (await standing(self._services, link))[1])

        return json_response(Links([one for one in await gather_bounded(map(shown, links), RECORDS_AT_ONCE) if one]))

    async def revoke(self, call: Call[str, NoQuery, None]) -> web.StreamResponse:
        """End a link on all nodes. To whoever may not, it does not exist."""
        link = await self._services.links.find(call.target)
        subject = call.request.subject
        subject.link = call.target
        if link is None or not await self._may_manage(call.access, link):
            raise NotFound("link", call.target)
        subject.bucket = link.bucket
        subject.file = link.folder
        await self._services.links.revoke(link)
        return web.Response(status=204)

    async def _may_manage(self, access: Access, link: LinkRecord) -> bool:
        if is_maker(access.key, link) or await access.allows(Action.OPERATE, ""):
            return True
        # The admin of a later bucket with that name must not learn the folders of this one.
        return await access.allows(ADMIN_ACTION, link.bucket) and await self._services.links.has_bucket(link)


def _shown(link: LinkRecord, suspended_by: LinkSuspension = "", url: str = "") -> Link:
    return Link(
        id=link.name,
        bucket=link.bucket,
        folder=link.folder,
        kind=link.kind,
        maker=link.maker,
        maker_name=link.maker_name,
        created_unix_ms=link.created_unix_ms,
        expires_unix_ms=link.expires_unix_ms,
        upload_bytes=link.total_bytes,
        used_bytes=link.used_bytes,
        used_files=link.used_files,
        suspended_by=suspended_by,
        url=url,
    )
