"""Checks that the ACLs of files, or their loss, expose nothing that the source hides."""

from contextlib import suppress
from dataclasses import replace
from typing import Any

from dynafs.api.headers import PUBLIC_GRANTS
from dynafs.mirror.context import Context
from dynafs.mirror.options import SettingName
from dynafs.mirror.report import MirrorFailed
from dynafs.mirror.s3 import policies
from dynafs.mirror.s3.attributes import headers_of
from dynafs.mirror.s3.configuration import SETTINGS, Unsupported, read_document, response_of
from dynafs.mirror.s3.endpoint import RequestFailed
from dynafs.mirror.s3.folder import Folder
from dynafs.mirror.settings.protection import switches

_WAIVER = f"to copy all objects without their ACLs: --skip-setting {SettingName.FILE_ACLS}"


def with_acls_checked(context: Context, *, has_target: bool) -> Context:
    """Return the context in which files are copied. Raises MirrorFailed if private ones could become public."""
    source = context.source
    target = context.target
    if SettingName.FILE_ACLS in context.options.skipped or not (source.follows_acls or target.follows_acls):
        return context
    try:
        if has_target and (danger := _danger(source, target)):
            raise MirrorFailed(f"{danger}; {_WAIVER}")
        reason = _reason_to_withhold(context) if target.follows_acls else ""
    except RequestFailed as error:
        raise MirrorFailed(f"{error}, so it is unknown whether private objects stay private; {_WAIVER}") from None
    if not target.follows_acls:
        context.note("", "not carried: the ACLs of objects, until the target is a bucket of dynafs that follows them")
    elif reason:
        context.note("", f"not carried: the ACL public-read of objects, {reason}")
    return context._replace(withholds_public_read=bool(reason))


def access_before_listing(source: Folder) -> dict[SettingName, Any]:
    """Return the settings that can open a bucket with ACLs of files. The pass will see all ACLs that they rely on."""
    found = {}
    for name in (SettingName.POLICY, SettingName.ACL) if source.follows_acls else ():
        with suppress(MirrorFailed):  # it is reported when the setting is carried
            found[name] = _setting(source, name)
    return found


def may_rely_on_unseen_acls(context: Context, name: SettingName) -> bool:
    """Return whether files may have been made private, and then the source opened, since the pass has listed it."""
    if context.source.follows_acls:
        return not SETTINGS[name].is_same(context.access_before.get(name), _setting(context.source, name))
    (now := replace(context.source)).inspect()
    return now.follows_acls


def _danger(source: Folder, target: Folder) -> str:
    if source.follows_acls == target.follows_acls or not _may_be_public(target):
        return ""
    if source.follows_acls:
        return "the target is public, and would expose private objects: close it, or turn on its ACLs of objects"
    if _may_be_public(source):
        return ""
    # Most likely a restore from a store that could not keep the ACLs.
    return "the target is public, and the source cannot say which objects are private: close it until they are marked"


def _reason_to_withhold(context: Context) -> str:
    source = context.source
    target = context.target
    if "BlockPublicAcls" in switches(_setting(target, SettingName.PUBLIC_ACCESS_BLOCK)):
        return "which the target blocks"
    if (source.acl_mode, target.acl_mode) == ("private-only", "on"):
        return "which opens nothing on the source"
    ours = policies.renamed(_setting(source, SettingName.POLICY) or "", source.bucket, target.bucket)
    theirs = _setting(target, SettingName.POLICY) if source.prefix == target.prefix else None
    return (
        "" if policies.has_all(theirs, ours, "Deny") else "until a pass finds the source's Deny in force on the target"
    )


def _may_be_public(folder: Folder) -> bool:
    if _setting(folder, SettingName.ACL) or policies.is_public(_setting(folder, SettingName.POLICY)):
        return True
    with suppress(Unsupported):
        if (response := response_of(folder, "get_bucket_acl")) and PUBLIC_GRANTS.lower() in headers_of(response):
            return True
    with suppress(Unsupported):
        return website_opens_all(folder) and bool(read_document(folder, "get_bucket_website"))
    return False


def website_opens_all(folder: Folder) -> bool:
    """Return whether a website alone may make all files public: in a store without policies, such as Garage."""
    try:
        SETTINGS[SettingName.POLICY].read(folder)
    except Unsupported:
        return True
    except RequestFailed as error:
        if error.status != 403:
            raise
        return True
    return False


def _setting(folder: Folder, name: SettingName) -> Any:
    with suppress(Unsupported):
        return SETTINGS[name].read(folder)
    return None
