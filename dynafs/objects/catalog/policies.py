"""Access policies of buckets: a setting in the bucket's record, which nodes cache for `LIFETIME_S`.

Problem: a node that cannot read the record must not overlook a Deny, yet must keep serving buckets that have none.

Rule: before a bucket gets its first Deny, all owners of its record store the mark `MAY_DENY`, and all members drop the
bucket from their caches. So a node that knows a bucket without the mark follows grants and reads nothing. With the
mark, or where only an Allow could help, it needs a recent quorum read. The mark is removed with the last Deny.

Alternatives: trusting the last known policy would let a partitioned node allow for as long as the partition lasts.
"""

import hashlib
from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from typing import NamedTuple

import msgspec

from dynafs.cluster.membership.cluster import Cluster
from dynafs.core.access.minio.marks import UNMARKED, Mark, parse_bucket_policy
from dynafs.core.access.owned_buckets import Owner, owner_of
from dynafs.core.access.policy import Policy
from dynafs.core.access.policy.bucket_rules import (
    MINIO_POLICY,
    NO_RULES,
    POLICY,
    POLICY_RULES,
    BucketRules,
    mark_of,
    policy_text,
    rules_of,
)
from dynafs.core.access.policy.document import is_reformatted
from dynafs.core.files import acls
from dynafs.core.files.acl_controls import LEGACY_POLICY, switches_of
from dynafs.core.files.bucket_fields import MAY_DENY
from dynafs.core.files.write_condition import WriteCondition
from dynafs.core.wire import features
from dynafs.errors import BucketInUse, NotFound, Overloaded, PolicyInvalid, PublicAccessBlocked, ReadQuorumLost
from dynafs.local.ports import Clock
from dynafs.objects.catalog.all_members import drain_all_members
from dynafs.objects.catalog.bucket_settings import ATTEMPTS_MAX, LIFETIME_S, BucketSettings
from dynafs.objects.catalog.buckets import Buckets
from dynafs.objects.catalog.expiring_cache import EXPIRED, ExpiringCache
from dynafs.objects.catalog.policy_support import PolicySupport
from dynafs.objects.catalog.public_access import PublicAccess

GUARD_SIZE_BYTES = 8


class KnownRules(NamedTuple):
    """A bucket's access rules, as far as this node knows them.

    read_error: the error, if the bucket's policy could not be read. The policy is then known to have no Deny, but it
        may allow more than `rules` does.
    owner: the bucket's owner.
    is_owner_sure: False if that is only by a single copy, which may have missed a change, in a strong bucket.
    """

    rules: BucketRules = NO_RULES
    read_error: ReadQuorumLost | None = None
    owner: Owner = Owner()
    is_owner_sure: bool = True


class _Entry(NamedTuple):
    """The cached access rules of a bucket.

    drops: the value of `Buckets.drops` for this entry, which keeps the rules from outliving their bucket.
    """

    known: KnownRules
    drops: int


class _Unguarded(Exception):
    """Not all members are known to expect a Deny."""


def policy_etag(text: str) -> str:
    """Return the ETag of a policy, which may be empty."""
    return hashlib.sha256(text.encode()).hexdigest()[:32]


class BucketPolicies:
    """Reads, caches and changes the policies of buckets, for all APIs."""

    def __init__(
        self,
        cluster: Cluster,
        support: PolicySupport,
        buckets: Buckets,
        settings: BucketSettings,
        public: PublicAccess,
        clock: Clock,
    ) -> None:
        self._cluster = cluster
        self.support = support
        self._buckets = buckets
        self._settings = settings
        self._public = public
        self._clock = clock
        self._cache = ExpiringCache[_Entry](clock)
        self.may_have_acls = buckets.may_have_acls
        settings.observers.append(self._cache.expire)
        settings.drops.observers["bucket"].append(self._cache.expire)

    def may_deny(self, bucket: str) -> bool:
        """Return whether a bucket's policy has to be read before a grant counts."""
        return not self._buckets.is_unguarded(bucket) and self.support.may_be_enabled(features.POLICIES)

    async def find(self, bucket: str) -> KnownRules:
        """Return a bucket's rules, up to `LIFETIME_S` old; none for a missing one. Raises ReadQuorumLost."""
        return await self.current(bucket) if self.support.may_be_enabled(features.POLICIES) else KnownRules()

    async def current(self, bucket: str) -> KnownRules:
        """Like `find`, but read even in a cluster that has no policies."""
        return self.recent(bucket) or (await self._cache.reads.run(bucket, self._fetch)).known

    def recent(self, bucket: str) -> KnownRules | None:
        """Return what `current` would, or None if that takes a read."""
        cached = self._cache.get(bucket)
        drops = self._buckets.drops
        if cached is not None and cached.value.drops == drops and self._clock.monotonic_s() < cached.until_s:
            return cached.value.known
        return None

    async def acl_rules(self, bucket: str) -> BucketRules:
        """Like `current`, for a question about the ACLs of files alone: most buckets need no read for that."""
        return (await self.current(bucket)).rules if self._buckets.may_have_acls(bucket) else NO_RULES

    def last_known(self, bucket: str) -> BucketRules:
        """Return the rules that `find` last read, however old."""
        cached = self._cache.get(bucket)
        return NO_RULES if cached is None else cached.value.known.rules

    async def _fetch(self, bucket: str) -> _Entry:
        expiry = self._cache.begin_read(LIFETIME_S)
        drops = self._buckets.drops
        try:
            state = await self._buckets.read(bucket)
        except NotFound:
            return _Entry(KnownRules(), drops)
        if state.lost is None:
            rules = rules_of(bucket, state.version.metadata)
        elif MAY_DENY in state.version.metadata:
            raise state.lost
        else:
            rules = BucketRules(file_acls="private-only") if acls.has_mode(state.version.metadata) else NO_RULES
        owner = owner_of(state.version)
        last = self._cache.get(bucket)
        is_unchanged = last is not None and last.value.known.is_owner_sure and last.value.known.owner == owner
        is_sure = state.lost is None or state.policy.is_available or is_unchanged
        entry = _Entry(KnownRules(rules, state.lost, owner, is_sure), drops)
        self._cache.keep(bucket, entry, EXPIRED if state.is_closing or state.lost else expiry())
        return entry

    async def read(self, bucket: str) -> str:
        """Return the policy as it was given, past the cache; empty for none. Raises NotFound, ReadQuorumLost."""
        settings = await self._settings.read(bucket)
        return policy_text(settings) or await self._legacy_text(bucket, settings)

    async def _legacy_text(self, bucket: str, settings: Mapping[str, str]) -> str:
        text = policy_text(settings, LEGACY_POLICY)
        return text if text and await self._public.rights(bucket) else ""

    async def mark(self, bucket: str) -> Mark:
        """Return by which rules a bucket's policy is read, as far as that is known."""
        if not self.support.is_enabled(features.MINIO_RULES):
            return UNMARKED
        return mark_of(await self._settings.shown(bucket))

    async def is_public(self, bucket: str) -> bool:
        """Return whether its policy, ACL or a public grant opens some of a bucket. Raises NotFound, ReadQuorumLost."""
        return rules_of(bucket, await self._settings.read(bucket)).is_public or await self._public.has_any(bucket)

    async def compiled(self, bucket: str, document: str | bytes, mark: Mark | None = None) -> Policy:
        """Return a policy that a bucket may get, under its own mark or a new one.

        Raises PolicyInvalid, NotFound, ReadQuorumLost.
        """
        if mark is None and self.support.may_be_enabled(features.MINIO_RULES):
            mark = mark_of(await self._settings.read(bucket))
        try:
            return parse_bucket_policy(document, bucket, mark or UNMARKED)
        except PolicyInvalid:
            # Setting the stored policy again succeeds, even if it would not be accepted as a new one.
            policy = parse_bucket_policy(document, bucket, mark or UNMARKED, is_stored=True)
            if not is_reformatted(await self.read(bucket), policy.text):
                raise
            return policy

    async def check(self, bucket: str, document: str) -> None:
        """Raise what `replace` would raise because of this policy: PolicyInvalid, PublicAccessBlocked, NotFound."""
        policy = await self.compiled(bucket, document)
        _Change(bucket, policy.text, None).checked(await self._settings.read(bucket))

    async def replace(
        self, bucket: str, document: str | bytes, only_if: WriteCondition | None = None, mark: Mark | None = None
    ) -> Policy:
        """Store a bucket's policy, and return it.

        only_if: a condition on the `policy_etag` of the current policy.
        mark: one that the bucket gets in the same write, so that no policy is ever read by rules it was not meant for.
        Raises PolicyInvalid, PublicAccessBlocked, NotSafe, and the errors of `BucketSettings.change`.
        """
        policy = await self.compiled(bucket, document, mark)
        await self._store(_Change(bucket, policy.text, mark, only_if))
        return policy

    async def remove(self, bucket: str, only_if: WriteCondition | None = None, mark: Mark | None = None) -> None:
        """Remove the policy, if there is one. Raises NotSafe for a mark, and what `BucketSettings.change` raises."""
        await self._store(_Change(bucket, "", mark, only_if))

    async def set_mark(self, bucket: str, mark: Mark) -> None:
        """Change by which rules a bucket's policy is read. Raises what `replace` raises."""
        await self._store(_Change(bucket, None, mark))

    async def _store(self, change: _Change) -> None:
        bucket = change.bucket
        settings = await self._settings.read(bucket)
        change = change._replace(legacy=await self._legacy_text(bucket, settings))
        # A refused policy must not enable a feature.
        policy = change.checked(settings)
        if change.mark is not None:
            await self.support.require(features.MINIO_RULES)
        if policy is not None:
            if policy.has_idle_actions:
                await self.support.require(features.SAFE_DEFAULTS)
            await self.support.require(features.POLICIES)
        await self._commit(change)
        if LEGACY_POLICY in settings and change.text is not None:
            # In this order, visitors always have one of both, and a retry finds what is left to do.
            await self._public.replace(bucket, (), is_operator=True)
            await self._settings.change(bucket, LEGACY_POLICY, "")

    async def _commit(self, change: _Change) -> None:
        guard = ""
        for _ in range(ATTEMPTS_MAX):
            with suppress(_Unguarded):
                await self._settings.update(change.bucket, partial(change.apply, guard))
                return
            with suppress(BucketInUse):
                guard = await self._guard(change.bucket)
        raise Overloaded(f"slow writes or other changes kept interrupting the change of the policy of {change.bucket}")

    async def _guard(self, bucket: str) -> str:
        """Make all members expect a Deny, and return the mark that stands for this."""
        self.support.check_first_deny(f"bucket {bucket}")
        mark = f'"{self._clock.random_bytes(GUARD_SIZE_BYTES).hex()}"'
        settings = await self._settings.update(
            bucket, lambda old: {MAY_DENY: old.get(MAY_DENY, mark)}, at_all_owners=True
        )
        await drain_all_members(self._cluster, f"changing the policy of bucket {bucket}", bucket)
        return settings[MAY_DENY]


class _Change(NamedTuple):
    """A requested change of a bucket's policy.

    text: the new policy, empty to remove the current one, or None to keep it.
    mark: the new mark, or None to keep it.
    legacy: the text of a policy that is in effect as a public grant; see `LEGACY_POLICY`.
    """

    bucket: str
    text: str | None
    mark: Mark | None
    only_if: WriteCondition | None = None
    legacy: str = ""

    def checked(self, settings: Mapping[str, str]) -> Policy | None:
        """Return the policy that the bucket has after the change."""
        current = policy_text(settings) or self.legacy
        if self.only_if and current != self.text and (failure := self.only_if.failure_of_etag(policy_etag(current))):
            raise failure
        if not (text := policy_text(settings) if self.text is None else self.text):
            return None
        policy = parse_bucket_policy(text, self.bucket, self.mark or mark_of(settings), is_stored=True)
        if self.text and policy.is_public and "BlockPublicPolicy" in switches_of(settings):
            raise PublicAccessBlocked(self.bucket, "BlockPublicPolicy")
        return policy

    def apply(self, guard: str, settings: Mapping[str, str]) -> dict[str, str]:
        policy = self.checked(settings)
        texts = {POLICY: policy.text if policy else ""}
        if self.mark is not None:
            texts |= {POLICY_RULES: self.mark.rules, MINIO_POLICY: self.mark.minio_policy}
        changes = {name: text and msgspec.json.encode(text).decode() for name, text in texts.items()}
        if not (policy and policy.has_deny):
            return changes | {MAY_DENY: ""}
        if settings.get(MAY_DENY) != guard and not (MAY_DENY in settings and rules_of(self.bucket, settings).has_deny):
            raise _Unguarded
        return changes
