"""Stores the links to folders, and finds their makers. See `access.links`.

A node caches a link as long as a key, and only what a quorum has confirmed. All methods raise QuorumError.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from weakref import WeakValueDictionary

from dynafs.cluster.jobs.tasks import gather_bounded
from dynafs.cluster.membership.peer_clocks import PeerClocks
from dynafs.config import Settings
from dynafs.core.access import AccessKey
from dynafs.core.access.key import ROOT_KEY
from dynafs.core.access.links import (
    ID_SIZE_BYTES,
    LINKS_MAX,
    MAKER_LINKS_MAX,
    SECRET_SIZE_BYTES,
    Suspension,
    blocking_switch,
    link_id,
    reference_of,
    secret_hash,
)
from dynafs.core.access.records import LinkRecord
from dynafs.core.access.session import ID_PREFIX, SessionKey, binding_of
from dynafs.core.access.teams.records import LINK_PREFIX
from dynafs.core.files.bucket_fields import BUCKET_ID
from dynafs.core.wire.features import SAFE_DEFAULTS
from dynafs.core.wire.hashing import mac_of
from dynafs.errors import NotFound, PublicAccessBlocked, RequestInvalid, SessionRefused
from dynafs.local.ports import Clock
from dynafs.objects.catalog import access_keys
from dynafs.objects.catalog.bucket_settings import BucketSettings
from dynafs.objects.catalog.effective_keys import EffectiveKeys
from dynafs.objects.catalog.expiring_cache import ExpiringCache
from dynafs.objects.catalog.key_changes import KeyChanges
from dynafs.objects.catalog.key_records import RECORDS_AT_ONCE, KeyRecords
from dynafs.objects.catalog.sessions import Sessions
from dynafs.objects.catalog.upgrade_gate import UpgradeGate


class Links:
    """The links of a cluster."""

    def __init__(
        self,
        records: KeyRecords,
        changes: KeyChanges,
        keys: EffectiveKeys,
        sessions: Sessions,
        buckets: BucketSettings,
        upgrade: UpgradeGate,
        clock: Clock,
        clocks: PeerClocks,
        settings: Settings,
    ) -> None:
        self._records = records
        self._changes = changes
        self._keys = keys
        self._sessions = sessions
        self._buckets = buckets
        self._upgrade = upgrade
        self._clock = clock
        self._clocks = clocks
        self._token_binding = mac_of(
            settings.cluster.secret.encode(), b"dynafs: links by http.token, 1" + settings.http.token.encode()
        )
        self._cache = ExpiringCache[LinkRecord | None](clock)
        #: by link, so that a crowd of visitors makes only the nodes compete for its record
        self._turns = WeakValueDictionary[str, asyncio.Lock]()
        records.observe(self._cache.note_change)

    async def listed(self, bucket: str = "") -> list[LinkRecord]:
        """Return the links of a bucket, or of all, that have not expired, the oldest first."""
        now_ms = self._clock.wall_ms()
        found = [one for one in await self._all() if bucket in ("", one.bucket) and now_ms < one.expires_unix_ms]
        return sorted(found, key=lambda one: one.created_unix_ms)

    async def _all(self) -> list[LinkRecord]:
        if not self._upgrade.may_be_enabled(SAFE_DEFAULTS):
            return []
        return [one for one in await self._records.all(LINK_PREFIX) if isinstance(one, LinkRecord)]

    async def find(self, name: str, *, is_fresh: bool = False) -> LinkRecord | None:
        """Return a link, which may have expired, or None. Raises NotFound for a malformed name.

        is_fresh: whether to bypass the cache, in which its counts may be old.
        """
        if is_fresh:
            return await self._read(link_id(name))
        found = self._cache.get(link_id(name))
        if found is not None and self._clock.monotonic_s() < found.until_s:
            return found.value
        return await self._cache.reads.run(link_id(name), self._read)

    async def _read(self, record_id: str) -> LinkRecord | None:
        expiry = self._cache.begin_read(access_keys.LIFETIME_S)
        link = await self._records.read(record_id)
        if not isinstance(link, LinkRecord):
            return None  # not kept, since strangers can invent any number of ids
        self._cache.keep(record_id, link, expiry())
        return link

    async def standing(self, link: LinkRecord) -> tuple[AccessKey | None, Suspension]:
        """Return the key by which the visitors of a link are judged now, or else why it admits nobody."""
        if link.expires_unix_ms <= self._clock.wall_ms():
            return None, "expiry"
        if not await self.has_bucket(link):
            return None, "bucket"
        if blocking_switch(await self._buckets.find(link.bucket)):
            return None, "public_access_block"
        key = await self._credential(link.made_with)
        if key is None or key.rejection(self._clock.wall_ms()) or self._binding_of(key) != link.binding:
            return None, "maker"
        return key, ""

    async def has_bucket(self, link: LinkRecord) -> bool:
        """Return whether the very bucket for which a link was made exists."""
        with suppress(NotFound):
            return (await self._buckets.find(link.bucket)).get(BUCKET_ID, "") == link.bucket_id
        return False

    async def _credential(self, reference: str) -> AccessKey | None:
        if reference == ROOT_KEY.id:
            return ROOT_KEY
        if not reference.startswith(ID_PREFIX):
            known = await self._keys.confirmed(reference)
            return None if known is None else known.key
        session_id, _, token = reference.partition(".")
        with suppress(SessionRefused):
            return (self._sessions.recent(session_id, token) or await self._sessions.find(session_id, token)).key
        return None

    def _binding_of(self, key: AccessKey) -> bytes:
        """A new secret ends links as it ends sessions: whoever had stolen the old one may have made some."""
        return self._token_binding if key is ROOT_KEY else binding_of([key])

    async def create(
        self, key: AccessKey, bucket: str, folder: str, lasts_s: int, total_bytes: int
    ) -> tuple[LinkRecord, str]:
        """Store a link that ends no later than its maker's key, and return it with its secret.

        Raises NotFound, NotSafe, PublicAccessBlocked, and RequestInvalid if there are too many.
        """
        settings = await self._buckets.read(bucket)
        if switch := blocking_switch(settings):
            raise PublicAccessBlocked(bucket, switch)
        await self._upgrade.require(SAFE_DEFAULTS)
        _check_number(await self.remove_expired(), key)
        now_ms = self._clock.wall_ms()
        secret = self._clock.random_bytes(SECRET_SIZE_BYTES).hex()
        link = LinkRecord(
            id=link_id(self._clock.random_bytes(ID_SIZE_BYTES).hex()),
            created_unix_ms=now_ms,
            expires_unix_ms=min(filter(None, (now_ms + lasts_s * 1000, key.expires_unix_ms))),
            bucket=bucket,
            folder=folder,
            bucket_id=settings.get(BUCKET_ID, ""),
            secret_hash=secret_hash(secret),
            maker=key.id,
            maker_name=key.owner_name if isinstance(key, SessionKey) else key.name,
            maker_created_ms=key.id_created_ms,
            made_with=reference_of(key),
            binding=self._binding_of(key),
            total_bytes=total_bytes,
        )
        await self._changes.store(link)
        return link, secret

    async def change(self, link: LinkRecord, change: Callable[[LinkRecord], LinkRecord]) -> LinkRecord | None:
        """Replace the current version of a link by what `change` returns for it. Return None if it was revoked."""
        async with self._turns.setdefault(link.id, asyncio.Lock()):
            return await self._changes.change(link.id, lambda one: change(one) if isinstance(one, LinkRecord) else None)

    async def revoke(self, link: LinkRecord) -> None:
        """Remove a link, whatever its visitors change meanwhile."""
        with suppress(NotFound):
            await self._changes.remove(link.id)

    async def revoke_all(self, bucket: str) -> None:
        """Remove the links of a bucket."""
        await gather_bounded(map(self.revoke, await self.listed(bucket)), RECORDS_AT_ONCE)

    async def remove_expired(self) -> list[LinkRecord]:
        """Remove the links that have expired, and return the others."""
        links = await self._all()
        now_ms = await self._clocks.steady_ms()
        await gather_bounded((self.revoke(one) for one in links if one.expires_unix_ms <= now_ms), RECORDS_AT_ONCE)
        return [one for one in links if now_ms < one.expires_unix_ms]


def _check_number(links: list[LinkRecord], key: AccessKey) -> None:
    advice = "`dynafs share --list` shows them, and `dynafs share --revoke ID` ends one"
    if sum((one.maker, one.maker_created_ms) == (key.id, key.id_created_ms) for one in links) >= MAKER_LINKS_MAX:
        raise RequestInvalid("link", f"{key.id} has {MAKER_LINKS_MAX} links, which is the limit; {advice}")
    if len(links) >= LINKS_MAX:
        raise RequestInvalid("link", f"the cluster has {LINKS_MAX} links, which is the limit; {advice}")
