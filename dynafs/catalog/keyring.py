"""The store keys of SSE-S3 as one node uses them, and which buckets encrypt by default."""

from collections.abc import Iterable

from dynafs.catalog.bucket_settings import BucketSettings
from dynafs.config import Settings
from dynafs.config.master_key import parse_master_key
from dynafs.errors import MasterKeyUnavailable, NotSupported
from dynafs.files.sealing import unwrap_key
from dynafs.membership import RingRegister
from dynafs.membership.cluster import Cluster
from dynafs.ring.store_keys import StoreKeys
from dynafs.ring.view import RingView

#: Name and value of the setting of a bucket that encrypts by default.
SETTING, ENCRYPTS = "encryption", '"AES256"'


def open_store_keys(stored: StoreKeys, master_keys: Iterable[bytes]) -> dict[int, bytes]:
    """Return {id: key} of `RingState.store_keys`; nothing if none of the master keys is the right one."""
    return {
        key_id: key
        for master_key in master_keys
        for key_id, (salt, wrapped) in enumerate(stored.wrapped, 1)
        if (key := unwrap_key(wrapped, master_key, salt)) is not None
    }


class Keyring:
    """Holds the unwrapped store keys, in memory only. `operations.encryption` changes them."""

    def __init__(self, cluster: Cluster, register: RingRegister, buckets: BucketSettings, settings: Settings) -> None:
        self._cluster, self._register, self._buckets = cluster, register, buckets
        texts = (settings.encryption.master_key, settings.encryption.master_key_previous)
        #: the present one first
        self.master_keys = [parse_master_key(text) for text in texts if text]
        self._opened_from, self._opened = StoreKeys(), dict[int, bytes]()
        self._known_off_in: RingView | None = None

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
        is_off = not self.stored.wrapped and self._cluster.knows_announcements
        self._known_off_in = view if is_off else None
        return not is_off

    def check_on(self) -> None:
        """Raise NotSupported while encryption is off."""
        if not self.is_on:
            raise NotSupported("server-side encryption is off; an operator turns it on with `dynafs encryption on`")

    def current(self) -> tuple[int, bytes]:
        """Return the id and the key for new files. Raises NotSupported, MasterKeyUnavailable."""
        self.check_on()
        key_id = self.stored.current_id
        return key_id, self.find(key_id)

    def find(self, key_id: int) -> bytes:
        """Return a store key. Raises MasterKeyUnavailable."""
        if (stored := self.stored) is not self._opened_from:
            self._opened_from, self._opened = stored, open_store_keys(stored, self.master_keys)
        if key_id in self._opened:
            return self._opened[key_id]
        cause = "has the wrong master key" if key_id <= len(stored.wrapped) else f"does not know store key {key_id}"
        raise MasterKeyUnavailable(
            f"{self._cluster.me} {cause if self.master_keys else 'has no master key'}, so it cannot read or write "
            "encrypted files; use another node, or see `dynafs encryption status`"
        )

    async def is_default(self, bucket: str) -> bool:
        """Return whether new files of a bucket are encrypted without being asked; in doubt, they are."""
        if self.stored.is_for_all:
            return True
        settings = await self._buckets.if_readable(bucket)
        # The read also brings the ring state up to date, so that is looked at again.
        return self.is_on if settings is None else SETTING in settings or self.stored.is_for_all

    async def set_default(self, bucket: str, *, is_on: bool) -> None:
        """Change a bucket's own setting, and return when all nodes follow it. Raises NotSupported, and like
        `BucketSettings.change`."""
        self.check_on()
        if is_on or SETTING in await self._buckets.read(bucket):
            await self._buckets.change(bucket, SETTING, ENCRYPTS if is_on else "")
            await self._buckets.wait_out_caches()
