"""Settings of buckets that can change at any time: quotas, tags, rules for web pages.

They are in the metadata of the bucket's record, a JSON text under a name for each. Every node caches them for
`LIFETIME_S`, so a change applies to all nodes within that time. A change replaces exactly the version of the record
that it has read: of two clients that change different settings at the same time, neither undoes what the other one did.
"""

import asyncio
from collections.abc import Callable, Mapping
from typing import NamedTuple

from dynafs.cluster.coordinator.commit import UNSTAMPED, Committer
from dynafs.cluster.coordinator.records import ReplicatedRecords
from dynafs.core.access.policy.bucket_rules import rules_of
from dynafs.core.files import FileName, Version, VersionKind
from dynafs.core.files.acl_controls import SWITCHES
from dynafs.core.files.bucket_fields import CREATED, MAKER, MAKER_CREATED, created_ms
from dynafs.core.files.dated_rules import DatedRules
from dynafs.core.files.version import UPLOAD_ID_SIZE_BYTES
from dynafs.core.files.write_condition import WriteCondition, check_edit, etag_of, if_unchanged
from dynafs.core.quorum import QuorumPolicy
from dynafs.errors import NotFound, OutcomeUnknown, Overloaded, PreconditionFailed, QuorumError, RequestInvalid
from dynafs.local.ports import Clock
from dynafs.objects.catalog.buckets import Buckets
from dynafs.objects.catalog.cache_drops import CacheDrops
from dynafs.objects.catalog.expiring_cache import EXPIRED, ExpiringCache
from dynafs.objects.catalog.rule_dates import RuleDates

#: Seconds for which a node uses settings without reading them again.
LIFETIME_S = 5.0
#: Of one setting. Listings of buckets carry all of them.
SETTING_SIZE_BYTES_MAX = 8192
#: Times that a change is tried while others change the same bucket.
ATTEMPTS_MAX = 20


class _Known(NamedTuple):
    """The cached settings of a bucket.

    is_old: whether they are left from an earlier read, because they could not be read again.
    """

    settings: Mapping[str, str]
    is_old: bool = False


def stored_setting(name: str, value: str) -> str:
    """Return a setting in the form in which it is stored.

    value: the setting as one line of JSON.
    Raises RequestInvalid if it is too large.
    """
    value = _escaped(value)
    if len(value.encode()) > SETTING_SIZE_BYTES_MAX:
        raise RequestInvalid(name, f"a bucket keeps at most {SETTING_SIZE_BYTES_MAX} bytes of it")
    return value


def _escaped(value: str) -> str:
    return value.replace("\x7f", r"\u007f")  # the only control character that encoders leave as it is


def _access_in(bucket: str, settings: Mapping[str, str]) -> object:
    """Return what decides permissions. Only a change of that is worth a wait for all nodes."""
    return rules_of(bucket, settings), settings.get(SWITCHES), settings.get(MAKER), settings.get(MAKER_CREATED)


def setting_etag(settings: Mapping[str, str], name: str) -> str:
    """Return the ETag of one setting, which may be absent."""
    return etag_of(settings.get(name, ""))


class BucketSettings:
    """Reads and changes the settings of buckets."""

    def __init__(
        self,
        buckets: Buckets,
        records: ReplicatedRecords,
        committer: Committer,
        clock: Clock,
        policy: QuorumPolicy,
        rule_dates: RuleDates,
        drops: CacheDrops,
    ) -> None:
        """Start with an empty cache.

        policy: the quorum for bucket records.
        """
        self._buckets = buckets
        self._records = records
        self._committer = committer
        self._clock = clock
        self._policy = policy
        self.rule_dates = rule_dates
        self._cache = ExpiringCache[_Known](clock)
        buckets.on_deletion.append(self._cache.note_change)
        self.drops = drops
        # `Buckets` keeps for good that a bucket ignores ACLs, and a write would then make a private file public.
        drops.observers["bucket"] += [self._cache.expire, buckets.drop]
        #: called with a bucket whose settings this node may have changed
        self.observers: list[Callable[[str], None]] = []

    def drop_all(self) -> None:
        """Drop the cached settings of all buckets."""
        self._cache.clear()

    async def find(self, bucket: str) -> Mapping[str, str]:
        """Return a bucket's settings, up to `LIFETIME_S` old. Raises NotFound, ReadQuorumLost."""
        cached = self._cache.get(bucket)
        if cached is not None and not cached.value.is_old and self._clock.monotonic_s() < cached.until_s:
            return cached.value.settings
        return (await self._cache.reads.run(bucket, self._fetch)).settings

    async def shown(self, bucket: str) -> Mapping[str, str]:
        """Return a bucket's settings like `find`, for uses such as display that can accept outdated ones.

        If they cannot be read, this returns the last known settings, or none. It tries again only after `LIFETIME_S`,
        so that requests do not keep waiting for the read.
        """
        cached = self._cache.get(bucket)
        if cached is not None and self._clock.monotonic_s() < cached.until_s:
            return cached.value.settings
        expiry = self._cache.begin_read(LIFETIME_S)
        try:
            return await self.find(bucket)
        except NotFound:
            return {}
        except QuorumError:
            settings = {} if cached is None else cached.value.settings
            self._cache.keep(bucket, _Known(settings, is_old=True), expiry())
            return settings

    async def if_readable(self, bucket: str) -> Mapping[str, str] | None:
        """Like `shown`, but return None while the settings cannot be read."""
        settings = await self.shown(bucket)
        cached = self._cache.get(bucket)
        return None if cached is not None and cached.value.is_old else settings

    async def read(self, bucket: str) -> Mapping[str, str]:
        """Return a bucket's settings, past the cache. Raises NotFound, ReadQuorumLost."""
        return (await self._version(bucket)).metadata

    async def dated_rules(self, bucket: str) -> DatedRules:
        """Return a bucket's lifecycle rules with their dates, past the cache. Raises NotFound, ReadQuorumLost."""
        return self.rule_dates.of(await self._version(bucket))

    async def change(
        self,
        bucket: str,
        name: str,
        value: str | Callable[[Mapping[str, str]], str],
        only_if: WriteCondition | None = None,
    ) -> None:
        """Replace one setting of a bucket.

        value: one line of JSON, or a function that computes it from the current settings. An empty value removes the
            setting.
        only_if: a condition on the `setting_etag` of the current value.
        Raises RequestInvalid if the value is too large, and Overloaded while many other clients change the bucket. Also
        raises NotFound, BucketClosing, PreconditionFailed, QuorumError.
        """

        def changes(settings: Mapping[str, str]) -> dict[str, str]:
            stored = stored_setting(name, value if isinstance(value, str) else value(settings))
            check_edit(only_if, setting_etag(settings, name), is_done=settings.get(name, "") == stored)
            return {name: stored}

        await self.update(bucket, changes)

    async def update(
        self, bucket: str, changes: Callable[[Mapping[str, str]], Mapping[str, str]], *, at_all_owners: bool = False
    ) -> Mapping[str, str]:
        """Replace several settings atomically, and return all settings of the bucket.

        changes: takes the current settings, and returns those to replace. The caller must limit their size.
        at_all_owners: whether to write the settings to every owner, even if they are unchanged.
        Raises the same errors as `change`.
        """
        commit = self._committer.commit_at_all if at_all_owners else self._committer.commit_if
        key = FileName.of_bucket(bucket).key
        for _ in range(ATTEMPTS_MAX):
            version = await self._version(bucket)
            if version.etag:
                # It is being deleted. Unless that was given up, this raises BucketClosing.
                self._buckets.drop(bucket)
                await self._buckets.find_open(bucket)
                continue
            merged = {name: value for name, value in {**version.metadata, **changes(version.metadata)}.items() if value}
            merged |= await self.rule_dates.after_change(version, merged)
            settings = {name: _escaped(value) for name, value in merged.items() if value}
            if settings == version.metadata and not at_all_owners:
                return settings
            settings = {CREATED: str(created_ms(version)), **settings}
            draft = Version(
                UNSTAMPED,
                VersionKind.FILE,
                self._clock.random_bytes(UPLOAD_ID_SIZE_BYTES),
                metadata=settings,
                inline=version.inline,
            )
            condition = WriteCondition(if_match='""', upload_id=version.upload_id)
            is_access = _access_in(bucket, settings) != _access_in(bucket, version.metadata)
            try:
                writing = commit(key, draft, condition, self._policy)
                await (self.drops.after(writing, "bucket", bucket) if is_access else writing)
            except PreconditionFailed, OutcomeUnknown:
                continue
            finally:
                self._drop(bucket)
            self._buckets.drop_if_changed(bucket, draft)
            return settings
        raise Overloaded(f"too many clients change the settings of bucket {bucket}")

    async def swap(self, bucket: str, name: str, old: str, new: str) -> None:
        """Replace a setting only if it still has the old value. Raises what `change` raises."""
        await self.change(bucket, name, new, if_unchanged(etag_of(old)))

    async def wait_out_caches(self) -> None:
        """Return when no node uses settings from before this call, not even one that is cut off."""
        await asyncio.sleep(LIFETIME_S)

    async def _version(self, bucket: str) -> Version:
        version = (await self._records.read(FileName.of_bucket(bucket).key, self._policy)).newest
        if version is None or not version.is_file:
            raise NotFound("bucket", bucket)
        # The node that changed the bucket's quorums may have crashed before it could announce that.
        self._buckets.drop_if_changed(bucket, version)
        return version

    async def _fetch(self, bucket: str) -> _Known:
        expiry = self._cache.begin_read(LIFETIME_S)
        self._cache.remove(bucket)
        version = await self._version(bucket)
        known = _Known(version.metadata)
        self._cache.keep(bucket, known, EXPIRED if self._buckets.state_of(version).is_closing else expiry())
        return known

    def _drop(self, bucket: str) -> None:
        """Read the settings again for the next request."""
        self._cache.note_change(bucket)
        for observer in self.observers:
            observer(bucket)
