"""Access keys of the cluster: replicated records in a bucket that no client can name.

Every node caches a key for `LIFETIME_S`, so requests need no record read, and a change applies to all nodes within that
time. A change replaces exactly the version that it was made from: of two operators who change a key at the same time,
neither gives back what the other one takes.

Clients can invent any number of ids. After `UNKNOWN_MAX` unknown ids within `LIFETIME_S`, a node lists all ids once and
looks further ones up there, instead of reading a record for each.
"""

import hmac
from collections.abc import Callable
from contextlib import suppress
from typing import NamedTuple

import msgspec

from dynafs.cluster.coordinator.commit import UNSTAMPED, Committer
from dynafs.cluster.coordinator.records import ReplicatedRecords
from dynafs.cluster.replica.remade_keys import origin_after
from dynafs.core.access import ANONYMOUS_ID, AccessKey, Right
from dynafs.core.access.key import FIRST_KEY_NAME, ROOT_KEY
from dynafs.core.access.sealed_secret import NONCE_SIZE_BYTES, SecretSealer
from dynafs.core.access.session import SessionKey
from dynafs.core.access.stored_key import decode_key, encode_key
from dynafs.core.causality import Stamp
from dynafs.core.files import FileName, Version, VersionKind
from dynafs.core.files.history.upkeep import PERMANENT
from dynafs.core.files.name import KEYS_BUCKET
from dynafs.core.files.version import UPLOAD_ID_SIZE_BYTES
from dynafs.core.files.write_condition import IF_ABSENT, WriteCondition
from dynafs.core.quorum import ANY_COPY, QuorumPolicy
from dynafs.errors import (
    Forbidden,
    NotFound,
    OutcomeUnknown,
    Overloaded,
    PreconditionFailed,
    QuorumError,
    ReadQuorumLost,
    RequestInvalid,
    Unauthorized,
)
from dynafs.local.peers.waking import Waking
from dynafs.local.ports import Clock
from dynafs.objects.catalog.expiring_cache import EXPIRED, ExpiringCache
from dynafs.objects.catalog.listing import ListingReader
from dynafs.objects.catalog.policy_support import PolicySupport

#: Seconds for which a node uses a key without reading its record again.
LIFETIME_S = 5.0
PAGE_KEYS = 1000
#: Unknown ids within `LIFETIME_S` for which the node reads a record.
UNKNOWN_MAX = 20
#: Times that a change is tried while others change the same key.
ATTEMPTS_MAX = 20


class KnownKey(NamedTuple):
    """An access key with its secret.

    secret: the unsealed secret, which is empty for the anonymous key.
    doubt: the error of the quorum read, if the key had to be read without a quorum.
    """

    key: AccessKey
    secret: str
    doubt: ReadQuorumLost | None = None


class AccessKeys:
    """Reads, caches and changes access keys."""

    def __init__(
        self,
        records: ReplicatedRecords,
        committer: Committer,
        lister: ListingReader,
        clock: Clock,
        policy: QuorumPolicy,
        sealer: SecretSealer,
        support: PolicySupport,
        waking: Waking,
        known_since_ms: Callable[[], int],
    ) -> None:
        """Start with empty caches.

        known_since_ms: returns the time before which this node may have missed keys. See `replica.remade_keys`.
        """
        self._known_since_ms = known_since_ms
        self._waking = waking
        self._records = records
        self._committer = committer
        self._lister = lister
        self._clock = clock
        self._policy = policy
        self._sealer = sealer
        self._support = support
        self._cache = ExpiringCache[KnownKey | None](clock)
        #: ids without a key, apart from the others because strangers can invent any number of them
        self._missing = ExpiringCache[KnownKey | None](clock)
        #: the number of unknown ids that were read
        self._unknown = 0
        #: when that count starts again
        self._unknown_until_s = 0.0
        #: all ids of keys under the empty prefix, None if they could not be listed
        self._listed = ExpiringCache[frozenset[str] | None](clock)
        #: {stamp of a key's version: whether it is unreadable}, so that a repeated check costs only a listing
        self._checked: dict[Stamp, bool] = {}

    def recent(self, key_id: str) -> KnownKey | None:
        """Return a key that was read within `LIFETIME_S`, None when it has to be read."""
        found = self._cache.get(key_id)
        return found.value if found is not None and self._clock.monotonic_s() < found.until_s else None

    async def find(self, key_id: str) -> KnownKey | None:
        """Return a key, None if there is none. Concurrent requests share one read. Raises ReadQuorumLost."""
        found = self._cache.get(key_id) or self._missing.get(key_id)
        if found is not None and self._clock.monotonic_s() < found.until_s:
            return found.value
        is_unknown = key_id not in self._cache.reads and self._cache.get(key_id) is None
        if is_unknown and await self._is_invented(key_id):
            return None
        return await self._cache.reads.run(key_id, self._read)

    async def confirmed(self, key_id: str, *, is_fresh: bool = False) -> KnownKey | None:
        """Return a key like `find`, but raise ReadQuorumLost instead of trusting a partitioned node's own copy.

        is_fresh: whether to bypass the cache.
        """
        known = await (self._read(key_id) if is_fresh else self.find(key_id))
        if known is not None and known.doubt is not None:
            raise known.doubt.with_traceback(None)
        return known

    async def confirm_operator(self, caller: AccessKey) -> None:
        """Check with a quorum read, bypassing the cache, that a caller may still change keys.

        Otherwise, a key that was just revoked could create its own successor.
        Raises Unauthorized, Forbidden, ReadQuorumLost.
        """
        if caller.id == ROOT_KEY.id or isinstance(caller, SessionKey):
            return  # the token has no record, and a session can neither make a key nor add to one
        known = await self.confirmed(caller.id, is_fresh=True)
        if known is None or known.secret != self.secret_of(caller) or known.key.is_expired(self._clock.wall_ms()):
            raise Unauthorized("the key was revoked, has expired, or has a new secret", is_wrong=True)
        if not known.key.allows(Right.OPERATE):
            raise Forbidden(Right.OPERATE)

    async def _is_invented(self, key_id: str) -> bool:
        """Return whether there is no such key, without a read of its record. False as long as few ids are unknown."""
        if self._clock.monotonic_s() >= self._unknown_until_s:
            self._unknown = 0
            self._unknown_until_s = self._clock.monotonic_s() + LIFETIME_S
        if self._unknown < UNKNOWN_MAX:
            self._unknown += 1
            return False
        listed = self._listed.get("")
        now_s = self._clock.monotonic_s()
        ids = listed.value if listed and now_s < listed.until_s else await self._listed.reads.run("", self._list_ids)
        return ids is not None and key_id not in ids

    async def _list_ids(self, prefix: str) -> frozenset[str] | None:
        expiry = self._listed.begin_read(LIFETIME_S)
        ids = None
        with suppress(QuorumError):
            ids = frozenset(await self.stamps(prefix))
        self._listed.keep(prefix, ids, expiry())
        return ids

    async def _read(self, key_id: str) -> KnownKey | None:
        expiry = self._cache.begin_read(LIFETIME_S)
        doubt = None
        record_key = FileName.of_access_key(key_id).key
        try:
            record = await self._records.read(record_key, self._policy)
        except ReadQuorumLost as error:
            if await self._waking.wait():
                # The node was frozen, not partitioned, and its own copy may have been revoked meanwhile.
                return await self._read(key_id)
            doubt = error
            # A partitioned node accepts any copy of a key, as in available buckets. Without a copy, the error is the
            # lost quorum, not a missing key. So it is for a key with a policy, which may have changed.
            record = await self._records.read(record_key, ANY_COPY)
            if record.newest is None or (record.newest.inline and _needs_quorum(decode_key(record.newest.inline))):
                raise
        newest = record.newest
        known = self._opened(newest.inline) if newest is not None and newest.inline is not None else None
        if known is not None and doubt is not None:
            known = known._replace(doubt=doubt)
        cache, other = (self._missing, self._cache) if known is None else (self._cache, self._missing)
        # A single copy may have missed a revocation, and the quorum can be back for the next request.
        cache.keep(key_id, known, expiry() if doubt is None else EXPIRED)
        other.remove(key_id)
        return known

    def _opened(self, data: bytes) -> KnownKey | None:
        key = decode_key(data)
        if not key.sealed_secret:
            return KnownKey(key, "") if key.id == ANONYMOUS_ID else None
        secret = self._sealer.open(key.id, key.sealed_secret)
        return None if secret is None else KnownKey(key, secret)

    def drop_all(self) -> None:
        """Drop all that is cached, so that the next request of each key reads its record."""
        self._cache.clear()
        self._missing.clear()
        self._listed.clear()

    def _drop(self, key_id: str) -> None:
        self._cache.note_change(key_id)
        self._missing.remove(key_id)

    async def _newest(self, key_id: str) -> Version | None:
        return (await self._records.read(FileName.of_access_key(key_id).key, self._policy)).newest

    async def is_revoked(self, key_id: str) -> bool:
        """Return whether the revocation of a key is still on record. Raises ReadQuorumLost."""
        newest = await self._newest(key_id)
        return newest is not None and not newest.is_file

    async def show(self, key_id: str) -> AccessKey:
        """Read a key at a quorum, past the cache. Raises NotFound, ReadQuorumLost."""
        newest = await self._newest(key_id)
        if newest is None or newest.inline is None:
            raise NotFound("key", key_id)
        return decode_key(newest.inline)

    async def all(self) -> list[AccessKey]:
        """Return all keys by id. Raises ReadQuorumLost."""
        found: list[AccessKey] = []
        for key_id in await self.stamps():
            try:
                found.append(await self.show(key_id))
            except NotFound:
                continue  # revoked since the list was read
        return found

    def secret_of(self, key: AccessKey) -> str | None:
        """Return a key's secret, None if it has none or is unreadable."""
        return self._sealer.open(key.id, key.sealed_secret) if key.sealed_secret else None

    def is_unreadable(self, key: AccessKey) -> bool:
        """Return whether a key's secret was sealed with a cluster secret that this node does not have."""
        return bool(key.sealed_secret) and self._sealer.open(key.id, key.sealed_secret) is None

    async def unreadable(self) -> list[str]:
        """Return the ids of all unreadable keys. Raises ReadQuorumLost."""
        stamps = await self.stamps()
        checked = {stamp: self._checked[stamp] for stamp in stamps.values() if stamp in self._checked}
        for key_id, stamp in stamps.items():
            if stamp not in checked:
                with suppress(NotFound):  # revoked since the list was read
                    checked[stamp] = self.is_unreadable(await self.show(key_id))
        self._checked = checked
        return [key_id for key_id, stamp in stamps.items() if checked.get(stamp)]

    async def reissue(self, key_id: str, secret: str) -> AccessKey:
        """Seal a secret into an unreadable key, which keeps its id and rights.

        Raises NotFound, RequestInvalid, QuorumError.
        """

        def reissued(key: AccessKey | None) -> AccessKey:
            if key is None:
                raise NotFound("key", key_id)
            if self.is_unreadable(key):
                return self.with_secret(key, secret)
            # The same secret means that this is a retry.
            if not hmac.compare_digest(self._sealer.open(key_id, key.sealed_secret) or "", secret):
                raise RequestInvalid("id", f"{key_id} works; `dynafs key set-secret` changes its secret")
            return key

        key = await self.change(key_id, reissued)
        assert key is not None
        return key

    async def set_secret(self, key_id: str, secret: str) -> AccessKey:
        """Replace a key's secret, which ends its sessions. Raises NotFound, RequestInvalid, QuorumError."""
        if key_id == ANONYMOUS_ID:
            raise RequestInvalid("id", f"{key_id} stands for requests without a secret")

        def changed(key: AccessKey | None) -> AccessKey:
            if key is None:
                raise NotFound("key", key_id)
            if key.trust:
                raise RequestInvalid("id", f"{key_id} is a role; its users log in at their provider, without a secret")
            return key if hmac.compare_digest(self.secret_of(key) or "", secret) else self.with_secret(key, secret)

        key = await self.change(key_id, changed)
        assert key is not None
        return key

    async def stamps(self, prefix: str = "") -> dict[str, Stamp]:
        """Return {id: stamp of its newest version} for all keys whose id has this prefix."""
        found: dict[str, Stamp] = {}
        after: bytes | None = b""
        while after is not None:
            page = await self._lister.page(KEYS_BUCKET, prefix, "", after, PAGE_KEYS, self._policy)
            found |= {key_id: version.stamp for key_id, version in page.files}
            after = page.after
        return found

    async def store(self, key: AccessKey, secret: str = "") -> None:
        """Create or replace a key.

        secret: the secret to seal into the key. If it is empty, the key keeps the sealed secret that it has.
        Raises QuorumError.
        """
        if secret:
            key = self.with_secret(key, secret)
        await self._enable_policies_for(key)
        await self._commit(key.id, self._draft(key, await self._newest(key.id)))

    async def change(self, key_id: str, change: Callable[[AccessKey | None], AccessKey | None]) -> AccessKey | None:
        """Replace a key by what `change` returns for it, and return that.

        change: gets None if there is no such key, and may return None to leave it as it is. Raises what `change`
        raises, NotSafe, Overloaded, QuorumError.
        """
        announced = None
        for _ in range(ATTEMPTS_MAX):
            newest = await self._newest(key_id)
            found = None if newest is None or newest.inline is None else decode_key(newest.inline)
            changed = change(found)
            if changed is None or changed == found:
                return found
            await self._enable_policies_for(changed)
            condition = IF_ABSENT
            changed = msgspec.structs.replace(changed, expects_deny=False)
            if found is not None and newest is not None:
                condition = WriteCondition(if_match='""', upload_id=newest.upload_id)
                if _has_deny(changed) and not _has_deny(found) and newest.upload_id != announced:
                    with suppress(PreconditionFailed, OutcomeUnknown):
                        announced = await self._announce_deny(found, newest, condition)
                    continue
            try:
                await self._commit(key_id, self._draft(changed, newest), condition)
            except (PreconditionFailed, OutcomeUnknown):
                continue
            return changed
        raise Overloaded(f"too many clients change the key {key_id}")

    async def _enable_policies_for(self, key: AccessKey) -> None:
        if key.policy or key.username:
            await self._support.enable(key.parsed_policy)

    async def _announce_deny(self, key: AccessKey, previous: Version, condition: WriteCondition) -> bytes:
        """Make all owners distrust their own copy of a key, and return the id of the version that does so.

        This is a separate write, so that a retry which finds the Deny knows that no owner was left out.
        """
        self._support.check_first_deny(f"key {key.id}")
        draft = self._draft(msgspec.structs.replace(key, expects_deny=True), previous)
        await self._commit(key.id, draft, condition, at_all_owners=True)
        return draft.upload_id

    def _draft(self, key: AccessKey, previous: Version | None) -> Version:
        upload_id = self._clock.random_bytes(UPLOAD_ID_SIZE_BYTES)
        return Version(
            UNSTAMPED, VersionKind.FILE, upload_id, metadata=self._metadata(key, previous), inline=encode_key(key)
        )

    def _metadata(self, key: AccessKey, previous: Version | None) -> dict[str, str]:
        metadata = origin_after(previous, self._known_since_ms())
        if key.name == FIRST_KEY_NAME:
            metadata[PERMANENT] = "true"
        return metadata

    def with_secret(self, key: AccessKey, secret: str) -> AccessKey:
        """Return a key with this secret sealed into it."""
        sealed = self._sealer.seal(key.id, secret, self._clock.random_bytes(NONCE_SIZE_BYTES))
        return msgspec.structs.replace(key, sealed_secret=sealed)

    async def end_sessions(self, key_id: str) -> None:
        """End all sessions of a key, which are bound to its sealed secret. Raises NotFound, QuorumError."""
        key = await self.change(key_id, self._sealed_again)
        if key is None:
            raise NotFound("key", key_id)
        if self.secret_of(key) is None:
            raise RequestInvalid("id", f"{key_id} has no readable secret, and so no sessions")

    async def revoke(self, key_id: str) -> None:
        """Revoke a key. Other nodes reject it after at most `LIFETIME_S`. Raises NotFound, WriteQuorumLost."""
        newest = await self._newest(key_id)
        if newest is None or newest.inline is None:
            raise NotFound("key", key_id)
        metadata = self._metadata(decode_key(newest.inline), newest)
        await self._commit(key_id, Version(UNSTAMPED, VersionKind.TOMBSTONE, metadata=metadata))

    async def _commit(
        self, key_id: str, draft: Version, condition: WriteCondition | None = None, *, at_all_owners: bool = False
    ) -> None:
        self._drop(key_id)
        record_key = FileName.of_access_key(key_id).key
        try:
            if condition is None:
                await self._committer.commit(record_key, draft, self._policy)
            else:
                commit = self._committer.commit_at_all if at_all_owners else self._committer.commit_if
                await commit(record_key, draft, condition, self._policy)
        finally:  # a write that fails may still have taken effect
            self._drop(key_id)
            self._listed.note_change("")

    async def seal_again(self) -> int:
        """Reseal keys that were sealed with an earlier cluster secret; return how many."""
        count = 0
        for key in await self.all():
            if key.sealed_secret and not self._sealer.is_current(key.id, key.sealed_secret):
                changed = await self.change(key.id, self._sealed_again)
                if changed is not None and self._sealer.is_current(changed.id, changed.sealed_secret):
                    count += 1
        return count

    def _sealed_again(self, key: AccessKey | None) -> AccessKey | None:
        """Return the key with its secret sealed by the current cluster secret, None if that cannot be done."""
        secret = None if key is None else self._sealer.open(key.id, key.sealed_secret)
        return None if key is None or secret is None else self.with_secret(key, secret)


def _needs_quorum(key: AccessKey) -> bool:
    return bool(key.policy or key.trust or key.provider) or key.expects_deny


def _has_deny(key: AccessKey) -> bool:
    return key.parsed_policy is not None and key.parsed_policy.has_deny
