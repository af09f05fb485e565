"""The keys by which requests are judged: each with its groups, named policies and parent. See `access.teams`.

Rule: every record has its own lifetime in a cache, however many keys refer to it. An effective key expires with the
first of its records, so a change of any of them applies everywhere within `LIFETIME_S`. Only the records that have
expired are then read again. Those that a key refers to always need a quorum.
"""

from collections.abc import Collection

from msgspec.structs import replace

from dynafs.cluster.jobs.tasks import gather_bounded
from dynafs.core.access import AccessKey, Right
from dynafs.core.access.derived import has_minio_policy
from dynafs.core.access.key import FIRST_KEY_NAME, MINIO_ROLE_NAME, ROOT_KEY
from dynafs.core.access.records import AccessRecord, AccountRecord, UserRecord
from dynafs.core.access.session import SessionKey
from dynafs.core.access.teams.effective import effective_key
from dynafs.core.access.teams.records import LINK_PREFIX
from dynafs.errors import Forbidden, Unauthorized
from dynafs.local.ports import Clock
from dynafs.objects.catalog import access_keys
from dynafs.objects.catalog.access_keys import AccessKeys, KnownKey, StoredKey
from dynafs.objects.catalog.expiring_cache import Cached, ExpiringCache
from dynafs.objects.catalog.key_records import RECORDS_AT_ONCE, KeyRecords


class EffectiveKeys:
    """Finds and caches effective keys. What cannot be read raises ReadQuorumLost."""

    def __init__(self, keys: AccessKeys, records: KeyRecords, clock: Clock, *, has_minio_root: bool = False) -> None:
        self._has_minio_root = has_minio_root
        self._keys = keys
        self._records = records
        self._clock = clock
        self._cache = ExpiringCache[KnownKey[AccessKey] | None](clock)
        #: the groups, named policies and parents, each with its own expiry
        self._parts = ExpiringCache[Cached[AccessRecord | None]](clock)
        records.observe(self._on_change)

    def recent(self, key_id: str) -> KnownKey[AccessKey] | None:
        """Return a key that needs no read, else None."""
        found = self._cache.get(key_id)
        return found.value if found is not None and self._clock.monotonic_s() < found.until_s else None

    async def find(self, key_id: str) -> KnownKey[AccessKey] | None:
        """Return a key, None if there is none. It may be disabled, or have expired."""
        found = self._cache.get(key_id)
        if found is not None and self._clock.monotonic_s() < found.until_s:
            return found.value
        return await self._cache.reads.run(key_id, self._resolve)

    async def confirmed(self, key_id: str, *, is_fresh: bool = False) -> KnownKey[AccessKey] | None:
        """Return a key like `find`, but raise instead of trusting a partitioned node's own copy.

        is_fresh: whether to bypass the caches.
        """
        known = await (self._resolve(key_id, is_fresh=True) if is_fresh else self.find(key_id))
        if known is not None and known.read_error is not None:
            raise known.read_error.with_traceback(None)
        return known

    async def confirm(self, caller: AccessKey) -> AccessKey:
        """Return a caller's key as a quorum has it now. Raises Unauthorized.

        This precedes every change of a credential. Otherwise, a key that was just revoked could create its successor.
        """
        if caller.id == ROOT_KEY.id or isinstance(caller, SessionKey):
            return caller  # the token has no record, and a session can neither make a key nor add to one
        known = await self.confirmed(caller.own_id, is_fresh=True)
        secret = self._keys.secret_of(caller)
        if known is None or known.secret != secret or known.key.rejection(self._clock.wall_ms()):
            raise Unauthorized("the key was revoked or disabled, has expired, or has a new secret", is_wrong=True)
        return known.key

    async def confirm_operator(self, caller: AccessKey) -> None:
        """Raise Unauthorized or Forbidden unless a caller may still change keys, by `confirm`."""
        if not (await self.confirm(caller)).allows(Right.OPERATE):
            raise Forbidden(Right.OPERATE)

    def follows_minio(self, parent: AccessKey | None) -> bool:
        """Return whether the first policy of a key's session or service account gets MinIO's meaning."""
        if parent is None:
            return False
        is_root = self._has_minio_root and parent.name == FIRST_KEY_NAME
        return is_root or has_minio_policy(parent) or parent.name.startswith(MINIO_ROLE_NAME)

    def drop_all(self) -> None:
        """Drop all that is cached."""
        self._cache.clear()
        self._parts.clear()

    def _on_change(self, record_id: str) -> None:
        if record_id.startswith(LINK_PREFIX):  # each upload of a visitor changes it
            return
        self._parts.note_change(record_id)
        # Any key may refer to the record. The others are put together again without a read.
        self._cache.clear()

    async def _resolve(self, key_id: str, *, is_fresh: bool = False) -> KnownKey[AccessKey] | None:
        expiry = self._cache.begin_read(access_keys.LIFETIME_S)
        known = await (self._keys.confirmed(key_id, is_fresh=True) if is_fresh else self._keys.find(key_id))
        if known is None:
            self._cache.remove(key_id)
            return None
        ends_s = [known.until_s]
        key = await self._effective(known.key, ends_s, is_fresh=is_fresh)
        if key is None and not is_fresh:
            # The cached parent may be older than its first service account.
            ends_s = [known.until_s]
            key = await self._effective(known.key, ends_s, is_fresh=True)
        if key is not None and known.read_error is not None:
            key = replace(key, read_error=known.read_error)
        # The secret of a role or a provider only binds sessions, and must sign nothing.
        secret = known.secret if isinstance(known.key, UserRecord | AccountRecord) else ""
        found = None if key is None else KnownKey(key, secret, known.read_error, known.until_s)
        self._cache.keep(key_id, found, min(expiry(), *ends_s))
        return found

    async def _effective(self, key: StoredKey, ends_s: list[float], *, is_fresh: bool) -> AccessKey | None:
        """Return the effective key of a stored one, and add the expiry of each record that it has used to a list."""

        async def read(ids: Collection[str]) -> list[AccessRecord]:
            now_s = self._clock.monotonic_s()
            held = {} if is_fresh else {one: self._parts.get(one) for one in ids}
            parts = {one: found.value for one, found in held.items() if found and now_s < found.until_s}
            due = [one for one in ids if one not in parts]
            reads = (self._read_part(one) if is_fresh else self._parts.reads.run(one, self._read_part) for one in due)
            found = [*parts.values(), *await gather_bounded(reads, min(len(due), RECORDS_AT_ONCE))]
            ends_s.extend(one.until_s for one in found)
            return [one.value for one in found if one.value]

        return effective_key(key, await self._records.around(key, read=read))

    async def _read_part(self, record_id: str) -> Cached[AccessRecord | None]:
        expiry = self._parts.begin_read(access_keys.LIFETIME_S)
        part = Cached(await self._records.read(record_id), expiry())
        self._parts.keep(record_id, part, part.until_s)
        return part
