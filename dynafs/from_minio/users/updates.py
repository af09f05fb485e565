"""Judges what an import would change of the keys, groups and named policies that a cluster already has.

A difference may come from MinIO or from a change in dynafs, and no record tells which. So one that could give a key
more than it has now needs the operator's consent.
"""

from collections.abc import Container, Iterable, Iterator
from datetime import timedelta

from dynafs.api.spec import GroupSpec, KeySpec, Spec
from dynafs.from_minio.users.keys import MARK
from dynafs.from_minio.users.policies import may_deny
from dynafs.from_minio.users.teams import policies_in


class Update:
    """The differences between a cluster and the spec of an import."""

    def __init__(self, cluster: Spec, wanted: Spec) -> None:
        self._cluster = cluster
        self._wanted = wanted
        self._policies = policies_in(cluster)
        self._groups = cluster.groups or {}

    def conflicts(self) -> Iterator[str]:
        """Yield the policies and groups that an import must never change: they serve keys that are not MinIO's."""
        others = {key_id for key_id, key in self._cluster.access_keys.items() if key.description != MARK}
        shared = {name: one for name, one in self._groups.items() if not others.isdisjoint(one.members or ())}
        holders: list[KeySpec | GroupSpec] = [*shared.values(), *(self._cluster.access_keys[one] for one in others)]
        in_use = {name for holder in holders for name in holder.policies or ()}
        for name in sorted(self._policies.keys() & (self._wanted.policies or {}).keys()):
            if self._policies[name].rules != "minio":
                yield f"policy {name}: dynafs has its own policy with this name"
            elif name in in_use:
                yield f"policy {name}: differs in MinIO, and keys that were not imported have it too"
        for name, group in (self._wanted.groups or {}).items():
            if (known := self._groups.get(name)) and known.rules != "minio":
                yield f"group {name}: dynafs has its own group with this name"
            elif known and name in shared and _terms(known) != _terms(group):
                yield f"group {name}: differs in MinIO, and has members that were not imported"

    def gains(self, new_secrets: Container[str]) -> Iterator[str]:
        """Yield the changes that may let an existing key do more.

        new_secrets: the ids of the keys whose secret differs.
        """
        for name in sorted(self._policies.keys() & (self._wanted.policies or {}).keys()):
            if name in (self._cluster.policies or ()) or self._is_attached(name):
                yield f"policy {name}: is replaced"
        for name, group in (self._wanted.groups or {}).items():
            yield from (f"group {name}: {one}" for one in self._of_group(self._groups.get(name), group))
        for key_id, key in self._wanted.access_keys.items():
            if key.secret and (known := self._cluster.access_keys.get(key_id)):
                changes = [*self._of_holder(known, key), *_of_account(known, key)]
                changes += ["gets MinIO's secret"] * (key_id in new_secrets)
                yield from (f"key {key_id}: {one}" for one in changes)

    def _is_attached(self, name: str) -> bool:
        holders: list[KeySpec | GroupSpec] = [*self._cluster.access_keys.values(), *self._groups.values()]
        return any(name in (one.policies or ()) for one in holders)

    def _of_group(self, known: GroupSpec | None, group: GroupSpec) -> Iterator[str]:
        before = set((known and known.members) or ())
        after = set(group.members or ())
        yield from (f"{one} joins it" for one in sorted(after - before) if one in self._cluster.access_keys)
        if known:
            yield from self._of_holder(known, group)
            if known.disabled or self._denying(known.policies or ()):
                yield from (f"{one} leaves it, and its restrictions" for one in sorted(before - after))

    def _of_holder(self, known: KeySpec | GroupSpec, wanted: KeySpec | GroupSpec) -> Iterator[str]:
        before = set(known.policies or ())
        after = set(wanted.policies or ())
        yield from (f"gets the policy {one}" for one in sorted(after - before))
        yield from (f"loses the policy {one}, which has a Deny" for one in self._denying(before - after))
        if known.disabled and not wanted.disabled:
            yield "is enabled"

    def _denying(self, names: Iterable[str]) -> list[str]:
        return sorted(name for name in names if may_deny(self._policies[name].policy or "{}"))


def _terms(group: GroupSpec) -> tuple[set[str], bool]:
    return set(group.policies or ()), bool(group.disabled)


def _of_account(known: KeySpec, wanted: KeySpec) -> Iterator[str]:
    if not wanted.parent:
        return
    if known.policy and (known.policy, known.policy_rules) != (wanted.policy, wanted.policy_rules):
        yield "gets MinIO's policy"
    if known.expires and (not wanted.expires or wanted.expires - known.expires >= timedelta(milliseconds=1)):
        yield "expires later"
