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
    """Looks up the rights that keys have besides their grants."""

    def __init__(self, keys: AccessKeys, buckets: Buckets, clock: Clock) -> None:
        self._keys, self._buckets, self._clock = keys, buckets, clock

    async def maker(self, bucket: str) -> str:
        """Return the id of the key that made a bucket, empty if it was none. Raises NotFound, ReadQuorumLost."""
        return await self._buckets.maker(bucket)

    async def everyone(self) -> AccessKey | None:
        """Return the anonymous key, unless it is missing or has expired. Raises ReadQuorumLost."""
        known = await self._keys.find(ANONYMOUS_ID)
        return None if known is None or known.key.is_expired(self._clock.wall_ms()) else known.key

    async def rights(self, key: AccessKey, bucket: str) -> tuple[BucketRight, ...]:
        """Return a key's rights in a whole bucket, which may be missing, apart from policies. Raises ReadQuorumLost."""
        held = key.rights_in(bucket)
        if Right.ADMIN not in held and not key.is_anonymous:
            if everyone := await self.everyone():
                held |= everyone.rights_in(bucket)
            with suppress(NotFound):
                if await self._buckets.maker(bucket) == key.id:
                    return names_of(IN_BUCKETS)
        return names_of(held)


def listed_for(key: AccessKey, rows: Iterable[tuple[str, Version]]) -> list[tuple[str, Version]]:
    """Return those rows of a listing of buckets that a key may list by itself, or has made."""
    return [(name, one) for name, one in rows if key.allows(Right.LIST, name) or one.metadata.get(MAKER) == key.id]
