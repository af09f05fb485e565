"""Policy survey: the quorums that buckets use, for operations that affect all buckets."""

from contextlib import suppress

from dynafs.catalog.buckets import Buckets
from dynafs.catalog.listing import ListingReader
from dynafs.errors import NotFound, ReadQuorumLost
from dynafs.quorum import QuorumPolicy

PAGE_BUCKETS = 256


class PolicySurvey:
    """Reads the policies of all buckets."""

    def __init__(self, lister: ListingReader, buckets: Buckets) -> None:
        self._lister, self._buckets = lister, buckets

    async def in_use(self) -> list[QuorumPolicy]:
        """Return the quorums of all strong buckets. Raises ReadQuorumLost."""
        own = self._buckets.quorum(self._buckets.default)
        found, after = [own], b""
        while True:
            page = await self._lister.page("", "", "", after, PAGE_BUCKETS, own)
            for name, _ in page.files:
                with suppress(NotFound):  # deleted since the page was read
                    found.append(self._buckets.quorum(await self._buckets.find(name)))
            if page.after is None:
                return [one for one in found if not one.is_available] or [own]
            after = page.after

    async def for_pulls(self) -> tuple[int, int]:
        """Return the smallest read quorum in use, and how many sources a pull needs. Raises ReadQuorumLost."""
        policies = await self.in_use()
        r_min = min(one.r for one in policies)
        # The sources must meet every write quorum, and outnumber the r - 1 owners that may have missed the last pull.
        return r_min, max(r_min, *(one.n - one.w + 1 for one in policies))

    async def needed(self) -> int:
        """Return the most owners that any strong bucket needs for a read or a write.

        If buckets cannot be read, too few nodes are up for any policy, and the defaults of this node's settings count.
        """
        try:
            policies = await self.in_use()
        except ReadQuorumLost:
            policies = [self._buckets.quorum(self._buckets.default)]
        return max(max(one.r, one.w) for one in policies)
