"""What an access key may do in a bucket besides what it was granted: what everyone may, and all in a bucket that it has
made.

So keys with the right `create` share a cluster without seeing each other's buckets. The maker is kept in the bucket's
record: ownership begins and ends with the bucket, at all nodes at once.
"""

from collections.abc import Iterable
from contextlib import suppress

from dynafs.access import ANONYMOUS_ID, AccessKey, BucketRight, Right
from dynafs.access.rights import IN_BUCKETS, names_of
from dynafs.catalog.access_keys import AccessKeys
from dynafs.catalog.buckets import MAKER, Buckets
from dynafs.errors import NotFound
from dynafs.files import Version
from dynafs.ports import Clock


class BucketAccess:
    """Judges what keys may do in buckets."""

    def __init__(self, keys: AccessKeys, buckets: Buckets, clock: Clock) -> None:
        self._keys, self._buckets, self._clock = keys, buckets, clock

    async def allows(self, key: AccessKey, right: Right, bucket: str, *, is_own: bool = False) -> bool:
        """Return whether a key has a right in a bucket. is_own: even if it did not have the rights of everyone.

        Raises ReadQuorumLost, and NotFound for a missing bucket if the key may learn that there is none: because it may
        make it, or because it is everyone's, so that visitors of a cluster with public buckets see which links are
        broken.
        """
        if key.allows(right, bucket):
            return True
        if right not in IN_BUCKETS:
            return False
        if key.is_anonymous:
            if right is not Right.CREATE:
                await self._buckets.maker(bucket)
            return False
        if not is_own and right in await self._rights_of_everyone(bucket):
            return True
        try:
            return await self._buckets.maker(bucket) == key.id
        except NotFound:
            if key.allows(Right.CREATE, bucket):
                raise
            return False

    async def rights(self, key: AccessKey, bucket: str) -> tuple[BucketRight, ...]:
        """Return all that a key may do in a bucket, which may be missing. Raises ReadQuorumLost."""
        held = key.rights_in(bucket)
        if Right.ADMIN not in held and not key.is_anonymous:
            held |= await self._rights_of_everyone(bucket)
            with suppress(NotFound):
                if await self._buckets.maker(bucket) == key.id:
                    return names_of(IN_BUCKETS)
        return names_of(held)

    async def _rights_of_everyone(self, bucket: str) -> frozenset[Right]:
        known = await self._keys.find(ANONYMOUS_ID)
        if known is None or known.key.is_expired(self._clock.wall_ms()):
            return frozenset()
        return known.key.rights_in(bucket)


def listed_for(key: AccessKey, rows: Iterable[tuple[str, Version]]) -> list[tuple[str, Version]]:
    """Return those rows of a listing of buckets that a key may list by itself, or has made."""
    return [(name, one) for name, one in rows if key.allows(Right.LIST, name) or one.metadata.get(MAKER) == key.id]
