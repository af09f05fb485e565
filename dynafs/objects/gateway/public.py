"""Lists public access, which admits requests without an access key, and closes (revokes) it.

It is stored in two places. The anonymous key has grants, each on a scope: a bucket, a path in one, or all buckets that
match `prefix*`. A bucket's own record has its ACL settings and its policy, whose statements may allow everyone.

A `PublicEntry` describes one such grant, ACL or statement. It is *suspended* while the bucket's public access block, or
the expiry of the anonymous key, keeps it from taking effect. A `PublicClosure` reports what closing has changed.

Rule: closing removes the grants and public ACL settings, and *narrows* each public statement by the condition that the
caller has an access key. These changes need only a quorum, and nodes of every release obey them.

Alternatives: S3's public access block would leave open the statements that admit everyone from one network, and would
suspend the other statements even for callers with a key. Adding a Deny needs all nodes up.
"""

import json
import shlex
from collections.abc import Mapping
from contextlib import suppress
from typing import Literal

import msgspec

from dynafs.api.public import PublicClosure, PublicEntry
from dynafs.core.access import ANONYMOUS_ID, AccessKey
from dynafs.core.access.key import covers
from dynafs.core.access.policy.bucket_rules import POLICY, rules_of
from dynafs.core.access.policy.visitors import for_keys_only, openings
from dynafs.core.access.records import AccessRecord, AnonymousRecord
from dynafs.core.access.rights import given_by
from dynafs.core.access.teams.effective import own_key
from dynafs.core.files import acls
from dynafs.core.files.acl_controls import ACL, IGNORED_ACL, LEGACY_POLICY
from dynafs.errors import DynafsError, NotFound, NotSafe, RequestInvalid
from dynafs.local.ports import Clock
from dynafs.objects.catalog.access_keys import AccessKeys
from dynafs.objects.catalog.acls import acl_rights
from dynafs.objects.catalog.bucket_settings import BucketSettings
from dynafs.objects.gateway.files import FileGateway

#: A request closes no further bucket after this time, so that it ends before clients and proxies give up.
REQUEST_S_MAX = 20.0

#: {bucket: its settings}
_Buckets = Mapping[str, Mapping[str, str]]


class PublicGateway:
    """Lists and closes public access. It reads at a quorum and bypasses all caches.

    An empty `bucket` argument means all buckets. Methods raise NotFound, NotSafe and QuorumError.
    """

    def __init__(self, keys: AccessKeys, settings: BucketSettings, files: FileGateway, clock: Clock) -> None:
        self._keys = keys
        self._settings = settings
        self._files = files
        self._clock = clock

    async def entries(self, bucket: str = "") -> list[PublicEntry]:
        """Return the grants, ACLs and statements that admit requests without a key, including suspended ones."""
        buckets, entries = await self._read(bucket)
        for name, settings in buckets.items():
            entries += _entries_in_settings(name, settings)
        return sorted(entries, key=lambda entry: entry.bucket)

    async def close(self, bucket: str = "", *, dry_run: bool = False) -> PublicClosure:
        """Revoke all access that `entries` lists, and return what was changed, with the former policies.

        If the result is not complete, the client must repeat the request.

        Raises RequestInvalid if a single bucket is named and a grant on `prefix*` covers it.
        """
        deadline_s = self._clock.monotonic_s() + REQUEST_S_MAX
        buckets, granted = await self._read(bucket)
        _check_separable(granted, bucket)
        open_buckets = {name: settings for name, settings in buckets.items() if _entries_in_settings(name, settings)}
        if granted and not dry_run:
            granted = await self._withdraw_grants(buckets, bucket)
        closures = [PublicClosure(granted)] if granted else []
        for name, settings in open_buckets.items():
            # Each request closes something, however late it is, so that repeating it makes progress.
            if closures and not dry_run and self._clock.monotonic_s() >= deadline_s:
                return PublicClosure.joined(closures, is_complete=False)
            try:
                if dry_run:
                    closure, _ = _plan_closure(name, settings)
                else:
                    closure = await self._close_settings(name)
                closures.append(closure)
            except DynafsError:
                if not closures or dry_run:
                    raise
                # Raising would lose the report on what is already closed, with the former policies. The client's next
                # request begins at this bucket, and gets the error then.
                return PublicClosure.joined(closures, is_complete=False)
        return PublicClosure.joined(closures, is_complete=True)

    async def _read(self, bucket: str) -> tuple[_Buckets, list[PublicEntry]]:
        """Return the settings of the buckets, and the anonymous key's grants on them."""
        buckets: dict[str, Mapping[str, str]] = {}
        if bucket:
            with suppress(NotFound):  # a grant can name a bucket that does not exist yet
                buckets[bucket] = await self._settings.read(bucket)
        else:
            async for name, version in self._files.all_buckets():
                buckets[name] = version.metadata
        granted = []
        with suppress(NotFound):
            granted = self._grant_entries(own_key(await self._keys.show(ANONYMOUS_ID)), buckets, bucket)
        if bucket and not (buckets or granted):
            raise NotFound("bucket", bucket)
        return buckets, granted

    def _grant_entries(self, key: AccessKey, buckets: _Buckets, only: str) -> list[PublicEntry]:
        """Return an entry for each grant of the anonymous key and each bucket that it covers.

        only: the bucket to report on; empty for all.
        """
        entries = []
        is_expired = key.is_expired(self._clock.wall_ms())
        for scope, rights in sorted(key.grants.items()):
            for name in _buckets_in_scope(scope, buckets, only):
                settings = buckets.get(name, {})
                # Bucket ACLs, and legacy policies, are stored as grants. Report what the user had set.
                source: Literal["policy", "acl", "grant"] = "grant"
                if scope == name and LEGACY_POLICY in settings:
                    source = "policy"
                elif scope == name and given_by(acl_rights(settings, ACL)) == given_by(rights):
                    source = "acl"
                has_deny = rules_of(name, settings).has_deny
                entries.append(
                    PublicEntry(
                        name,
                        source,
                        places=[scope],
                        rights=[*rights],
                        suspended_by="expiry" if is_expired else "",
                        has_deny=has_deny,
                    )
                )
        return sorted(entries, key=lambda entry: entry.bucket)

    async def _withdraw_grants(self, buckets: _Buckets, only: str) -> list[PublicEntry]:
        """Remove the anonymous key's grants on the bucket `only`, or on all if that is empty, and return them."""
        withdrawn: list[PublicEntry] = []

        def changed(key: AccessRecord | None) -> AnonymousRecord | None:
            # A retry may find that its first attempt took effect, and must still report that.
            if not isinstance(key, AnonymousRecord) or not (
                entries := self._grant_entries(own_key(key), buckets, only)
            ):
                return None
            _check_separable(entries, only)
            withdrawn[:] = entries
            scopes = {entry.places[0] for entry in entries}
            remaining = {scope: rights for scope, rights in key.grants.items() if scope not in scopes}
            return msgspec.structs.replace(key, grants=remaining)

        await self._keys.change(ANONYMOUS_ID, changed)
        return withdrawn

    async def _close_settings(self, bucket: str) -> PublicClosure:
        """Close the public access that a bucket's own record gives, and return what was changed."""
        closure = PublicClosure()

        def changes(settings: Mapping[str, str]) -> dict[str, str]:
            nonlocal closure
            planned, changed = _plan_closure(bucket, settings)
            if changed:  # a retry that finds nothing left to do keeps the report of the earlier attempt
                closure = planned
            return changed

        # Not through `BucketPolicies`: no Deny changes, and BlockPublicPolicy must not refuse a narrower policy.
        with suppress(NotFound):
            await self._settings.update(bucket, changes)
        return closure


def _buckets_in_scope(scope: str, buckets: _Buckets, only: str) -> list[str]:
    """Return the bucket names under which a grant is reported. Without `only`, a `prefix*` is itself among them."""
    pattern = scope.partition("/")[0]
    if only:
        return [only] if covers(pattern, only) else []
    if not pattern.endswith("*"):
        return [pattern]
    return [pattern, *(name for name in buckets if covers(scope, name))]


def _entries_in_settings(bucket: str, settings: Mapping[str, str]) -> list[PublicEntry]:
    """Return the entries in a bucket's own record: its suspended ACL, object ACLs, and policy statements."""
    entries = []
    rules = rules_of(bucket, settings)
    if rules.policy and not rules.policy.is_readable:
        # This node denies everything under a policy that it cannot parse, but newer nodes may allow public access.
        raise NotSafe("judging public access", [f"the policy of bucket {bucket} needs a later release on this node"])
    if ignored := acl_rights(settings, IGNORED_ACL):
        entries.append(PublicEntry(bucket, "acl", [bucket], [*ignored], "IgnorePublicAcls", rules.has_deny))
    if rules.file_acls == "on":
        entries.append(PublicEntry(bucket, "file_acls", [bucket], ["get"], rules.acl_block, rules.has_deny))
    if not rules.policy:
        return entries
    for statement, written, resources, actions in openings(bucket, rules.policy):
        is_suspended = rules.suspends(statement)
        entries.append(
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
    return entries


def _plan_closure(bucket: str, settings: Mapping[str, str]) -> tuple[PublicClosure, dict[str, str]]:
    """Return what closing does to a bucket's record, and the settings that change."""
    entries = _entries_in_settings(bucket, settings)
    policy = rules_of(bucket, settings).policy
    # Clear a suspended public ACL too, or it would return when the public access block is lifted.
    changes = {IGNORED_ACL: ""} if IGNORED_ACL in settings else {}
    if acls.mode_of(settings) == "on":
        # Not "off": private files would be public as soon as the bucket is opened again.
        changes[acls.SETTING] = acls.stored_mode("private-only")
    if policy is None or not any(entry.statement for entry in entries):
        return PublicClosure(entries), changes
    text, removed = for_keys_only(bucket, policy)
    narrowed = [entry for entry in entries if entry.statement and entry.statement_index not in removed]
    closed = [entry for entry in entries if entry not in narrowed]
    changes[POLICY] = msgspec.json.encode(text).decode() if text else ""
    return PublicClosure(closed, narrowed, {bucket: policy.text}), changes


def _check_separable(granted: list[PublicEntry], bucket: str) -> None:
    """Raise RequestInvalid if one bucket is to be closed, but a grant on it also covers other buckets."""
    for entry in granted:
        scope = entry.places[0]
        if bucket and scope.endswith("*") and "/" not in scope:
            raise RequestInvalid(
                "bucket",
                f"the grant on {scope} covers other buckets too, so nothing was changed; close all buckets, or first "
                f"run: dynafs key deny anonymous {shlex.quote(scope)} {','.join(entry.rights)}",
            )
