"""The lifecycle rule behind `dynafs versioning --keep`. It has an id of its own, so that other rules stay untouched."""

from msgspec.structs import replace

from dynafs.core.files.lifecycle import RULES_MAX, FileFilter, Lifecycle, LifecycleRule
from dynafs.errors import RequestInvalid

KEEP_RULE_ID = "keep-versions"


def keep_rule(lifecycle: Lifecycle) -> LifecycleRule | None:
    """Return the rule, None unless it is in force for the whole bucket."""
    general = (one for one in lifecycle.rules if one.is_enabled and one.filter == FileFilter())
    return next((one for one in general if one.id == KEEP_RULE_ID), None)


def with_keep_days(lifecycle: Lifecycle, days: int | None) -> Lifecycle:
    """Return the rules with noncurrent versions kept for so many days, or forever. Raises RequestInvalid."""
    old = keep_rule(lifecycle) or LifecycleRule(id=KEEP_RULE_ID)
    new = replace(old, noncurrent_days=days, keep_noncurrent=None, expire_markers=True if days else None)
    others = tuple(one for one in lifecycle.rules if one is not old)
    if not new.has_action:
        return Lifecycle(others)
    if any(one.id == KEEP_RULE_ID for one in others):
        raise RequestInvalid("keep_days", f"the lifecycle rule {KEEP_RULE_ID} is disabled or has a filter; rename it")
    if len(others) >= RULES_MAX:
        raise RequestInvalid("keep_days", f"this takes a lifecycle rule, and the bucket already has {RULES_MAX}")
    return Lifecycle((*others, new))
