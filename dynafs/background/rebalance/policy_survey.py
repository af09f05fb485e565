"""Collects the quorum policies of all buckets, for operations that must be safe for each of them, like ring changes.

A policy is "strong" unless it `is_available`, that is, uses a sloppy quorum. Its `sources` is the number of owners that
a node must copy a partition from to be sure to get every acknowledged write.
"""

from collections.abc import Collection, Mapping
from contextlib import suppress
from typing import NamedTuple

from dynafs.cluster.membership.cluster import Cluster
from dynafs.core.quorum import QuorumPolicy
from dynafs.core.ring import Ring
from dynafs.core.ring.view import RingView
from dynafs.errors import NotFound, ReadQuorumLost
from dynafs.objects.catalog.buckets import Buckets
from dynafs.objects.catalog.listing import ListingReader
from dynafs.objects.catalog.page_round import fewest_owners

PAGE_BUCKETS = 256


class QuorumsInUse(NamedTuple):
    """The quorum policies of a cluster. In the methods, `n` is a ring's replica count, and `serving` the usable nodes.

    default: the policy of the cluster's own records.
    buckets: {bucket: its policy}.
    made_without: {bucket: the members that are away, and have none of its records}.
    """

    default: QuorumPolicy
    buckets: Mapping[str, QuorumPolicy]
    made_without: Mapping[str, frozenset[str]]

    @property
    def policies(self) -> list[QuorumPolicy]:
        """The different strong quorums."""
        distinct = dict.fromkeys((self.default, *self.buckets.values()))
        return [policy for policy in distinct if not policy.is_available]

    def sources(self, n: int, away: frozenset[str] = frozenset()) -> int:
        """Return how many owners a pull must copy from, under the most demanding strong policy.

        That many also overlap the majority that made the previous pull.

        away: the owners of the partition that are away.
        """
        counts = []
        for name, policy in (("", self.default), *self.buckets.items()):
            if not policy.is_available:
                without_records = away.intersection(self.made_without.get(name, ()))
                counts.append(policy.at(n).sources - len(without_records))
        return max(counts)

    def sources_by_partition(self, ring: Ring) -> list[int]:
        """Return the `sources` of each partition."""
        away = frozenset[str]().union(*self.made_without.values())
        away_sets = {away & owners for owners in ring.owner_sets}
        needed = {away_owners: self.sources(ring.n, away_owners) for away_owners in away_sets}
        return [needed[away.intersection(owners)] for owners in ring.owners]

    def unmet_sources(self, ring: Ring, serving: Collection[str]) -> int:
        """Return the most `sources` of any partition for which these nodes are too few, 0 if there is none."""
        up = frozenset(serving)
        partitions = zip(ring.owners, self.sources_by_partition(ring), strict=True)
        return max((needed for owners, needed in partitions if len(up.intersection(owners)) < needed), default=0)

    def needed(self, n: int) -> int:
        """Return the most owners that any read or write needs."""
        return max(policy.at(n).needed for policy in self.policies)

    def stopped(self, ring: Ring, serving: Collection[str]) -> list[str]:
        """Return the strong buckets whose reads or writes need more than these nodes."""
        left = fewest_owners(ring.owner_sets, frozenset(serving))
        return [
            name for name, policy in self.buckets.items() if not policy.is_available and policy.at(ring.n).needed > left
        ]

    def stopped_available(self, view: RingView, serving: Collection[str]) -> list[str]:
        """Return the other buckets that need more than these nodes: r owners to list, and w with fallbacks to write."""
        up = frozenset(serving)
        policies = {name: policy.at(view.n) for name, policy in self.buckets.items() if policy.is_available}
        places = ((*view.owners_of(one), *view.fallbacks_of(one)) for one in range(view.partition_count))
        writers = min(len(up.intersection(nodes)) for nodes in places) if policies else 0
        return [name for name, one in policies.items() if one.r > fewest_owners(view.owner_sets, up) or one.w > writers]

    def at_risk(self, ring: Ring, serving: Collection[str]) -> list[str]:
        """Return the buckets in which these nodes may lack an acknowledged write."""
        left = {name: fewest_owners(ring.owner_sets, away.union(serving)) for name, away in self.made_without.items()}
        return [name for name, policy in self.buckets.items() if policy.at(ring.n).sources > left[name]]


class PolicySurvey:
    """Reads the policies of all buckets."""

    def __init__(self, cluster: Cluster, lister: ListingReader, buckets: Buckets) -> None:
        self._cluster = cluster
        self._lister = lister
        self._buckets = buckets
        self.default = buckets.own_quorum

    async def by_bucket(self) -> dict[str, QuorumPolicy]:
        """Return the quorum of every bucket. Raises ReadQuorumLost."""
        try:
            return await self._by_bucket(self.default)
        except ReadQuorumLost:
            own = self.default.at(self._cluster.view.reading_ring.n)
            if own.sources == own.needed:
                raise
            # The default quorums may need a dead member, whose removal needs this list. Fewer owners have all buckets.
            return await self._by_bucket(QuorumPolicy(own.n, own.sources, 1, is_exact=True))

    async def _by_bucket(self, quorum: QuorumPolicy) -> dict[str, QuorumPolicy]:
        """List the buckets with the given quorum, and return {bucket: its own quorum}."""
        policies = {}
        after = b""
        while True:
            page = await self._lister.page("", "", "", after, PAGE_BUCKETS, quorum)
            for name, _ in page.files:
                with suppress(NotFound):  # deleted since the page was read
                    policies[name] = self._buckets.quorum(await self._buckets.find(name))
            if page.after is None:
                return policies
            after = page.after

    async def in_use(self) -> QuorumsInUse:
        """Return all quorums. Raises ReadQuorumLost."""
        buckets = await self.by_bucket()
        return QuorumsInUse(self.default, buckets, {name: self._buckets.made_without(name) for name in buckets})

    async def in_use_or_default(self) -> QuorumsInUse:
        """Return all quorums, or only the cluster's default if too few nodes are up to read the buckets."""
        try:
            return await self.in_use()
        except ReadQuorumLost:
            return QuorumsInUse(self.default, {}, {})
