"""Versioning and Object Lock in a spec. Neither can be turned off, so pruning leaves them on."""

from collections.abc import Awaitable, Callable
from functools import partial

from msgspec import UNSET

from dynafs.admin.provisioning.plan import Plan, Step
from dynafs.api.spec import BucketSpec
from dynafs.core.access import Action
from dynafs.core.files import BucketPolicy
from dynafs.core.files.versioning import Versioning, VersioningMode
from dynafs.errors import BucketStateInvalid


def exported_versioning(versioning: Versioning) -> dict[str, object]:
    """Return the fields of a `BucketSpec`, None for those that are not set."""
    return {
        "versioning": None if versioning.status is VersioningMode.OFF else versioning.status,
        "object_lock": versioning.object_lock or None,
        "default_retention": versioning.default_retention,
    }


def plan_versioning(plan: Plan, name: str, spec: BucketSpec, policy: BucketPolicy, current: Versioning) -> None:
    """Add the steps for one bucket, which may not exist yet."""
    at = ("buckets", name)
    switch = plan.catalog.versioning

    def add_step(before: Versioning, after: Versioning, run: Callable[[], Awaitable[object]], action: Action) -> None:
        if after == before:
            return
        if after.is_versioned:
            switch.check(name, policy)
        old = exported_versioning(before)
        new = exported_versioning(after)
        changes = [change for field in old if (change := plan.difference((*at, field), old[field], new[field]))]
        plan.steps.append(Step(changes, run, action, name))

    for field, is_on in ("versioning", current.is_versioned), ("object_lock", current.object_lock):
        if plan.prune and is_on and getattr(spec, field) is UNSET and not spec.object_lock:
            plan.warn((*at, field), "stays as it is, because it cannot be turned off")
    with plan.checking(*at, "versioning"):
        mode = spec.versioning or (VersioningMode.ENABLED if spec.object_lock else current.status)
        switched = current.with_mode(mode)
        add_step(current, switched, partial(switch.set_mode, name, mode), Action.PUT_VERSIONING)
        with plan.checking(*at, "default_retention" if spec.default_retention else "object_lock"):
            locked = _with_lock(plan, name, spec, switched)
            add_step(switched, locked, partial(switch.set_lock, name, locked.default_retention), Action.PUT_OBJECT_LOCK)


def _with_lock(plan: Plan, name: str, spec: BucketSpec, current: Versioning) -> Versioning:
    if spec.object_lock is False and current.object_lock:
        raise BucketStateInvalid("Object Lock cannot be turned off")
    if not (spec.object_lock or current.object_lock):
        if spec.default_retention:
            raise BucketStateInvalid("needs object_lock = true")
        return current
    if spec.default_retention is not UNSET:
        return current.with_lock(spec.default_retention)
    is_pruned = current.default_retention and plan.removes(("buckets", name, "default_retention"))
    return current.with_lock(None if is_pruned else current.default_retention)
