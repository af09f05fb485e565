"""Checks that the ACLs of files, or their loss, expose nothing that the source hides, and hide nothing in silence."""

from collections.abc import Mapping
from typing import Any

from dynafs.mirror.acls import HAD_PUBLIC_FILES
from dynafs.mirror.context import Context
from dynafs.mirror.options import SettingName
from dynafs.mirror.report import MirrorFailed
from dynafs.mirror.s3.configuration import has_public_grants
from dynafs.mirror.s3.endpoint import RequestFailed
from dynafs.mirror.s3.folder import Folder
from dynafs.mirror.s3.public_access import may_be_public, read_setting
from dynafs.mirror.s3.public_statements import edited, missing_denies
from dynafs.mirror.s3.source_policy import read_source_policy
from dynafs.mirror.settings.access import Access, is_open, policy_command
from dynafs.mirror.settings.own_access import OwnAccess
from dynafs.mirror.settings.protection import switches

_WAIVER = f"to copy all objects without their ACLs: --skip-setting {SettingName.FILE_ACLS}"
_BLOCKED = "which the target blocks"


def with_acls_checked(context: Context, planned: Mapping[SettingName, Any], *, has_target: bool) -> Context:
    """Return the context in which files are copied. Raises MirrorFailed if private ones could become public.

    planned: the settings that a dry run would have given the target by now.
    """
    source = context.source
    target = context.target
    if SettingName.FILE_ACLS in context.options.skipped or not (source.follows_acls or target.follows_acls):
        return context
    try:
        if has_target and (danger := _danger(source, target)):
            raise MirrorFailed(f"{danger}; {_WAIVER}")
        reason = _reason_to_withhold(context, planned) if target.follows_acls else ""
    except RequestFailed as error:
        raise MirrorFailed(f"{error}, so it is unknown whether private objects stay private; {_WAIVER}") from None
    if not target.follows_acls:
        context.note("", "not carried: the ACLs of objects, until the target is a bucket of dynafs that follows them")
    elif reason:
        context.note("", f"not carried: the ACL public-read of objects, {reason}")
    return context._replace(withholds_public_read=bool(reason), keeps_public_read=reason == _BLOCKED)


def check_withheld_acls(context: Context, own: OwnAccess) -> None:
    """Fail the pass if copies have lost the ACL public-read, although the source may still show their originals."""
    source = context.source
    target = context.target
    is_closing = context.withholds_public_read and not context.keeps_public_read and target.acl_mode == "on"
    if not (is_closing and context.ledger.setting(target.bucket, HAD_PUBLIC_FILES)):
        return
    ours = _policy_of_source(context)
    command = f"`dynafs acl {target.bucket} private-only`"
    if source.acl_mode == "private-only":
        if not (is_open(Access(target.bucket, {}, ours)) or has_public_grants(source)):
            return
        advice = f"run on the target, and mirror again: {command}"
    else:
        advice = f"to leave them closed, run on the target: {command}"
        if source.prefix == target.prefix:
            theirs = read_setting(target, SettingName.POLICY)
            policy = edited(target.bucket, theirs, added=missing_denies(target.bucket, theirs, ours))
            own.offer(SettingName.POLICY, policy)
            command = policy_command(target.bucket, policy, is_dynafs=True)
            advice = f"add the source's Deny to the target, and mirror again: {command}; {advice}"
    context.report.error(
        target.name(), f"visitors have lost objects whose ACL public-read would open more than on the source; {advice}"
    )


def _policy_of_source(context: Context) -> str:
    return read_source_policy(context.source, context.target).policy or ""


def _danger(source: Folder, target: Folder) -> str:
    if source.follows_acls == target.follows_acls or not may_be_public(target):
        return ""
    if source.follows_acls:
        return "the target is public, and would expose private objects: close it, or turn on its ACLs of objects"
    if may_be_public(source):
        return ""
    # Most likely a restore from a store that could not keep the ACLs.
    return "the target is public, and the source cannot say which objects are private: close it until they are marked"


def _reason_to_withhold(context: Context, planned: Mapping[SettingName, Any]) -> str:
    source = context.source
    target = context.target
    if (source.acl_mode, target.acl_mode) == ("private-only", "on"):
        return "which opens nothing on the source"
    theirs = read_setting(target, SettingName.POLICY) if source.prefix == target.prefix else None
    if missing_denies(target.bucket, planned.get(SettingName.POLICY, theirs), _policy_of_source(context)):
        return "until a pass finds the source's Deny in force on the target"
    return _BLOCKED if "BlockPublicAcls" in switches(read_setting(target, SettingName.PUBLIC_ACCESS_BLOCK)) else ""
