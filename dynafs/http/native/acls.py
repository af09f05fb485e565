"""The ACLs of files, and whether a bucket follows them."""

from aiohttp import web

from dynafs.api.acls import AclChange, AclModeChange, BucketFileAcls, FileAcl
from dynafs.core.files import FileName
from dynafs.core.files.acls import PUBLIC_READ, acl_of, block_of, mode_of, refuser_of
from dynafs.errors import PublicAccessBlocked, RequestInvalid
from dynafs.http.native.queries import AclQuery
from dynafs.http.responses import json_response
from dynafs.http.routing.parameters import NoQuery
from dynafs.http.routing.route import Call
from dynafs.http.shared.acls import check_may_set, reading_acl, replace_acl
from dynafs.services import Services


class AclRoutes:
    """Shows and replaces ACLs and modes."""

    def __init__(self, services: Services) -> None:
        self._services = services
        self._settings = services.bucket_settings

    async def show(self, call: Call[FileName, AclQuery, None]) -> web.StreamResponse:
        """Show the ACL of a file."""
        name = call.target
        version_id = call.query.version_id
        version = await self._services.gateway.newest(name, version_id)
        await call.access.confirm(reading_acl(version_id), name, version)
        rules = await self._services.bucket_policies.acl_rules(name.bucket)
        return json_response(FileAcl(acl_of(version), rules.file_acls or "off", version.version_id))

    async def replace(self, call: Call[FileName, AclQuery, AclChange]) -> web.StreamResponse:
        """Replace the ACL of a file."""
        name = call.target
        version_id = call.query.version_id
        acl = call.body.acl
        call.request.details = {"acl": acl, "version_id": version_id}
        await check_may_set(call.access, name, version_id, acl)  # before any error shows the settings
        settings = await self._settings.read(name.bucket)
        if mode_of(settings) == "off":
            raise RequestInvalid(
                "acl", f"the bucket ignores the ACLs of objects; first run: dynafs acl {name.bucket} on"
            )
        if acl == PUBLIC_READ and refuser_of(settings) == "BlockPublicAcls":
            raise PublicAccessBlocked(name.bucket, "BlockPublicAcls")
        if acl == PUBLIC_READ and refuser_of(settings) == "BucketOwnerEnforced":
            raise RequestInvalid("acl", "the bucket's ownership is BucketOwnerEnforced, which allows no public ACL")
        version = await replace_acl(call.access, name, version_id, acl)
        return json_response(FileAcl(acl, mode_of(settings), version.version_id))

    async def show_mode(self, call: Call[str, NoQuery, None]) -> web.StreamResponse:
        """Show whether a bucket follows the ACLs of its files."""
        return await self._mode(call.target)

    async def set_mode(self, call: Call[str, NoQuery, AclModeChange]) -> web.StreamResponse:
        """Change whether a bucket follows the ACLs of its files."""
        await self._services.file_acls.set(call.target, call.body.mode)
        return await self._mode(call.target)

    async def _mode(self, bucket: str) -> web.StreamResponse:
        settings = await self._settings.read(bucket)
        return json_response(BucketFileAcls(mode_of(settings), block_of(settings)))
