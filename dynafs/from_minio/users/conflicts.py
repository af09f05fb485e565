"""Finds the groups and named policies that an import must never change: they serve keys that are not MinIO's."""

from collections.abc import Iterator

from dynafs.api.spec import GroupSpec, KeySpec, Spec
from dynafs.from_minio.users.keys import MARK
from dynafs.from_minio.users.teams import policies_in


def conflicts(cluster: Spec, wanted: Spec) -> Iterator[str]:
    """Yield each such group and policy that the spec of an import would change, with the reason."""
    policies = policies_in(cluster)
    groups = cluster.groups or {}
    imported = {one for spec in (cluster, wanted) for one, key in spec.access_keys.items() if key.description == MARK}
    others = cluster.access_keys.keys() - imported
    shared = {name: one for name, one in groups.items() if not others.isdisjoint(one.members or ())}
    holders: list[KeySpec | GroupSpec] = [*shared.values(), *(cluster.access_keys[one] for one in others)]
    in_use = {name for holder in holders for name in holder.policies or ()}
    for name in sorted(policies.keys() & (wanted.policies or {}).keys()):
        if policies[name].rules != "minio":
            yield f"policy {name}: dynafs has its own policy with this name"
        elif name in in_use:
            yield f"policy {name}: differs in MinIO, and keys that were not imported have it too"
    for name, group in (wanted.groups or {}).items():
        if (known := groups.get(name)) and known.rules != "minio":
            yield f"group {name}: dynafs has its own group with this name"
        elif known and name in shared and _terms(known) != _terms(group):
            yield f"group {name}: differs in MinIO, and has members that were not imported"


def _terms(group: GroupSpec) -> tuple[set[str], bool]:
    return set(group.policies or ()), bool(group.disabled)
