"""Lists and closes everything that admits requests without a key: ACLs, grants of the anonymous key, and statements.

Rule: closing removes the grants, and adds to each such statement the condition that the caller has a key. Both take
only a quorum, and nodes of every release follow them.

Alternatives: a public access block leaves statements for one network open, and takes the others from keys too. A Deny
needs all nodes up. Older nodes would ignore a new switch.
"""

import json
import shlex
from collections.abc import Mapping
from contextlib import suppress

import msgspec

from dynafs.access import ANONYMOUS_ID, AccessKey
from dynafs.access.key import covers
from dynafs.access.policy.bucket_rules import POLICY, rules_of
from dynafs.access.policy.visitors import for_keys_only, openings
from dynafs.access.rights import given_by
from dynafs.api.public import PublicClosure, PublicEntry
from dynafs.catalog.access_keys import AccessKeys
from dynafs.catalog.acls import ACL, IGNORED_ACL, acl_rights
from dynafs.catalog.bucket_settings import BucketSettings
from dynafs.errors import DynafsError, NotFound, NotSafe, RequestInvalid
from dynafs.files import acls
from dynafs.files.acl_controls import LEGACY_POLICY
from dynafs.gateway.files import FileGateway
from dynafs.ports import Clock

#: A request closes no further bucket after this time, so that it ends before clients and proxies give up.
REQUEST_S_MAX = 20.0

#: {bucket: its settings}
_Buckets = Mapping[str, Mapping[str, str]]


class PublicGateway:
    """Reads at a quorum, past all caches. `bucket` is empty for all buckets. Methods raise NotFound, NotSafe and
    QuorumError."""

    def __init__(self, keys: AccessKeys, settings: BucketSettings, files: FileGateway, clock: Clock) -> None:
        self._keys = keys
        self._settings = settings
        self._files = files
        self._clock = clock

    async def entries(self, bucket: str = "") -> list[PublicEntry]:
        """Return all that admits requests without a key, or will once it is not suspended."""
        buckets, granted = await self._read(bucket)
        found = [*granted, *(one for name, settings in buckets.items() for one in _stored_in(name, settings))]
        return sorted(found, key=lambda one: one.bucket)

    async def close(self, bucket: str = "", *, dry_run: bool = False) -> PublicClosure:
        """End all of `entries`. Raises RequestInvalid if a grant on prefix* covers the one bucket."""
        deadline_s = self._clock.monotonic_s() + REQUEST_S_MAX
        buckets, granted = await self._read(bucket)
        _check_separable(granted, bucket)
        stored = {name: settings for name, settings in buckets.items() if _stored_in(name, settings)}
        if granted and not dry_run:
            granted = await self._withdraw_grants(buckets, bucket)
        done = [PublicClosure(granted)] if granted else []
        for name, settings in stored.items():
            if done and not dry_run and self._clock.monotonic_s() >= deadline_s:
                return PublicClosure.joined(done, is_complete=False)
            try:
                done.append(_closing(name, settings)[0] if dry_run else await self._close_settings(name))
            except DynafsError:
                if not done or dry_run:
                    raise
                # The client needs the former policies. Its next request begins here, and gets the error.
                return PublicClosure.joined(done, is_complete=False)
        return PublicClosure.joined(done, is_complete=True)

    async def _read(self, bucket: str) -> tuple[_Buckets, list[PublicEntry]]:
        """Return the buckets, and the grants for them."""
        buckets: dict[str, Mapping[str, str]] = {}
        if bucket:
            with suppress(NotFound):  # a grant may wait for it
                buckets[bucket] = await self._settings.read(bucket)
        else:
            async for name, version in self._files.all_buckets():
                buckets[name] = version.metadata
        granted = []
        with suppress(NotFound):
            granted = self._granted(await self._keys.show(ANONYMOUS_ID), buckets, bucket)
        if bucket and not (buckets or granted):
            raise NotFound("bucket", bucket)
        return buckets, granted

    def _granted(self, key: AccessKey, buckets: _Buckets, only: str) -> list[PublicEntry]:
        found = []
        is_expired = key.is_expired(self._clock.wall_ms())
        for scope, rights in sorted(key.grants.items()):
            start = scope.partition("/")[0]
            covered = [name for name in buckets if covers(scope, name)] if start.endswith("*") else []
            for name in ([only] if covers(start, only) else []) if only else [start, *covered]:
                settings = buckets.get(name, {})
                is_acl = scope == name and given_by(acl_rights(settings, ACL)) == given_by(rights)
                is_policy = scope == name and LEGACY_POLICY in settings
                found.append(
                    PublicEntry(
                        name,
                        "policy" if is_policy else "acl" if is_acl else "grant",
                        [scope],
                        [*rights],
                        "expiry" if is_expired else "",
                        rules_of(name, settings).has_deny,
                    )
                )
        return sorted(found, key=lambda one: one.bucket)

    async def _withdraw_grants(self, buckets: _Buckets, only: str) -> list[PublicEntry]:
        withdrawn: list[PublicEntry] = []

        def changed(key: AccessKey | None) -> AccessKey | None:
            # A retry may find that its first attempt took effect, and must still report that.
            if key is None or not (found := self._granted(key, buckets, only)):
                return None
            _check_separable(found, only)
            withdrawn[:] = found
            scopes = {one.places[0] for one in found}
            return msgspec.structs.replace(
                key, grants={one: key.grants[one] for one in key.grants if one not in scopes}
            )

        await self._keys.change(ANONYMOUS_ID, changed)
        return withdrawn

    async def _close_settings(self, bucket: str) -> PublicClosure:
        closure = PublicClosure()

        def changes(settings: Mapping[str, str]) -> dict[str, str]:
            nonlocal closure
            found, changed = _closing(bucket, settings)
            closure = found if changed else closure
            return changed

        # Not through `BucketPolicies`: no Deny changes, and BlockPublicPolicy must not refuse a narrower policy.
        with suppress(NotFound):
            await self._settings.update(bucket, changes)
        return closure


def _stored_in(bucket: str, settings: Mapping[str, str]) -> list[PublicEntry]:
    """Return the entries in a bucket's own record: its suspended ACL, those of files, and statements."""
    found = []
    rules = rules_of(bucket, settings)
    if rules.policy and not rules.policy.is_readable:
        # This node denies everything under it, but others do not.
        raise NotSafe("judging public access", [f"the policy of bucket {bucket} needs a later release on this node"])
    if ignored := acl_rights(settings, IGNORED_ACL):
        found.append(PublicEntry(bucket, "acl", [bucket], [*ignored], "IgnorePublicAcls", rules.has_deny))
    if rules.file_acls == "on":
        found.append(PublicEntry(bucket, "file_acls", [bucket], ["get"], rules.acl_block, rules.has_deny))
    for statement, written, resources, actions in openings(bucket, rules.policy) if rules.policy else ():
        is_suspended = rules.is_restricted and statement.is_public
        found.append(
            PublicEntry(
                bucket,
                "policy",
                resources,
                actions,
                "RestrictPublicBuckets" if is_suspended else "",
                rules.has_deny,
                json.dumps(written, ensure_ascii=False),
                statement.index,
            )
        )
    return found


def _closing(bucket: str, settings: Mapping[str, str]) -> tuple[PublicClosure, dict[str, str]]:
    """Return what closing does to a bucket's record, and the settings that change."""
    entries = _stored_in(bucket, settings)
    policy = rules_of(bucket, settings).policy
    changes = {IGNORED_ACL: ""} if IGNORED_ACL in settings else {}
    if acls.mode_of(settings) == "on":
        # Not "off": private files would be public as soon as the bucket is opened again.
        changes[acls.SETTING] = acls.stored_mode("private-only")
    if policy is None or not any(one.statement for one in entries):
        return PublicClosure(entries), changes
    text, removed = for_keys_only(bucket, policy)
    narrowed = [one for one in entries if one.statement and one.statement_index not in removed]
    closure = PublicClosure([one for one in entries if one not in narrowed], narrowed, {bucket: policy.text})
    return closure, changes | {POLICY: text and msgspec.json.encode(text).decode()}


def _check_separable(granted: list[PublicEntry], bucket: str) -> None:
    for one in granted:
        if bucket and (scope := one.places[0]).endswith("*") and "/" not in scope:
            raise RequestInvalid(
                "bucket",
                f"the grant on {scope} covers other buckets too, so nothing was changed; close all buckets, or first "
                f"run: dynafs key deny anonymous {shlex.quote(scope)} {','.join(one.rights)}",
            )
