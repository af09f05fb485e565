"""Decides for each setting whether it is written, held back, kept or removed, and reports what differs.

A setting is held back while it could do harm:

- A first default retention, or a first policy with a Deny of writes, waits while objects have failed that a later pass
  may copy: after an outage, a denied request or a full target. It would lock or refuse them.
- Lifecycle rules wait while the target keeps objects or versions that the source lacks, which they could delete.
- Lifecycle rules that delete more than the target's wait while they endanger a version there (`expiring`). With
  --delete, it must both be due and expire sooner than on the source, and --force skips the check.

An outdated copy of lifecycle rules that wait is removed.
"""

from contextlib import suppress
from typing import Any

from dynafs.mirror.context import Context
from dynafs.mirror.inventory import Inventory
from dynafs.mirror.options import SettingName
from dynafs.mirror.report import MirrorFailed
from dynafs.mirror.s3 import lifecycle, notifications, policies
from dynafs.mirror.s3.configuration import SETTINGS, UNPORTABLE, Hidden, Unsupported, read_document
from dynafs.mirror.s3.documents import normalized
from dynafs.mirror.s3.endpoint import RequestFailed
from dynafs.mirror.s3.public_access import read_setting, website_opens_all
from dynafs.mirror.s3.public_statements import edited, parts_of
from dynafs.mirror.s3.source_policy import read_source_policy
from dynafs.mirror.settings.access import acl_rank
from dynafs.mirror.settings.expiring import added_expiries, first_endangered
from dynafs.mirror.settings.narrowing import without_outdated_keys
from dynafs.mirror.settings.protection import at_least, disables_acls, is_amazons_default, switches
from dynafs.mirror.settings.visitors import Visitors
from dynafs.mirror.settings.writing import Outcome, Writer, report_change

_ACL = SettingName.ACL
_POLICY = SettingName.POLICY
_BLOCK = SettingName.PUBLIC_ACCESS_BLOCK
#: {setting that grants access: the switch that refuses a public one}
_SWITCHES = {_ACL: "BlockPublicAcls", _POLICY: "BlockPublicPolicy"}
#: In the ledger, while a trial may have replaced the target's lifecycle rules: a list of those.
_BEFORE_TRIAL = "lifecycle before trial"
_LISTING_ONLY = (
    "not carried: the setting acl, which may allow only listing on the source, and could make all objects public on "
    "the target; to allow listing on dynafs: `dynafs key allow anonymous {} list`"
)


class Carrier:
    """Copies the settings of one bucket during one pass.

    has_target: whether the target's bucket exists, which is false only in a dry run.
    """

    def __init__(self, context: Context, inventory: Inventory, visitors: Visitors, *, has_target: bool) -> None:
        self._visitors = visitors
        self._own = visitors.own
        self._inventory = inventory
        self._context = context
        self._source = context.source
        self._target = context.target
        self._options = context.options
        self._ledger = context.ledger
        self._has_target = has_target
        self._settled: dict[SettingName, bool] = {}
        self._expects_files = self._has_failures = self._has_surplus = False

    def undo_trial(self) -> None:
        """Bring back the lifecycle rules that an interrupted pass has left replaced."""
        if self._options.dry_run or not (before := self._ledger.setting(self._target.bucket, _BEFORE_TRIAL)):
            return
        with suppress(MirrorFailed):  # the files need not wait for this
            if lifecycle.is_on_trial(self._theirs(SettingName.LIFECYCLE)):
                SETTINGS[SettingName.LIFECYCLE].write(self._target, *before)
            self._ledger.record_setting(self._target.bucket, _BEFORE_TRIAL, None)

    def carry_all(self, *, expects_files: bool, has_failures: bool, has_surplus: bool) -> None:
        """Copy all settings, and report those that cannot be copied.

        expects_files: whether some files have failed that a later pass may copy.
        has_surplus: whether some files are only on the target.
        """
        self._expects_files = expects_files
        self._has_failures = has_failures
        self._has_surplus = has_surplus
        with suppress(MirrorFailed):  # a public access block would hide an outdated public ACL, so that goes first
            if _ACL not in self._options.skipped and self._ours(_ACL) is None:
                self.carry(_ACL)
        for name in SETTINGS:
            self.carry(name)
        for what, operation in UNPORTABLE.items():
            try:
                with suppress(Unsupported):
                    if normalized(read_document(self._source, operation)):
                        self._note(f"not carried: the bucket's {what}")
            except RequestFailed:
                self._note(f"not carried: the bucket's {what}, if any; the source does not show it")

    def carry(self, name: SettingName) -> bool:
        """Carry a setting, once in a pass. Return False if the target lacks some of it, unless that was asked for."""
        if name in self._options.skipped:
            return True
        if name is SettingName.DEFAULT_RETENTION and not (self._source.has_lock and self._target.has_lock):
            return True
        if name not in self._settled:
            try:
                own = {SettingName.NOTIFICATIONS: self._settle_notifications, SettingName.WEBSITE: self._settle_website}
                self._settled[name] = own[name]() if name in own else self._settle(name)
            except MirrorFailed as error:
                self._settled[name] = False
                self._context.report.error(self._target.name(), f"{error}; to leave this out: --skip-setting {name}")
        return self._settled[name]

    def _settle(self, name: SettingName) -> bool:
        setting = SETTINGS[name]
        ours = self._ours(name)
        if name is _ACL and self._visitors.portable_acl(ours) != ours:
            ours = None
            self._note(_LISTING_ONLY.format(self._target.bucket))
        if name is _POLICY:
            self._visitors.note_excess()
            ours = self._visitors.completed(ours)
        if ours is None and not setting.is_removable and name is not SettingName.DEFAULT_RETENTION:
            return True
        try:
            theirs = self._theirs(name)
        except Unsupported as error:
            return ours is None or self._note_losses([f"the setting {name} ({error})"])
        if setting.is_same(ours, theirs):
            self._own.record(name, ours)
            return True
        if ours is None:
            self._settle_absent(name, theirs)
            return True
        wanted = at_least(name, ours, theirs, is_copy=self._is_copy(name, theirs))
        if not setting.is_same(wanted, ours):
            self._note(f"kept: the target's {name}, which the source's could weaken")
            if setting.is_same(wanted, theirs):
                return True
        if (known := self._known_outcome(name, wanted, theirs)) is not None:
            return self._note_losses(known.losses)
        if reason := self._reason_to_hold(name, wanted, theirs):
            self._note(reason)
            self._reduce(name, theirs, self._harmless_part(name, wanted, theirs))
            return False
        return self._write(name, wanted, theirs)

    def _settle_absent(self, name: SettingName, theirs: Any) -> None:
        """Remove or keep a setting that only the target has."""
        rest = self._harmless_part(name, None, theirs)
        is_removed = SETTINGS[name].is_removable and (self._options.delete or rest is None)
        reason = (
            self._visitors.reason_to_hold(name, None, theirs, has_failures=self._has_failures) if is_removed else ""
        )
        if is_removed and not reason:
            self._replace(name, None, f"remove {name}")
        else:
            self._reduce(name, theirs, rest)
            self._note(reason or f"kept: the setting {name}, which only the target has")

    def _settle_notifications(self) -> bool:
        name = SettingName.NOTIFICATIONS
        setting = SETTINGS[SettingName.NOTIFICATIONS]
        try:
            ours = notifications.for_webhooks(found := setting.read(self._source))
        except Hidden:
            return self._note_losses(["the bucket's notifications, if any; the source does not show them"])
        except Unsupported:
            return True
        if not setting.is_same(ours, found):
            self._note("not carried: the bucket's notifications to anything but webhooks")
        if ours is not None and notifications.has_question_mark(ours):
            self._note("check the bucket's notifications: ? in a filter is a wildcard on MinIO, but not on dynafs")
        return self._follow_unless_own(name, ours)

    def _settle_website(self) -> bool:
        try:
            ours = SETTINGS[SettingName.WEBSITE].read(self._source)
        except (Hidden, RequestFailed):
            return self._note_losses(["the bucket's website, if any; the source does not show it"])
        except Unsupported:
            return True
        if ours is not None and self._has_target and website_opens_all(self._target):
            return self._note_losses(["the bucket's website, which could make all objects public on the target"])
        return self._follow_unless_own(SettingName.WEBSITE, ours)

    def _follow_unless_own(self, name: SettingName, ours: Any) -> bool:
        """Copy a setting unless the target has its own. No flag replaces that, as its users depend on it."""
        if ours is None and self._ledger.setting(self._target.bucket, name) is None:
            return True
        try:
            theirs = self._theirs(name)
        except Unsupported as error:
            return self._note_losses([f"the setting {name} ({error})"])
        if theirs is None or self._is_copy(name, theirs) or SETTINGS[name].is_same(ours, theirs):
            return self._follow(name, ours, theirs)
        self._note(f"kept: the target's own {name}")
        return False

    def _follow(self, name: SettingName, ours: Any, theirs: Any) -> bool:
        if SETTINGS[name].is_same(ours, theirs):
            self._ledger.record_setting(self._target.bucket, name, ours)
        elif ours is None:
            self._replace(name, None, f"remove {name}")
        elif (known := self._known_outcome(name, ours, theirs)) is not None:
            return self._note_losses(known.losses)
        else:
            return self._write(name, ours, theirs)
        return True

    def _ours(self, name: SettingName) -> Any:
        return (
            read_source_policy(self._source, self._target).policy
            if name is _POLICY
            else read_setting(self._source, name)
        )

    def _theirs(self, name: SettingName) -> Any:
        if name in self._visitors.planned:
            return self._visitors.planned[name]
        return SETTINGS[name].read(self._target) if self._has_target else None

    def _reason_to_hold(self, name: SettingName, ours: Any, theirs: Any) -> str:
        if self._expects_files and theirs is None:
            if name is SettingName.DEFAULT_RETENTION:
                return f"not carried until the failed objects are: the setting {name}, which would lock them"
            if name is _POLICY and policies.may_deny_copying(ours):
                return f"not carried until the failed objects are: the setting {name}, which may deny writing them"
        if name is SettingName.LIFECYCLE:
            return self._reason_to_hold_rules(ours, theirs)
        if name is _POLICY and not self._options.delete and self._would_lift_deny(ours, theirs):
            return (
                "kept: the target's policy, which has a Deny of its own; --delete replaces it, "
                "and removes surplus objects permanently"
            )
        if name is _ACL and acl_rank(ours) and self._visitors.has_own_grant():
            return "kept: the target's own public ACL or grant, which the setting acl would replace"
        is_blocking = name is _BLOCK and self._visitors.would_block(switches(ours) - switches(theirs))
        if is_blocking or (is_amazons_default(name, ours) and any(map(self._stays_public, _SWITCHES))):
            return f"not carried: the setting {name}, which would end public access that only the target has"
        limit = self._visitors.missing_limit(name, ours)
        if limit and (limit in self._options.skipped or not self.carry(limit)):
            return f"not carried until the {limit} is: the setting {name}, which would grant more without it"
        return self._visitors.reason_to_hold(name, ours, theirs, has_failures=self._has_failures)

    def _reason_to_hold_rules(self, ours: Any, theirs: Any) -> str:
        if self._has_surplus:
            return "not carried: lifecycle rules, which could delete what only the target has"
        if self._options.force or not self._has_target or not (expiries := added_expiries(ours, theirs)):
            return ""
        if not self._options.dry_run:  # a copy that was replaced has a new date
            self._inventory.replace_target(self._target.pages())
        histories = self._inventory.histories()
        now_s = self._context.now_s()
        if (key := first_endangered(expiries, histories, now_s, may_delete=self._options.delete)) is None:
            return ""
        return (
            f"not carried: lifecycle rules, which could delete the target's objects, such as {key!r}, at once or "
            "sooner than the source's; if you want that, set the rules on the target"
        )

    def _would_lift_deny(self, ours: str, theirs: str | None) -> bool:
        copied = parts_of(self._ledger.setting(self._target.bucket, _POLICY))
        lifted = edited(self._target.bucket, theirs, removed=copied + parts_of(ours))
        return bool(policies.statements(lifted, "Deny"))

    def _stays_public(self, name: SettingName) -> bool:
        """Return whether the target has a public policy or ACL of its own, which this pass leaves in place."""
        try:
            ours = self._ours(name)
            theirs = self._theirs(name)
        except MirrorFailed:
            return False
        is_own = not (SETTINGS[name].is_same(ours, theirs) or self._is_copy(name, theirs))
        stays = name in self._options.skipped or (ours is None and not self._options.delete)
        return _is_public(name, theirs) and is_own and stays

    def _is_blocked(self, name: SettingName, wanted: Any) -> bool:
        """Return whether the target's protections refuse a value."""
        with suppress(MirrorFailed):
            return _is_public(name, wanted) and (
                _SWITCHES[name] in switches(self._theirs(_BLOCK))
                or (name is _ACL and disables_acls(self._theirs(SettingName.OWNERSHIP)))
            )
        return False

    def _is_copy(self, name: SettingName, theirs: Any) -> bool:
        return theirs is not None and SETTINGS[name].is_same(self._ledger.setting(self._target.bucket, name), theirs)

    def _harmless_part(self, name: SettingName, ours: Any, theirs: Any) -> Any:
        """Return the target's outdated value without what came from the source, and can only delete or expose files."""
        if name is _POLICY:  # `visitors` has narrowed its public Allows
            copied = self._ledger.setting(self._target.bucket, name)
            return without_outdated_keys(self._target.bucket, theirs, copied, ours)
        if not self._is_copy(name, theirs):
            return theirs
        is_harmful = name is SettingName.LIFECYCLE or (name is _ACL and acl_rank(theirs) >= acl_rank(ours))
        return None if is_harmful else theirs

    def _known_outcome(self, name: SettingName, wanted: Any, theirs: Any) -> Outcome | None:
        """Return the outcome of an earlier write of this value, if nothing has changed since.

        Asking again after a refusal writes nothing, and finds out when the target has begun to support the setting.
        """
        if (stored := self._ledger.setting(self._target.bucket, f"{name} outcome")) is None:
            return None
        known = Outcome(*stored)
        is_same = SETTINGS[name].is_same
        is_current = is_same(known.wanted, wanted) and is_same(known.kept, theirs)
        return known if is_current and (self._options.dry_run or not known.is_refused) else None

    def _write(self, name: SettingName, wanted: Any, theirs: Any) -> bool:
        if self._options.dry_run:
            self._visitors.planned[name] = wanted
            report_change(self._context, f"set {name}")
            return True
        bucket = self._target.bucket
        setting = SETTINGS[name]
        fallback = self._harmless_part(name, wanted, theirs)
        self._own.expect(name, wanted)
        if name is SettingName.LIFECYCLE and not lifecycle.is_on_trial(theirs):
            self._ledger.record_setting(bucket, _BEFORE_TRIAL, [fallback])
        try:
            outcome = Writer(name, self._target, theirs, fallback).write(wanted)
        except RequestFailed as error:
            if error.is_transient:
                raise
            self._reduce(name, theirs, fallback)
            if not self._is_blocked(name, wanted):
                raise
            loss = f"the setting {name}, because the target blocks public access"
            outcome = Outcome(wanted, fallback, [loss], is_refused=True)
            theirs = fallback
        self._ledger.record_setting(bucket, f"{name} outcome", outcome)
        if not setting.is_same(outcome.kept, theirs):
            self._own.record(name, outcome.kept)
            report_change(self._context, f"set {name}")
        return self._note_losses(outcome.losses)

    def _reduce(self, name: SettingName, theirs: Any, rest: Any) -> None:
        if rest != theirs:
            self._replace(name, rest, f"remove the outdated {'part of the ' if rest else ''}{name}")

    def _replace(self, name: SettingName, value: Any, action: str) -> None:
        if self._options.dry_run:
            self._visitors.planned[name] = value
        else:
            SETTINGS[name].write(self._target, value)
            self._own.record(name, value)
        report_change(self._context, action)

    def _note_losses(self, losses: list[str]) -> bool:
        for loss in losses:
            self._note(f"not carried: {loss}")
        return not losses

    def _note(self, text: str) -> None:
        self._context.note("", text)


def _is_public(name: SettingName, value: Any) -> bool:
    return policies.is_public(value) if name is _POLICY else name is _ACL and acl_rank(value) > 0
