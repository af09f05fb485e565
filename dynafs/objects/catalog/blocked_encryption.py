"""Buckets that take no new files with a customer key (SSE-C), as Amazon's do by default."""

from contextlib import suppress

from dynafs.core.wire import features
from dynafs.errors import CustomerKeyBlocked, NotFound
from dynafs.objects.catalog.bucket_settings import BucketSettings
from dynafs.objects.catalog.upgrade_gate import UpgradeGate

#: Name and value of the setting of such a bucket.
SETTING = "blocked_encryption"
BLOCKS = '"SSE-C"'


class BlockedEncryption:
    """Sets and enforces a bucket's block on customer keys.

    gate: keeps nodes that would ignore the block out of the cluster.
    """

    def __init__(self, settings: BucketSettings, gate: UpgradeGate) -> None:
        self._settings = settings
        self._gate = gate

    async def check_customer_key(self, bucket: str) -> None:
        """Raise CustomerKeyBlocked if a bucket takes no such file. Raises ReadQuorumLost."""
        if not self._gate.may_be_enabled(features.BLOCKED_SSE_C):
            return
        # Without a quorum, only a node that knows that blocks can exist refuses to guess.
        read = self._settings.find if self._gate.is_enabled(features.BLOCKED_SSE_C) else self._settings.shown
        with suppress(NotFound):  # the write may create it
            if SETTING in await read(bucket):
                raise CustomerKeyBlocked(f"the bucket {bucket} blocks new objects with a customer key (SSE-C)")

    async def set(self, bucket: str, *, is_on: bool) -> bool:
        """Store the setting, and return whether it has changed. All nodes follow it after `wait_out_caches`.

        Raises NotSafe, RingUndecided, and the errors of `BucketSettings.change`.
        """
        if is_on == (SETTING in await self._settings.read(bucket)):
            return False
        if is_on:
            await self._gate.require(features.BLOCKED_SSE_C)
        await self._settings.change(bucket, SETTING, BLOCKS if is_on else "")
        return True
