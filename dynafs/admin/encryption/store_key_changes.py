"""The ring states that change store keys. Each is proposed by a node that has what it takes, at the request of any."""

from collections.abc import Callable, Mapping
from dataclasses import replace

from dynafs.cluster.membership import RingConsensus
from dynafs.cluster.membership.cluster import Cluster
from dynafs.cluster.membership.kept_keys import KeptKeys
from dynafs.config.master_key import key_fingerprint
from dynafs.core.files.envelope import KEY_SIZE_BYTES, SALT_SIZE_BYTES
from dynafs.core.files.file_key import wrap_key
from dynafs.core.ring.store_keys import SKIPPED, KeySet, StoreKeys
from dynafs.core.wire.messages.message import Stored
from dynafs.core.wire.messages.ring import AddStoreKey, ShareKeptKeys
from dynafs.errors import ChangeRefused
from dynafs.local.peers.dispatcher import Dispatcher
from dynafs.local.ports import Answer, Clock
from dynafs.objects.catalog.keyring import Keyring, open_key_set

#: Every rotation adds a key to the ring state.
STORE_KEYS_MAX = 1000
_DOING = "adding a store key"


class StoreKeyChanges:
    """Proposes changes of the store keys. They raise ChangeRefused, RingUndecided and RingChanged."""

    def __init__(
        self, cluster: Cluster, consensus: RingConsensus, keyring: Keyring, kept: KeptKeys, clock: Clock
    ) -> None:
        self._cluster = cluster
        self._consensus = consensus
        self._keyring = keyring
        self._kept = kept
        self._clock = clock

    def register(self, dispatcher: Dispatcher) -> None:
        """Answer peers that lack the master key, or this node's kept keys."""
        dispatcher.register(AddStoreKey, lambda _, request, _body: self.add_key(request.fingerprint))
        dispatcher.register(ShareKeptKeys, lambda *_: self._share_kept())

    async def change(self, step: Callable[[StoreKeys], StoreKeys]) -> None:
        """Decide a ring state with the keys that `step` makes of the current ones."""
        await self._consensus.amend(lambda state: state.with_store_keys(step(state.store_keys)))

    async def _share_kept(self) -> Answer[Stored]:
        if self._kept.sets:
            await self.change(lambda stored: stored.with_others(self._kept.sets))
        return Answer(Stored())

    async def add_key(self, fingerprint: str) -> Answer[Stored]:
        """Wrap every store key that this node can open with its present master key, and add one that is not in use."""
        if [key_fingerprint(key) for key in self._keyring.master_keys[:1]] != [fingerprint]:
            raise ChangeRefused(_DOING, f"{self._cluster.me} does not have master key {fingerprint} any more")
        await self.change(lambda stored: self._with_new_key(stored, fingerprint))
        return Answer(Stored())

    def _with_new_key(self, stored: StoreKeys, fingerprint: str) -> StoreKeys:
        master_keys = self._keyring.master_keys
        main = KeySet(stored.wrapped, stored.fingerprint)
        keys = open_key_set(main, master_keys)
        if len(keys) < len(main.ids):
            raise ChangeRefused(_DOING, f"{self._cluster.me} lacks master key {stored.fingerprint}, which is in use")
        # The new id is in no other set, so that it tells the files of a lost key from later ones.
        last_id = max((len(one.wrapped) for one in stored.others), default=0)
        if not (stored.is_pending and stored.fingerprint == fingerprint and len(stored.wrapped) > last_id):
            keys[max(len(stored.wrapped), last_id) + 1] = self._clock.random_bytes(KEY_SIZE_BYTES)
        if len(keys) > STORE_KEYS_MAX and not stored.is_giving_up:
            raise ChangeRefused(_DOING, f"a cluster keeps at most {STORE_KEYS_MAX} store keys")
        opened = {one: open_key_set(one, master_keys) for one in stored.others}
        closed = [one for one in stored.others if one.ids and not opened[one]]
        distinct = [keys]
        for other in sorted(opened.values(), key=len, reverse=True):
            if not any(other.items() <= one.items() for one in distinct):
                distinct.append(other)
        first, *rest = (self._wrapped(one, master_keys[0]) for one in distinct)
        found = {key_fingerprint(key) for key in master_keys}
        return replace(
            stored,
            wrapped=first.wrapped,
            fingerprint=fingerprint,
            others=(*rest, *closed),
            given_up=tuple(one for one in stored.given_up if one not in found),
        )

    def _wrapped(self, keys: Mapping[int, bytes], master_key: bytes) -> KeySet:
        wrapped = [SKIPPED] * max(keys)
        for key_id, key in keys.items():
            salt = self._clock.random_bytes(SALT_SIZE_BYTES)
            wrapped[key_id - 1] = salt, wrap_key(key, master_key, salt)
        return KeySet(tuple(wrapped), key_fingerprint(master_key))
