"""Tells nodes which chunks a download is about to read, so that their disks work at the same time.

Problem: a download has memory for a few slices, which are on one disk. The others idle, and that one waits in between.

Rule: the nodes load those chunks into their page caches, which costs neither a byte budget nor the link. The node of
each copy is chosen now, and its reads begin there. If this node has the copies on a slow disk, owners behind fast links
take their share. All of it is advice: a read works the same without it.

Alternatives: fetching that far ahead would take 32 MiB for each download, and two would use up the budget.
"""

import asyncio
from collections import Counter, defaultdict
from collections.abc import Sequence
from typing import Any

from dynafs.coordinator.stripes.read import StripeReader
from dynafs.coordinator.stripes.suspects import Suspects
from dynafs.files.layout import Span
from dynafs.jobs.tasks import note_failure
from dynafs.membership.cluster import Cluster
from dynafs.ports import Store
from dynafs.ring.fragments import is_codable
from dynafs.wire.fragments import FragmentOrigin
from dynafs.wire.messages.chunks import PieceRange, PrefetchChunks

#: A link counts as slow until reads show otherwise, so one on the LAN gets a chunk this often.
TRIAL_EVERY_S = 60.0


class Prefetcher:
    """Plans the reads of one node's downloads.

    chosen: {chunk id: the peer that was told to load its copy}; the download removes it when it has read the chunk.
    """

    def __init__(self, cluster: Cluster, store: Store, stripes: StripeReader) -> None:
        self._cluster, self._store, self._stripes, self._suspects = cluster, store, stripes, Suspects(cluster)
        self.chosen: dict[bytes, str] = {}
        #: {peer behind a slow link: loop time of its next trial}
        self._trial_s: dict[str, float] = {}

    def begin(
        self, spans: Sequence[tuple[bytes, Span]], shares: Counter[str], *, is_whole: bool
    ) -> "list[asyncio.Future[Any]]":
        """Have (chunk id, span) loaded; cancel the returned calls when they are no longer needed.

        shares: {node: bytes that it has loaded for this download}; they are updated. is_whole: the download asks for
        whole chunks.
        """
        cluster, ranges = self._cluster, defaultdict[str, list[PieceRange]](list)
        for chunk_id, span in spans:
            copy = PieceRange(chunk_id, span.start, span.stop)
            if (is_cold := self._store.is_cold(copy)) is False:
                continue
            may_be_coded = cluster.view.has_holders and is_codable(span.size_bytes)
            if may_be_coded:
                origin = FragmentOrigin(chunk_id, span.size_bytes)
                for part in self._stripes.parts_to_read(origin, *copy[1:], is_whole=is_whole and span.is_whole):
                    ranges[cluster.by_read_preference(cluster.owners(part.piece_id))[0]].append(part)
            if is_cold or not may_be_coded:
                node = self._choose(chunk_id, shares)
                shares[node] += span.stop - span.start
                ranges[node].append(copy)
        calls = [cluster.call(node, PrefetchChunks(parts)) for node, parts in ranges.items() if self._can_load(node)]
        for call in calls:
            call.add_done_callback(note_failure)
        return calls

    def _choose(self, chunk_id: bytes, shares: Counter[str]) -> str:
        cluster = self._cluster
        owners = cluster.by_read_preference(cluster.owners(chunk_id))
        node = owners[0]
        if node == cluster.me and self._store.is_disk_slow():
            # Ties go to this node, so a file that is read often ends up in its own page cache.
            node = min([node, *filter(self._can_share, owners[1:])], key=shares.__getitem__)
            self._trial_s[node] = cluster.loop.time() + TRIAL_EVERY_S
        if node != cluster.me:
            self.chosen[chunk_id] = node
        return node

    def _can_load(self, node: str) -> bool:
        cluster = self._cluster
        is_new = cluster.supports(node, PrefetchChunks, unknown="old")
        return node == cluster.me or (is_new and cluster.is_up(node))

    def _can_share(self, node: str) -> bool:
        membership = self._cluster.membership
        if not self._can_load(node) or node in self._suspects or node in membership.draining:
            return False
        link = membership.link(node)
        return not link.is_distant and (not link.is_slow or self._cluster.loop.time() >= self._trial_s.get(node, 0.0))

    def give_up(self, chunk_id: bytes) -> None:
        """Do without the chosen peer of a chunk, which was late or had no copy, and spare it others for a while."""
        if (node := self.chosen.pop(chunk_id, None)) is not None:
            self._suspects.add([node])
