"""Who may look into a bucket's trash. Only the native API does, and only through these functions.

That takes `admin` in the bucket, and the permissions on both objects and versions: a Deny of either must hold, whether
a version was current or noncurrent when it ended. Others get what the versions of a bucket show without its trash.
The trash of a deleted bucket also takes an operator, and the Denies that the bucket had still hold.
"""

from dynafs.api.files import Ending
from dynafs.core.access import Action
from dynafs.core.access.policy.bucket_rules import BucketRules
from dynafs.core.access.policy.evaluation import evaluate
from dynafs.core.access.policy.request import Request
from dynafs.core.causality.stamp import COUNTER_BITS
from dynafs.core.files import FileName, Version
from dynafs.core.files.history.ids import NULL_ID
from dynafs.core.files.tags import tags_of
from dynafs.core.files.trash.provenance import Provenance
from dynafs.errors import Forbidden
from dynafs.http.access.conditions import AUTH_TYPE, encryption_facts
from dynafs.http.access.permissions import Access
from dynafs.http.native.permissions import as_listed, without_metadata
from dynafs.objects.past.deleted_buckets import DeletedBucket
from dynafs.objects.past.ledgers import Trash

_ON_VERSIONS = {Action.LIST_FILES: Action.LIST_VERSIONS, Action.GET_FILE: Action.GET_VERSION}


async def reached_deleted(
    access: Access, bucket: str, at_ms: int = 0, bucket_id: str | None = None
) -> DeletedBucket | None:
    """Return the deleted bucket that a request means; see `DeletedBuckets.find`. To others there are none."""
    if bucket_id is not None:
        await access.require(Action.OPERATE)
    if _is_link(access) or not await access.allows(Action.OPERATE, ""):
        return None
    return await access.services.deleted_buckets.find(bucket, at_ms, bucket_id or "")


async def visible_trash(
    access: Access, bucket: str, action: Action, path: str, known: Trash | None = None, at_ms: int = 0
) -> Trash | None:
    """Return a bucket's trash, None unless the request may see it at a path. Raises NotFound.

    action: what the request would take on current objects: LIST_FILES for a prefix, or GET_FILE for an object.
    known: the result of an earlier call for this request, which saves reading it again.
    at_ms: the time of interest, at which the name may have been that of a deleted bucket.
    """
    if _is_link(access) or not (
        await access.allows(Action.USE_TRASH, bucket) and await access.allows(action, bucket, path)
    ):
        return None
    await access.require(Action.USE_TRASH, bucket)  # a long download repeats only what was required
    deleted = None if known else await reached_deleted(access, bucket, at_ms)
    trash = known or (deleted.trash if deleted else await access.services.history.trash(bucket))
    for one in Action.USE_TRASH, action, _ON_VERSIONS[action]:
        _refuse_former_denies(access, trash, one, path)
    return trash


async def required_trash(access: Access, bucket: str, action: Action, path: str) -> Trash:
    """Like `visible_trash`, for a request that makes no sense without it. Raises Forbidden, Unauthorized."""
    await access.require(Action.USE_TRASH, bucket)
    await access.require(action, bucket, path)
    trash = await visible_trash(access, bucket, action, path)
    if trash is None:
        raise Forbidden(Action.USE_TRASH.right, bucket, "a presigned URL does not reach the trash")
    return trash


async def confirm_version(access: Access, trash: Trash | None, name: FileName, version: Version) -> None:
    """Authorize the read of a version that was found by its id or a time. It is from the trash if it has an `end`."""
    await access.confirm(Action.GET_VERSION, name, version)
    await _require_as_object(access, trash, name, version)


async def authorize_restore(
    access: Access, trash: Trash | None, action: Action, bucket: str, path: str, *, file: Version | None = None
) -> None:
    """Authorize one step of a restore. `file` is the version that it reads, or of which it writes a copy."""
    if file is not None and action is Action.GET_VERSION:
        await access.require(action, bucket, path, file=file)
        await _require_as_object(access, trash, FileName(bucket, path), file)
        return
    access = access.given(encryption_facts(file.envelope if file else None))
    await access.require(action, bucket, path)
    if trash is not None and action is Action.PUT_FILE:
        _refuse_former_denies(access, trash, action, path)


async def as_listed_version(access: Access, trash: Trash | None, bucket: str, path: str, version: Version) -> Version:
    """Like `as_listed`, for a version that may be in the trash."""
    version = await as_listed(access, Action.LIST_VERSIONS, bucket, path, version)
    if trash is None or version.end is None:
        return version
    if await _takes_confirmation(access, trash):
        return without_metadata(version)
    return await as_listed(access, Action.LIST_FILES, bucket, path, version)


async def shows_version_tags(access: Access, trash: Trash | None, bucket: str, path: str, version: Version) -> bool:
    """Return whether the tags of a listed version may be read, which may be in the trash."""
    if not await access.allows(Action.GET_VERSION_TAGS, bucket, path, file=version):
        return False
    if trash is None or version.end is None:
        return True
    is_allowed = await access.allows(Action.GET_FILE_TAGS, bucket, path, file=version)
    return is_allowed and not await _takes_confirmation(access, trash)


async def _takes_confirmation(access: Access, trash: Trash) -> bool:
    """Return whether only `confirm_version` can tell what may be read, which would take a read for each row."""
    return bool(trash.former_policy and trash.former_policy.has_deny) or await _reads_tags(access, trash)


def ending(time: int, by: Provenance | None, *, is_delete: bool) -> Ending:
    """Return the JSON form of a write that has ended a version at a hybrid time."""
    by = by or Provenance()
    return Ending(time >> COUNTER_BITS, is_delete, by.key, by.parent)


async def _require_as_object(access: Access, trash: Trash | None, name: FileName, version: Version) -> None:
    """Authorize the read of a version as that of an object, unless the bucket shows it without its trash."""
    if trash is None or (version.end is None and version.history is not None):
        return
    judged = [version]
    if version.history is None and await _reads_tags(access, trash):
        # Without versioning, a change of tags ends a version. The old one must not get around a Deny by the new tags.
        judged.append(await access.services.history.last_alike(trash, name.path, version))
    for one in judged:
        await access.require(Action.GET_FILE, name.bucket, name.path, file=one)
        for action in Action.GET_FILE, Action.GET_VERSION:
            _refuse_former_denies(access.on_version(one.version_id or NULL_ID), trash, action, name.path, one)


def _refuse_former_denies(access: Access, trash: Trash, action: Action, path: str, file: Version | None = None) -> None:
    """Raise Forbidden if a statement denies an action in a deleted bucket, which the authorizer no longer knows."""
    if trash.is_of_deleted:
        tags = None if file is None else tags_of(file)
        request = Request(action, trash.bucket, path, access.context, access.services.clock.wall_ms(), tags)
        if evaluate(access.key, request, BucketRules(trash.former_policy)).is_denied:
            raise Forbidden(action.right, trash.bucket, f"a policy denies {action.permission} in the deleted bucket")


async def _reads_tags(access: Access, trash: Trash) -> bool:
    policies = await access.services.authorizer.policies(access.key, trash.bucket)
    return any(one and one.reads_file_tags for one in (*policies, trash.former_policy))


def _is_link(access: Access) -> bool:
    """A link is made to be passed on, and must stop working when its object is deleted or replaced."""
    return access.context(AUTH_TYPE) == ("REST-QUERY-STRING",)
