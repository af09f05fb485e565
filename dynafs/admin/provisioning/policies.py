"""Policies in a spec."""

import json
from collections.abc import Mapping

from msgspec import UNSET

from dynafs.admin.provisioning.plan import Plan, Step
from dynafs.api.spec import BucketSpec, SpecChange
from dynafs.core.access import Action
from dynafs.core.access.policy import Policy, parse_policy
from dynafs.core.access.policy.bucket_rules import policy_text, rules_of
from dynafs.core.access.policy.document import is_reformatted
from dynafs.core.access.rights import BUCKET_RIGHTS
from dynafs.core.files.acl_controls import LEGACY_POLICY, SWITCHES, switches_of
from dynafs.errors import PublicAccessBlocked

_BLOCK = "BlockPublicPolicy"


def check_storable(plan: Plan, holder: str, current: Policy | None, wanted: Policy | None) -> None:
    """Raise NotSafe now, rather than halfway through a spec, with its grants in place and its Deny missing."""
    support = plan.catalog.policies.support
    if wanted is not None:
        support.check_storable(wanted)
        if wanted.has_deny and not (current and current.has_deny):
            support.check_first_deny(holder)


def plan_bucket_policy(plan: Plan, name: str, spec: BucketSpec, settings: Mapping[str, str]) -> None:
    """Add the step for a bucket's policy, which must precede those for its public access and its block."""
    at = ("buckets", name)
    catalog = plan.catalog
    current = policy_text(settings)
    policy = parse_policy(spec.policy, name, is_stored=True) if spec.policy else None
    wanted = policy.text if policy else ""
    change = plan.difference((*at, "policy"), current, UNSET if spec.policy is UNSET else wanted)
    if change is None or is_reformatted(current, wanted):
        return
    if policy is not None:
        parse_policy(wanted, name)  # a new one has stricter rules
    check_storable(plan, f"bucket {name}", rules_of(name, settings).policy, policy)
    switches = _interim_switches(plan, name, spec, settings) if policy and policy.is_public else switches_of(settings)
    changes = [change]
    # A policy of an earlier release is stored as the public grant, which ends with it.
    if LEGACY_POLICY in settings and (public := plan.anonymous.grants.get(name)):
        changes.append(SpecChange("remove", (*at, "public"), public))
        plan.anonymous = plan.anonymous.without_grant(name, BUCKET_RIGHTS)

    async def store() -> None:
        if switches != switches_of(settings):
            await catalog.settings.change(name, SWITCHES, json.dumps(sorted(switches)))
        await (catalog.policies.replace(name, wanted) if wanted else catalog.policies.remove(name))

    action = Action.PUT_POLICY if wanted else Action.DELETE_POLICY
    plan.steps.append(Step(changes, store, action, name, denies=policy is not None and policy.has_deny))


def _interim_switches(plan: Plan, name: str, spec: BucketSpec, settings: Mapping[str, str]) -> frozenset[str]:
    """Return the strictest public access block under which a public policy can be stored.

    A bucket may have got its block after its policy, and its export must still apply to another cluster.
    """
    before = switches_of(settings)
    is_kept = spec.public_access_block is UNSET and not plan.prune
    after = before if is_kept else frozenset[str](spec.public_access_block or ())
    if _BLOCK in before & after:
        raise PublicAccessBlocked(name, _BLOCK)
    return (before | after) - {_BLOCK}
