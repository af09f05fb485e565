"""Bugs in shared syncs and in prefetching."""

from dynafs.cluster.coordinator.chunk_reads import HedgedChunkRead
from dynafs.cluster.coordinator.prefetch import Prefetcher
from dynafs.cluster.timing.latency import PeakLatency
from dynafs.local.storage.commit_lane import CommitLane

_join_batch = CommitLane.join_batch


def _join_without_writing(self, kind):
    """Acknowledge the chunks that arrive during an append together with it, without appending them."""
    _join_batch(self, kind)
    return []


def _try_no_other(self, node):
    """Read a prefetched chunk only from the owner that was told to load it."""
    self._untried = [node]


def _never_share(self, node):
    """Read every local copy from the local disk, however slow it is."""
    return False


def _no_peak(self):
    """Hedge a read although others have just taken as long."""
    return 0.0


LARGE_FILE_PLANTS = {
    "busy-disk-hedged": [(PeakLatency, "recent_s", _no_peak)],
    "latecomer-acked-unwritten": [(CommitLane, "join_batch", _join_without_writing)],
    "only-the-chosen-owner": [(HedgedChunkRead, "begin_at", _try_no_other)],
    "download-from-one-disk": [(Prefetcher, "_can_share", _never_share)],
}
