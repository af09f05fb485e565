"""The ACL of a file, in both APIs: who may see and set it. A version id of None stands for the file itself."""

from dynafs.access import Action
from dynafs.files import FileName, Version
from dynafs.files.acls import PRIVATE, Acl, acl_of
from dynafs.files.history.changes import SetAcl
from dynafs.gateway import Attributes
from dynafs.http.access.conditions import present
from dynafs.http.access.permissions import Access


def reading_acl(version_id: str | None) -> Action:
    """Return the action that shows an ACL."""
    return Action.GET_FILE_ACL if version_id is None else Action.GET_VERSION_ACL


async def visible_acl(access: Access, name: FileName, version_id: str | None, version: Version) -> Acl | None:
    """Return the ACL of a version, None if its bucket ignores ACLs or the caller may not see them."""
    if not (await access.services.bucket_policies.acl_rules(name.bucket)).follows_acls:
        return None
    is_visible = await access.allows(reading_acl(version_id), name.bucket, name.path, file=version)
    return acl_of(version) if is_visible else None


async def check_may_set(access: Access, name: FileName, version_id: str | None, acl: Acl) -> None:
    """Authorize an ACL. Policies see it as s3:x-amz-acl, in whichever form it was sent."""
    action = Action.PUT_FILE_ACL if version_id is None else Action.PUT_VERSION_ACL
    await access.given({"s3:x-amz-acl": present(acl or None)}).require(action, name.bucket, name.path)


async def replace_acl(access: Access, name: FileName, version_id: str | None, acl: Acl) -> Version:
    """Authorize an ACL and store it; return the version, which keeps its id, its ETag and its date.

    Raises what `FileGateway.change` and `Access.require` raise.
    """
    gateway = access.services.gateway
    await check_may_set(access, name, version_id, acl)
    if acl != PRIVATE:
        # Or a key that may only write could read any file. A private one may replace this version meanwhile.
        hidden = Attributes(acl=PRIVATE).of(await gateway.newest(name, version_id))
        reading = Action.GET_FILE if version_id is None else Action.GET_VERSION
        await access.require(reading, name.bucket, name.path, file=hidden)
    return await gateway.change(name, SetAcl(version_id, acl))
