"""Policy survey: the quorums that buckets use, for operations that affect all buckets."""

from contextlib import suppress
from typing import NamedTuple

from dynafs.catalog.buckets import Buckets
from dynafs.catalog.listing import ListingReader
from dynafs.errors import NotFound, ReadQuorumLost
from dynafs.quorum import QuorumPolicy

PAGE_BUCKETS = 256


class QuorumsInUse(NamedTuple):
    """The quorums of the cluster's own records and of all strong buckets. n is that of the ring in question."""

    policies: list[QuorumPolicy]

    def least_r(self, n: int) -> int:
        """Return the smallest read quorum."""
        return min(one.at(n).r for one in self.policies)

    def sources(self, n: int) -> int:
        """Return how many owners a pull must copy from."""
        # The sources must meet every write quorum, and outnumber the r - 1 owners that may have missed the last pull.
        return max(self.least_r(n), *(n - one.at(n).w + 1 for one in self.policies))

    def needed(self, n: int) -> int:
        """Return the most owners that any read or write needs."""
        return max(one.at(n).needed for one in self.policies)


class PolicySurvey:
    """Reads the policies of all buckets."""

    def __init__(self, lister: ListingReader, buckets: Buckets) -> None:
        self._lister, self._buckets = lister, buckets
        self.default = buckets.own_quorum

    async def by_bucket(self) -> dict[str, QuorumPolicy]:
        """Return the quorum of every bucket. Raises ReadQuorumLost."""
        found, after = {}, b""
        while True:
            page = await self._lister.page("", "", "", after, PAGE_BUCKETS, self.default)
            for name, _ in page.files:
                with suppress(NotFound):  # deleted since the page was read
                    found[name] = self._buckets.quorum(await self._buckets.find(name))
            if page.after is None:
                return found
            after = page.after

    async def in_use(self) -> QuorumsInUse:
        """Return the strong quorums. Raises ReadQuorumLost."""
        strong = [one for one in (await self.by_bucket()).values() if not one.is_available]
        return QuorumsInUse([self.default, *strong])

    async def in_use_or_default(self) -> QuorumsInUse:
        """Return the same, or the cluster's default if buckets cannot be read: too few nodes are up for it then."""
        try:
            return await self.in_use()
        except ReadQuorumLost:
            return QuorumsInUse([self.default])
