"""The store keys of SSE-S3 as one node uses them, and which buckets encrypt by default."""

from collections.abc import Iterable, Sequence
from contextlib import suppress

from dynafs.cluster.membership import RingRegister
from dynafs.cluster.membership.cluster import Cluster
from dynafs.config import Settings
from dynafs.config.master_key import parse_master_key
from dynafs.core.files.envelope import Envelope
from dynafs.core.files.file_key import FileKey, unwrap_key
from dynafs.core.ring.store_keys import KeySet, StoreKeys
from dynafs.core.ring.transition import RingState
from dynafs.core.ring.view import RingView
from dynafs.errors import DecryptionFailed, MasterKeyGivenUp, MasterKeyUnavailable, NotSupported
from dynafs.objects.catalog.bucket_settings import BucketSettings

#: Name and value of the setting of a bucket that encrypts by default.
SETTING = "encryption"
ENCRYPTS = '"AES256"'


def open_key_set(key_set: KeySet, master_keys: Iterable[bytes]) -> dict[int, bytes]:
    """Return {id: key} of a set; nothing if none of the master keys is the right one."""
    return {
        key_id: key
        for master_key in master_keys
        for key_id, (salt, wrapped) in enumerate(key_set.wrapped, 1)
        if key_set.has(key_id) and (key := unwrap_key(wrapped, master_key, salt)) is not None
    }


class OpenedKeys:
    """The store keys that some master keys open, of several sets."""

    def __init__(self, sets: Iterable[KeySet], master_keys: Sequence[bytes]) -> None:
        #: {set: {id: key}}
        self.by_set = {one: open_key_set(one, master_keys) for one in sets}

    def file_key(self, envelope: Envelope) -> FileKey | None:
        """Return the key of a file, None if its store key may be one that is not open. Raises DecryptionFailed."""
        failure = None
        for keys in self.by_set.values():
            if envelope.key_id in keys:
                try:
                    return FileKey.of(envelope, keys[envelope.key_id])
                except DecryptionFailed as error:
                    failure = error
        if failure is None or self.closed_with(envelope.key_id):
            return None
        raise failure

    def closed_with(self, key_id: int) -> list[KeySet]:
        """Return the sets that have a key of this id, and that none of the master keys opens."""
        return [one for one, keys in self.by_set.items() if not keys and one.has(key_id)]


class Keyring:
    """Holds the unwrapped store keys, in memory only. `admin.encryption` changes them."""

    def __init__(self, cluster: Cluster, register: RingRegister, buckets: BucketSettings, settings: Settings) -> None:
        self._cluster = cluster
        self._register = register
        self._buckets = buckets
        texts = (settings.encryption.master_key, settings.encryption.master_key_previous)
        #: the present one first
        self.master_keys = [parse_master_key(text) for text in texts if text]
        self._known_off_in: RingView | None = None
        self._open()
        register.observe(self._on_ring_learned)

    @property
    def stored(self) -> StoreKeys:
        """The keys in the current ring state."""
        return self._register.view.state.store_keys

    @property
    def is_on(self) -> bool:
        """Whether files can be encrypted with store keys."""
        return self._register.view.state.store_keys.current_id > 0

    @property
    def may_be_on(self) -> bool:
        """Whether that is so, or this node could have missed the switch."""
        view = self._register.view
        if view is self._known_off_in and self._register.is_trusted:
            return False
        is_off = not self.stored.wrapped and self._cluster.knows_confirmed_ring_states
        self._known_off_in = view if is_off else None
        return not is_off

    def check_on(self) -> None:
        """Raise NotSupported while encryption is off."""
        if self.is_on:
            return
        advice = "an operator turns it on with `dynafs encryption on`"
        if self.stored.given_up:
            advice += " and a new master key, or removes a bucket's default with `dynafs encryption bucket NAME off`"
        raise NotSupported(f"server-side encryption is off; {advice}")

    def current(self) -> tuple[int, bytes]:
        """Return the id and the key for new files. Raises NotSupported, MasterKeyUnavailable."""
        self.check_on()
        if self.stored.is_giving_up:
            raise MasterKeyUnavailable("there is no key for new objects until `dynafs encryption give-up` has finished")
        key_id = self.stored.current_id
        return key_id, self.find(key_id)

    def find(self, key_id: int) -> bytes:
        """Return a store key of the set that new files use. Raises MasterKeyUnavailable."""
        if key_id not in self._current:
            raise self._unavailable(key_id)
        return self._current[key_id]

    def file_key(self, envelope: Envelope) -> FileKey:
        """Return the key of a stored file. Raises MasterKeyUnavailable, MasterKeyGivenUp, DecryptionFailed."""
        if (key := self.opened.file_key(envelope)) is None:
            raise self._unreadable(envelope.key_id)
        return key

    def check_open(self, key_id: int) -> None:
        """Raise like `file_key` unless this node has a store key with this id."""
        if not any(key_id in keys for keys in self.opened.by_set.values()):
            raise self._unreadable(key_id)

    def check_not_given_up(self, envelope: Envelope | None) -> None:
        """Raise MasterKeyGivenUp for contents that no node can read. For requests that need no key themselves."""
        if self.stored.given_up and envelope is not None and not envelope.has_customer_key:
            with suppress(MasterKeyUnavailable):
                self.file_key(envelope)

    def _unreadable(self, key_id: int) -> MasterKeyGivenUp | MasterKeyUnavailable:
        wanted = {one.fingerprint for one in self.opened.closed_with(key_id)}
        if not wanted or not wanted.issubset(self.stored.given_up):
            return self._unavailable(key_id)
        return MasterKeyGivenUp(
            f"the contents are encrypted with master key {' or '.join(sorted(wanted))}, which was lost and given up; "
            "upload the object again, or delete it"
        )

    def _unavailable(self, key_id: int) -> MasterKeyUnavailable:
        cause = "has the wrong master key" if self.opened.closed_with(key_id) else f"does not know store key {key_id}"
        return MasterKeyUnavailable(
            f"{self._cluster.me} {cause if self.master_keys else 'has no master key'}, so it cannot read or write "
            "encrypted objects; use another node, or see `dynafs encryption status`"
        )

    def _on_ring_learned(self, _: RingState, state: RingState) -> None:
        if (*state.store_keys.sets, *self._register.kept_keys.sets) != tuple(self.opened.by_set):
            self._open()

    def _open(self) -> None:
        """Unwrap the keys of the ring state and the kept ones, and drop kept sets that a rotation has taken over."""
        sets = self.stored.sets
        kept = self._register.kept_keys
        self.opened = OpenedKeys((*sets, *kept.sets), self.master_keys)
        by_set = self.opened.by_set
        self._current = by_set[sets[0]] if sets else {}
        in_ring = {pair for one in sets for pair in by_set[one].items()}
        if rotated := [one for one in kept.sets if by_set[one] and in_ring.issuperset(by_set[one].items())]:
            kept.drop(rotated)

    async def is_default(self, bucket: str) -> bool:
        """Return whether new files of a bucket are encrypted without being asked; in doubt, they are."""
        if self.stored.is_for_all:
            return True
        settings = await self._buckets.if_readable(bucket)
        # The read also brings the ring state up to date, so that is looked at again.
        return self.is_on if settings is None else SETTING in settings or self.stored.is_for_all

    async def set_default(self, bucket: str, *, is_on: bool) -> None:
        """Turn a bucket's own default encryption on or off, and return when all nodes follow the change.

        Raises NotSupported, and the errors of `BucketSettings.change`.
        """
        if is_on or not self.stored.given_up:
            self.check_on()
        if is_on or SETTING in await self._buckets.read(bucket):
            await self._buckets.change(bucket, SETTING, ENCRYPTS if is_on else "")
            await self._buckets.wait_out_caches()
