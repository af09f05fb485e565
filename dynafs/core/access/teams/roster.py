"""Follows the references between keys, groups and named policies."""

from collections.abc import Iterable, Iterator, Mapping
from functools import cached_property

from dynafs.core.access.key import AccessKey
from dynafs.core.access.teams.records import BUILT_IN, GROUP_PREFIX, POLICY_PREFIX, kind_of, name_of, references_of


class Roster:
    """Some records, as they were read: all of them, or only those that one key refers to.

    A reference to a record that is missing, or has another uid, counts for nothing.
    """

    def __init__(self, records: Iterable[AccessKey]) -> None:
        self.records: Mapping[str, AccessKey] = {**BUILT_IN, **{one.id: one for one in records}}

    def named(self, kind: str) -> dict[str, AccessKey]:
        """Return the records of the kind `key`, `group` or `policy`, in the order of their names."""
        return {name_of(one): self.records[one] for one in sorted(self.records) if kind_of(one) == kind}

    def groups_of(self, key: AccessKey) -> dict[str, AccessKey]:
        """Return a key's groups by name."""
        return self._targets(GROUP_PREFIX, key.groups)

    def policies_of(self, holder: AccessKey) -> dict[str, AccessKey]:
        """Return by name the policies that are attached to a key or a group itself."""
        return self._targets(POLICY_PREFIX, holder.attached)

    def parent_of(self, account: AccessKey) -> AccessKey | None:
        """Return the parent of a service account, None if that has been revoked."""
        parent = self.records.get(account.parent)
        return parent if parent and is_account_of(account, parent) else None

    def below(self, record: AccessKey) -> list[AccessKey]:
        """Return the members of a group, the keys and groups with a policy, or the service accounts of a key."""
        return self._referrers.get((record.id, record.uid), [])

    def keys_below(self, record: AccessKey) -> list[AccessKey]:
        """Return the keys that get a group's policies or a named one, directly or through a group."""
        keys = (self.below(one) if kind_of(one.id) == "group" else [one] for one in self.below(record))
        return list({key.id: key for some in keys for key in some}.values())

    def above(self, record: AccessKey) -> Iterator[AccessKey]:
        """Yield a record, its groups, and the policies of all of them. Some may repeat."""
        for holder in (record, *self.groups_of(record).values()):
            yield holder
            yield from self.policies_of(holder).values()

    def has_deny(self, record: AccessKey) -> bool:
        """Return whether a record has a Deny, in its own policy or by reference. Those of disabled groups count."""
        policies = (one.parsed_policy for one in self.above(record))
        return any(one.has_deny or one.admin.denies for one in policies if one)

    def _targets(self, prefix: str, references: Mapping[str, bytes]) -> dict[str, AccessKey]:
        found = {name: self.records.get(prefix + name) for name in sorted(references)}
        return {name: one for name, one in found.items() if one and one.uid == references[name]}

    @cached_property
    def _referrers(self) -> dict[tuple[str, bytes], list[AccessKey]]:
        found: dict[tuple[str, bytes], list[AccessKey]] = {}
        for record_id in sorted(self.records):
            for reference in references_of(self.records[record_id]).items():
                found.setdefault(reference, []).append(self.records[record_id])
        return found


def is_account_of(account: AccessKey, parent: AccessKey) -> bool:
    """Return whether a key is a service account of this very key, and not of an earlier one with its id."""
    return bool(parent.uid) and (account.parent, account.parent_uid) == (parent.id, parent.uid)
