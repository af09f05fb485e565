"""Tells the access that the target's operator has given from what a pass has copied.

A policy or an ACL counts as a copy if it equals the source's when a pass first sees it, or comes from a command in a
report. Beside a public grant, a withdrawn policy is replaced by one that allows nothing, because DeleteBucketPolicy
would remove the grant too. An ACL or a public access block of the source is left out if it would end the operator's
access.
"""

from typing import Any

from dynafs.mirror.context import Context
from dynafs.mirror.options import SettingName
from dynafs.mirror.s3.configuration import SETTINGS
from dynafs.mirror.s3.documents import Document
from dynafs.mirror.s3.policies import has_effect
from dynafs.mirror.s3.public_access import WHOLE_BUCKET
from dynafs.mirror.s3.public_statements import edited, parts_of, public_allows, without
from dynafs.mirror.s3.request_sets import RequestSpace
from dynafs.mirror.settings.access import Access

OFFERS_MAX = 8
_ACL = SettingName.ACL
_POLICY = SettingName.POLICY
#: In the ledger: a value that the target may have got since, although no pass has seen it there.
_PENDING = "{} pending"
#: In the ledger: the values in the latest commands of reports, which the operator may run at any time.
_OFFERED = "{} offered"
#: In the ledger: [parts of the policy, ACL] that an earlier pass has found to be the operator's.
_OWN = "own access"


class OwnAccess:
    """What the operator has set in the policy and the ACL of one target bucket."""

    def __init__(self, context: Context) -> None:
        self._ledger = context.ledger
        self._bucket = context.target.bucket
        self.parts: list[Document] = []
        self.acl: str | None = None
        self.parts, self.acl = self._recorded(_OWN) or ([], None)
        #: The copies at the start of this pass, which a store may still show after they were withdrawn.
        self._earlier: dict[SettingName, str | None] = {}

    @property
    def has_records(self) -> bool:
        """Whether the ledger knows of an earlier pass over this bucket."""
        return bool(self._recorded(_OWN) or self._recorded(_POLICY) or self._ledger.last_complete_s())

    def denies(self) -> list[Document]:
        """Return the operator's Denies."""
        return [part for part in self.parts if has_effect(part, "Deny")]

    def allows(self) -> list[Document]:
        """Return what the operator's statements allow visitors."""
        return public_allows(RequestSpace(self._bucket, self.parts), self.parts) if self.parts else []

    def given(self, theirs: Access) -> Access:
        """Return the operator's share of the target's access."""
        if theirs.acl != self.acl and "get" not in theirs.grants.get(WHOLE_BUCKET, ()):
            theirs = theirs.with_acl(None)
        copies = without(parts_of(theirs.policy), self.parts)
        return theirs._replace(policy=edited(self._bucket, theirs.policy, removed=copies))

    def expect(self, name: SettingName, value: Any) -> None:
        """Let the next pass recognize a value as a copy, even if this one ends right after writing it."""
        if name in (_POLICY, _ACL):
            self._ledger.record_setting(self._bucket, _PENDING.format(name), value)

    def offer(self, name: SettingName, value: str | None) -> None:
        """Let later passes recognize a value as a copy, if the operator sets it on a report's advice."""
        others = [one for one in self._recorded(_OFFERED.format(name)) or () if one != value]
        self._ledger.record_setting(self._bucket, _OFFERED.format(name), [*others, value][-OFFERS_MAX:])

    def record(self, name: SettingName, value: Any) -> None:
        """Remember a value of the target as a copy, except for what is the operator's."""
        if name is _POLICY:
            value = edited(self._bucket, value, removed=self.parts)
        elif name is _ACL and value == self.acl:
            value = None
        self._ledger.record_setting(self._bucket, name, value)
        self.expect(name, None)

    def find(self, theirs: Access, carried: Access) -> None:
        """Sort out the target's settings. carried: the source's values; one that the target has too is a copy."""
        parts = parts_of(theirs.policy)
        copies = parts_of(self._recorded(_POLICY))
        known = [value for value in self._expected(_POLICY) if not without(parts_of(value), parts)]
        if SETTINGS[_POLICY].is_same(carried.policy, theirs.policy):
            known.append(theirs.policy)
        new = without(parts, copies + [part for value in known for part in parts_of(value)])
        if new and (gone := without(copies, parts)):  # a copy that the operator has narrowed is still a copy
            space = RequestSpace(self._bucket, new + gone)
            before = space.allowed(public_allows(space, gone))
            new = without(new, [part for part in public_allows(space, new) if space.matched([part]) <= before])
        self.parts = without(parts, without(parts, new + self.parts))
        is_copy = theirs.acl != self.acl and theirs.acl in (self._recorded(_ACL), carried.acl, *self._expected(_ACL))
        self.acl = None if is_copy else theirs.acl

    def save(self, theirs: Access) -> None:
        """Record what `find` has found."""
        self._ledger.record_setting(self._bucket, _OWN, [self.parts, self.acl])
        for name, value in ((_POLICY, theirs.policy), (_ACL, theirs.acl)):
            if value is None:  # this pass's key may just be unable to read it
                continue
            is_taken = any(SETTINGS[name].is_same(one, value) for one in self._recorded(_OFFERED.format(name)) or ())
            self.record(name, value)
            self._earlier[name] = self._recorded(name)
            if is_taken:
                self._ledger.record_setting(self._bucket, _OFFERED.format(name), None)

    def _expected(self, name: SettingName) -> list[Any]:
        values = [self._recorded(_PENDING.format(name)), *(self._recorded(_OFFERED.format(name)) or ())]
        return [one for one in (*values, self._earlier.get(name)) if one]

    def _recorded(self, name: str) -> Any:
        return self._ledger.setting(self._bucket, name)
