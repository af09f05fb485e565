"""Specs as earlier releases read and write them. They remove nothing that those could not name."""

from msgspec import UNSET
from msgspec.structs import replace

from dynafs.admin.provisioning.plan import Plan
from dynafs.api.spec import OMITTED_ID, TEAMS_FORMAT, BucketSpec, KeySpec, Place, Spec
from dynafs.core.files.lifecycle import Lifecycle

_ADVICE = "needs format = 2 in a table [spec], and a client of 0.3.0 or later"


def without_teams(spec: Spec) -> Spec:
    """Return an export without groups and named policies, and without the keys that it would then misstate."""
    members = {key_id for group in (spec.groups or {}).values() for key_id in group.members or ()}
    keys: dict[str, KeySpec] = {
        key_id: replace(key, self_service=UNSET, description=UNSET)
        for key_id, key in spec.access_keys.items()
        if not (key_id in members or key.policies or key.parent or key.disabled)
    }
    if count := len(spec.access_keys) - len(keys):
        note = f"INCOMPLETE EXPORT: {count} of the keys need a client of 1.2.0 or later, and are missing here"
        keys = {OMITTED_ID: KeySpec(name=note), **keys}
    return replace(spec, access_keys=keys, policies=UNSET, groups=UNSET, format=2 if spec.format else UNSET)


def in_fifth_format(spec: Spec) -> Spec:
    """Return the part of an export that 1.1.0 can decode."""
    buckets = {name: replace(one, policy_rules=UNSET, minio_policy=UNSET) for name, one in spec.buckets.items()}
    return replace(without_teams(spec), buckets=buckets)


def in_fourth_format(spec: Spec) -> Spec:
    """Return the part of an export that 0.5.0 can decode."""
    spec = in_fifth_format(spec)
    buckets = {name: replace(one, quota_counts_uploads=UNSET) for name, one in spec.buckets.items()}
    return replace(spec, buckets=buckets, cluster=UNSET)


def in_third_format(spec: Spec) -> Spec:
    """Return the part of an export that 0.4.0 can decode."""
    spec = in_fourth_format(spec)
    return replace(spec, buckets={name: replace(one, blocked_encryption=UNSET) for name, one in spec.buckets.items()})


def in_second_format(spec: Spec) -> Spec:
    """Return the part of an export that 0.3.0 can decode."""
    spec = in_third_format(spec)
    buckets = {name: replace(one, encryption=UNSET, website=UNSET) for name, one in spec.buckets.items()}
    return replace(spec, buckets=buckets)


def in_first_format(spec: Spec) -> Spec:
    """Return the part of an export that 0.2.0 can decode."""
    spec = in_second_format(spec)
    buckets = {}
    for name, one in spec.buckets.items():
        rules = Lifecycle(one.lifecycle or ()).by_prefix.rules
        buckets[name] = replace(one, lifecycle=rules or UNSET, notifications=UNSET, file_acls=UNSET)
    return Spec(buckets, spec.access_keys)


def prunes_newer(plan: Plan) -> bool:
    """Return whether a plan prunes what 0.2.0 did not have."""
    return plan.prune and plan.spec.format is not UNSET


def removes_newer(plan: Plan, at: Place) -> bool:
    """Like `Plan.removes`, for something that 0.2.0 did not have."""
    if plan.removes(at) and not prunes_newer(plan):
        plan.warn(at, f"is kept; pruning it {_ADVICE}")
    return prunes_newer(plan)


def removes_of_teams(plan: Plan, at: Place) -> bool:
    """Like `Plan.removes`, for something that 1.1.0 did not have."""
    if plan.prune and plan.spec.format != TEAMS_FORMAT:
        plan.kept.append(at)
        plan.kept_of_teams.append(at)
        return False
    return plan.removes(at)


def warn_of_earlier_format(plan: Plan) -> None:
    """Say once what `removes_of_teams` has kept, which may be thousands of keys."""
    if kept := plan.kept_of_teams:
        others = f", like {len(kept) - 1} more" if len(kept) > 1 else ""
        advice = f"needs format = {TEAMS_FORMAT} in a table [spec], and a client of 1.2.0 or later"
        plan.warn(kept[0], f"is kept{others}; pruning groups, named policies and what depends on them {advice}")


def with_filtered_rules(plan: Plan, at: Place, spec: BucketSpec, current: Lifecycle) -> BucketSpec:
    """Return a bucket's spec with the lifecycle rules that its author may not know. Raises RequestInvalid."""
    given = Lifecycle(spec.lifecycle or ())
    is_replaced = plan.prune or spec.lifecycle is not UNSET
    if plan.spec.format is not UNSET or given.has_tag_or_size or not (is_replaced and current.has_tag_or_size):
        return spec
    plan.warn(at, f"rules with tags or sizes are kept as they are; removing them {_ADVICE}")
    # The spec may still have such a rule as it was before it got its filter.
    filtered = {(one.id, one.prefix) for one in current.rules if one.has_tag_or_size}
    others = Lifecycle(tuple(one for one in given.rules if (one.id, one.prefix) not in filtered))
    return replace(spec, lifecycle=others.keeping_filtered(current).rules)
