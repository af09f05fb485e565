"""Read order by the latencies of peers."""

import pytest

from dynafs.cluster.timing.latency import EXPIRED_S, PeerLatency

pytestmark = pytest.mark.everyday


def test_reads_try_slow_peers_last_until_the_measurement_expires() -> None:
    """The other peers keep their order."""
    now_s = 0.0
    latencies = PeerLatency(lambda: now_s)
    assert latencies.slow_last(["n2", "n3"]) == ["n2", "n3"]
    latencies.add("n2", 0.5)
    latencies.add("n3", 0.001)
    assert latencies.slow_last(["n1", "n2", "n3"]) == ["n1", "n3", "n2"]
    now_s = EXPIRED_S + 1
    assert latencies.slow_last(["n1", "n2", "n3"]) == ["n1", "n2", "n3"]


def test_small_differences_do_not_reorder_peers() -> None:
    """Differences of a few milliseconds leave the nearest peer first."""
    latencies = PeerLatency(lambda: 0.0)
    latencies.add("n2", 0.004)
    latencies.add("n3", 0.0001)
    assert latencies.slow_last(["n2", "n3"]) == ["n2", "n3"]
