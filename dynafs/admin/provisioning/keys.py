"""Access keys in a spec: exporting one, and planning its changes.

A grant of the anonymous key for a bucket appears as that bucket's `public`. The key itself has only the others: for
folders, for prefixes, and for buckets that do not exist yet.
"""

import hmac
from collections import defaultdict
from collections.abc import Container, Mapping
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Any

import msgspec
from msgspec import UNSET

from dynafs.admin.provisioning.catalog import State
from dynafs.admin.provisioning.plan import Plan, Step, given_fields
from dynafs.admin.provisioning.policies import check_storable
from dynafs.api.oidc import RoleSpec
from dynafs.api.spec import KeySpec, Place, SpecChange
from dynafs.core.access import ANONYMOUS_ID, AccessKey, check_key_id
from dynafs.core.access.key import FIRST_KEY_ID, check_secret, new_anonymous_key, weak_secret_warning
from dynafs.core.access.owned_buckets import inheritance_warning
from dynafs.core.access.policy.document import is_reformatted
from dynafs.core.access.policy.key_policies import key_policy_text
from dynafs.core.access.rights import given_by
from dynafs.core.wire import features
from dynafs.errors import NotFound, RequestInvalid
from dynafs.objects.catalog.buckets import MAKER
from dynafs.objects.gateway.authorization import ROOT_KEY

_EPOCH = datetime.fromtimestamp(0, UTC)
_MS = timedelta(milliseconds=1)


def export_key(state: State, key: AccessKey, secret: str | None) -> KeySpec:
    """Return the spec of an existing key."""
    fields = {**_fields_of(key, state.buckets if key.is_anonymous else ()), "secret": secret}
    # What a spec omits is kept, and in a new cluster this id already has all rights.
    even_if_empty = ("grants", "rights") if key.id == FIRST_KEY_ID else ()
    return KeySpec(**{field: value for field, value in fields.items() if value or field in even_if_empty})


def plan_keys(plan: Plan, caller: AccessKey) -> None:
    """Add the steps for all keys."""
    specs = {ANONYMOUS_ID: KeySpec(), **plan.spec.access_keys}
    for key_id, spec in specs.items():
        with plan.checking("keys", key_id):
            if check_key_id(key_id) == ROOT_KEY.id:
                raise RequestInvalid("id", f"the id {key_id} is reserved")
            if key_id in plan.state.roles:
                raise RequestInvalid("id", f"{key_id} is the name of a role; give the key another id")
            _plan_key(plan, key_id, spec)
    for key_id in plan.state.keys:
        at = ("keys", key_id)
        if key_id not in specs and plan.removes(at):
            if key_id == caller.id:
                plan.refuse(at, "pruning would revoke the key that you are using; add it to the spec")
            plan.steps.append(Step([SpecChange("remove", at)], partial(plan.catalog.keys.revoke, key_id)))
    _warn_of_inheritance(plan)


def _warn_of_inheritance(plan: Plan) -> None:
    inherited = defaultdict[str, list[str]](list)
    for name, bucket in plan.state.buckets.items():
        owner = bucket.settings.get(MAKER, "")
        if owner in plan.spec.access_keys and owner not in plan.state.keys:
            inherited[owner].append(name)
    for key_id, names in inherited.items():
        plan.warn(("keys", key_id), inheritance_warning(key_id, names))


def _plan_key(plan: Plan, key_id: str, spec: KeySpec) -> None:
    at = ("keys", key_id)
    keys = plan.catalog.keys
    now_ms = plan.catalog.clock.wall_ms()
    blank = new_anonymous_key(now_ms) if key_id == ANONYMOUS_ID else AccessKey(id=key_id, created_unix_ms=now_ms)
    key = plan.state.keys.get(key_id, blank)
    elsewhere = _public_buckets(plan, spec) if key.is_anonymous else set()
    changes = [SpecChange("add", at)] if key is blank else []
    changed = changed_fields(plan, at, key, given_fields(spec), changes, elsewhere)
    secret = _new_secret(plan, key, spec)
    if secret and key is not blank:
        changes.append(SpecChange("change", (*at, "secret")))
    if key.is_anonymous:
        plan.anonymous = with_fields(key, changed, elsewhere)

    def updated(latest: AccessKey | None) -> AccessKey:
        if latest is None and not (key is blank or key.is_anonymous):
            raise NotFound("key", key_id)  # revoked since it was read
        found = with_fields(latest or blank, changed, elsewhere)
        return keys.with_secret(found, secret) if secret else found

    if changes:
        widens = key is blank or _may_widen(key, with_fields(key, changed, elsewhere))
        plan.steps.append(Step(changes, partial(keys.change, key_id, updated), widens=widens))


def changed_fields(
    plan: Plan,
    at: Place,
    key: AccessKey,
    given: Mapping[str, Any],
    changes: list[SpecChange],
    elsewhere: Container[str] = (),
) -> dict[str, Any]:
    """Return the new values for a key or role, and append the differences to `changes`."""
    changed: dict[str, Any] = {}
    for field, current in _fields_of(key, elsewhere).items():
        with plan.checking(*at, field):
            wanted = UNSET
            if field in given:
                # The policy comes last, and may refer to the key by a name that this spec gives it.
                names: dict[str, Any] = {one: value for one, value in changed.items() if one in ("name", "username")}
                wanted = _fields_of(with_fields(key, {**names, field: given[field]}, elsewhere), elsewhere)[field]
            if change := plan.difference((*at, field), current, wanted):
                changes.append(change)
                changed[field] = change.after
    _check_cluster(plan, at, key, changed)
    return changed


def _may_widen(old: AccessKey, new: AccessKey) -> bool:
    """Return whether a change may let a key do more in some bucket."""
    before = old.parsed_policy
    after = new.parsed_policy
    if old.policy != new.policy and ((before and before.has_deny) or (after and after.allows)):
        return True
    has_more = any(given_by(held) - given_by(old.grants.get(scope, ())) for scope, held in new.grants.items())
    is_extended = old.expires_unix_ms != 0 and not new.is_expired(old.expires_unix_ms)
    return has_more or is_extended or old.username != new.username


def _check_cluster(plan: Plan, at: Place, key: AccessKey, changed: Mapping[str, Any]) -> None:
    """Refuse changes that need all members, while one is down or too old."""
    is_new = key.id not in plan.state.keys and key.id not in plan.state.roles
    if "policy" in changed:
        with plan.checking(*at, "policy"):
            policy = key.with_policy(changed["policy"] or "").parsed_policy
            # No node can have an outdated copy of a new key, so its Deny does not count as a first one.
            check_storable(plan, f"key {key.id}", policy if is_new else key.parsed_policy, policy)
    if changed.get("username"):
        with plan.checking(*at, "username"):
            plan.catalog.upgrade.check(features.POLICIES)


def _public_buckets(plan: Plan, anonymous: KeySpec) -> set[str]:
    """Return the buckets whose public access is not up to the spec of the anonymous key."""
    named = [scope.removesuffix("/") for scope in anonymous.grants or {}]
    for name in named:
        if name in plan.spec.buckets:
            plan.refuse(("keys", ANONYMOUS_ID, "grants", name), "set `public` of this bucket instead")
    return {*plan.state.buckets, *plan.spec.buckets}.difference(named)


def _new_secret(plan: Plan, key: AccessKey, spec: KeySpec) -> str:
    """Return the secret to store, empty to leave it as it is."""
    at = ("keys", key.id, "secret")
    if spec.secret is UNSET:
        if key.id not in plan.state.keys:
            plan.refuse(at, "a new key needs one: set secret_file or secret_env, or add --generate-secrets DIRECTORY")
    elif key.is_anonymous:
        plan.refuse(at, "this key stands for requests without a secret")
    else:
        with plan.checking(*at):
            if not hmac.compare_digest(check_secret(spec.secret), plan.catalog.keys.secret_of(key) or ""):
                if warning := weak_secret_warning(spec.secret):
                    plan.warn(at, warning)
                return spec.secret
    return ""


def _fields_of(key: AccessKey, elsewhere: Container[str]) -> dict[str, Any]:
    """Return a key's fields as a spec would state them.

    elsewhere: the buckets whose grants are left out.
    """
    return {
        "name": "" if key.is_anonymous else key.name,
        "grants": {scope: rights for scope, rights in sorted(key.grants.items()) if scope not in elsewhere},
        "rights": key.rights,
        "expires": _EPOCH + key.expires_unix_ms * _MS if key.expires_unix_ms else None,
        "username": key.username,
        "policy": key.policy,
    }


def planned_key(plan: Plan, key: AccessKey, spec: KeySpec | RoleSpec) -> AccessKey:
    """Return a key or role with the permissions that it has after a plan without problems."""
    given = {field: getattr(spec, field) for field in ("grants", "rights")}
    given["policy"] = spec.policy and key_policy_text(spec.policy)
    fields = {field: value or None for field, value in given.items() if value is not UNSET or plan.prune}
    return with_fields(key, fields, ())


def with_fields(key: AccessKey, fields: Mapping[str, Any], elsewhere: Container[str]) -> AccessKey:
    """Return a key with these fields of a spec; None empties one. Raises RequestInvalid."""
    replace = msgspec.structs.replace
    if "name" in fields:
        if key.is_anonymous:
            raise RequestInvalid("name", "this key cannot be renamed")
        key = replace(key, name=fields["name"] or "")
    if "expires" in fields:
        key = replace(key, expires_unix_ms=_unix_ms(fields["expires"]) if fields["expires"] else 0)
    if "rights" in fields:
        key = replace(key, rights=())
        key = key.with_rights(fields["rights"]) if fields["rights"] else key
    if "grants" in fields:
        key = replace(key, grants={scope: rights for scope, rights in key.grants.items() if scope in elsewhere})
        for scope, rights in (fields["grants"] or {}).items():
            try:
                key = key.with_grant(scope, rights)
            except RequestInvalid as error:
                raise RequestInvalid("grants", error.reason, at=[scope]) from None
    return _with_policy_fields(key, fields)


def _with_policy_fields(key: AccessKey, fields: Mapping[str, Any]) -> AccessKey:
    if "username" in fields:
        key = key.with_username(fields["username"] or "")
    if "policy" not in fields:
        return key
    changed = key.with_policy(fields["policy"] or "")
    return key if is_reformatted(key.policy, changed.policy) else changed


def _unix_ms(moment: datetime) -> int:
    if not _EPOCH + _MS <= moment <= datetime.max.replace(tzinfo=UTC):
        raise RequestInvalid("expires", "use a time after 1970-01-01, up to the year 9999")
    return (moment - _EPOCH) // _MS
