"""When a bucket's settings reach the target.

Versioning, Object Lock and encryption come before the files, which need them. The others come after: a default
retention would lock versions that had none, lifecycle rules would work on half a history, and a policy may deny writes.
"""

from functools import cached_property
from threading import Lock
from typing import Any

from dynafs.mirror.context import Context
from dynafs.mirror.options import SettingName
from dynafs.mirror.report import MirrorFailed
from dynafs.mirror.s3.configuration import SETTINGS, UNPORTABLE, has_deny, is_same, renamed
from dynafs.mirror.s3.endpoint import RequestFailed

_BARE_LOCK = {"ObjectLockEnabled": "Enabled"}
_INTERFERING = (SettingName.DEFAULT_RETENTION, SettingName.LIFECYCLE, SettingName.POLICY)
#: {setting that grants access: those without which it would grant more than on the source}
_LIMITED_BY = {
    SettingName.ACL: (SettingName.PUBLIC_ACCESS_BLOCK, SettingName.POLICY),
    SettingName.POLICY: (SettingName.PUBLIC_ACCESS_BLOCK,),
}


class BucketSettings:
    """The settings of one bucket during one pass. has_target: whether the target bucket exists."""

    def __init__(self, context: Context, *, has_target: bool) -> None:
        self._context, self._source, self._target = context, context.source, context.target
        self._options, self._lock, self.has_target = context.options, Lock(), has_target
        self._is_whole = not (self._source.prefix or self._target.prefix)
        self._was_suspended = self._target.versioning == "Suspended"
        self._carries_versioning = SettingName.VERSIONING not in self._options.skipped
        self._settled: dict[SettingName, bool] = {}
        self._is_complete = False
        #: Whether the target keeps versions that the source lacks.
        self.has_surplus = False

    @property
    def will_have_history(self) -> bool:
        """Whether both sides are versioned once the target is prepared."""
        return bool(self._source.versioning) and (self._carries_versioning or self._target.versioning == "Enabled")

    def expires_versions(self, key: str) -> bool:
        """Return whether the target may remove noncurrent versions of a key by itself."""
        return (self._target.prefix + key).startswith(self._expiring_prefixes)

    @cached_property
    def _expiring_prefixes(self) -> tuple[str, ...]:
        rules = self._target.setting("get_bucket_lifecycle_configuration").get("Rules", ())
        active = [rule for rule in rules if rule.get("Status") == "Enabled" and "NoncurrentVersionExpiration" in rule]
        filters = [rule.get("Filter") or rule for rule in active]
        return tuple(one.get("And", one).get("Prefix", "") for one in filters)

    def before_files(self) -> None:
        """Create the bucket, with what the files need. Raises MirrorFailed."""
        source, target = self._source, self._target
        wants_lock = source.has_lock and self.will_have_history and SettingName.OBJECT_LOCK not in self._options.skipped
        if not self.has_target:
            if not self._options.dry_run:
                target.endpoint.create_bucket(target.bucket, has_lock=wants_lock)
                target.inspect()
                self.has_target = True
            self._changed("create the bucket")
        if self.will_have_history and (not target.versioning or source.versioning == "Enabled"):
            self._set_versioning("Enabled")
        elif source.versioning and not self.will_have_history:
            target.versioning = ""
            self._context.note("", "not carried: noncurrent versions and delete markers; the target is not versioned")
        if wants_lock and not target.has_lock:
            self._write(SettingName.DEFAULT_RETENTION, _BARE_LOCK, "enable Object Lock")
            target.has_lock = True
        elif source.has_lock and not target.has_lock:
            self._context.note("", "not carried: retention and legal holds; the target has no Object Lock")
        if self._is_whole:
            self._carry(SettingName.ENCRYPTION)

    def before_write(self) -> None:
        """Resume a suspended versioning until the end of the pass, or each copy would replace the one before it."""
        if self._context.has_history:
            with self._lock:
                self._set_versioning("Enabled")

    def after_files(self, *, is_complete: bool) -> None:
        """Carry the other settings. is_complete: no file has failed."""
        self._is_complete = is_complete
        may_suspend = self._carries_versioning and (self._is_whole or self._was_suspended) and not self._target.has_lock
        if self._source.versioning == "Suspended" and may_suspend:
            self._set_versioning("Suspended")
        if not self._is_whole:
            self._context.note("", "not carried: bucket settings other than versioning and Object Lock, for a folder")
            return
        if self._options.skipped:
            self._context.note("", f"not carried, as asked: {', '.join(sorted(self._options.skipped))}")
        for name in SETTINGS:
            self._carry(name)
        for what, operation in UNPORTABLE.items():
            try:
                if any(self._source.setting(operation).values()):
                    self._context.note("", f"not carried: the bucket's {what}")
            except RequestFailed:
                self._context.note("", f"not carried: the bucket's {what}, if any; the source does not show it")

    def _carry(self, name: SettingName) -> bool:
        """Carry a setting, once in a pass. Return False if that failed or has to wait."""
        if name in self._options.skipped:
            return True
        if name is SettingName.DEFAULT_RETENTION and not (self._source.has_lock and self._target.has_lock):
            return True
        if name not in self._settled:
            try:
                self._settled[name] = self._settle(name)
            except MirrorFailed as error:
                self._settled[name] = False
                self._context.report.error(self._target.name(), f"{error}; to leave this out: --skip-setting {name}")
        return self._settled[name]

    def _settle(self, name: SettingName) -> bool:
        note, (ours, theirs) = self._context.note, self._values(name)
        if ours is None and not SETTINGS[name].delete:
            return True
        if is_same(name, ours, theirs):
            self._context.ledger.record_setting(self._target.bucket, name, ours)
        elif ours in (None, _BARE_LOCK) and not (self._options.delete or self._is_harmful_copy(name, theirs)):
            note("", f"kept: the setting {name}, which only the target has")
        elif ours and (reason := self._reason_to_wait(name, ours, theirs)):
            note("", reason)
            if self._is_harmful_copy(name, theirs):
                self._write(name, None, f"remove the outdated {name}")
            return False
        else:
            self._write(name, ours, f"{'set' if ours else 'remove'} {name}")
        return True

    def _reason_to_wait(self, name: SettingName, ours: Any, theirs: Any) -> str:
        if name in _INTERFERING and theirs in (None, _BARE_LOCK) and not self._is_complete:
            return f"not carried until all files are: the setting {name}"
        if name is SettingName.LIFECYCLE and self.has_surplus:
            return "not carried: lifecycle rules, which could delete what only the target has"
        for limit in _LIMITED_BY.get(name, ()):
            if ours != "private" and not self._carry(limit):
                return f"not carried until the {limit} is: the setting {name}"
        return ""

    def _is_harmful_copy(self, name: SettingName, theirs: Any) -> bool:
        """Return whether the target's outdated value came from the source, and can only delete or expose files."""
        if not theirs or not is_same(name, self._context.ledger.setting(self._target.bucket, name), theirs):
            return False
        return name is SettingName.LIFECYCLE or (name is SettingName.POLICY and not has_deny(theirs))

    def _values(self, name: SettingName) -> tuple[Any, Any]:
        ours = SETTINGS[name].read(self._source)
        if name is SettingName.POLICY and ours:
            ours = renamed(ours, self._source.bucket, self._target.bucket)
        default = {SettingName.ACL: "private", SettingName.DEFAULT_RETENTION: _BARE_LOCK}.get(name)
        return ours, (SETTINGS[name].read(self._target) if self.has_target else None) or default

    def _write(self, name: SettingName, value: Any, action: str) -> None:
        if not self._options.dry_run:
            SETTINGS[name].write(self._target, value)
            self._context.ledger.record_setting(self._target.bucket, name, value)
        self._changed(action)

    def _set_versioning(self, status: str) -> None:
        target = self._target
        if target.versioning == status:
            return
        if not self._options.dry_run:
            try:
                configuration = {"Status": status}
                target.endpoint.call(
                    "put_bucket_versioning", Bucket=target.bucket, VersioningConfiguration=configuration
                )
            except RequestFailed as error:
                raise MirrorFailed(f"{error}; to copy only current files: --skip-setting versioning") from None
        target.versioning = status
        self._changed(f"set versioning to {status}")

    def _changed(self, action: str) -> None:
        self._context.report.change("settings", self._target.bucket, action)
        if self._options.dry_run and self._options.verify:
            self._context.report.error(self._target.bucket, f"the target differs; a mirror would {action}")
