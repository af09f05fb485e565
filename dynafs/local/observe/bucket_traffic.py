"""Requests and bytes by bucket, in a limited number of series."""

from collections import defaultdict
from collections.abc import Collection, Iterator

from prometheus_client.core import CounterMetricFamily
from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector

#: Buckets with series of their own, in all metrics by bucket.
BUCKETS_MAX = 500
#: The label of all further buckets together. No bucket can have this name.
OTHER_BUCKETS = "_other"
_METHODS = frozenset({"GET", "HEAD", "PUT", "POST", "DELETE"})


class _Counts:
    """The traffic counters of one bucket."""

    def __init__(self) -> None:
        #: by method and first digit of the status
        self.requests = defaultdict[tuple[str, int], int](int)
        self.received_bytes = self.sent_bytes = 0


class BucketTraffic(Collector):
    """Counts in plain numbers, like `HttpRequests`."""

    def __init__(self) -> None:
        self._buckets: dict[str, _Counts] = {}
        self._others = _Counts()

    def add(self, bucket: str, method: str, status: int, received_bytes: int, sent_bytes: int, *, exists: bool) -> None:
        """Count a request.

        exists: whether the node knows that the bucket exists. Other names get no series, since anyone can invent them.
        """
        if (counts := self._buckets.get(bucket)) is None:
            if not exists:
                return
            counts = self._buckets.setdefault(bucket, _Counts()) if len(self._buckets) < BUCKETS_MAX else self._others
        counts.requests[method if method in _METHODS else "other", status // 100] += 1
        counts.received_bytes += received_bytes
        counts.sent_bytes += sent_bytes

    def keep_only(self, names: Collection[str]) -> None:
        """Drop the series of deleted buckets, given the names of all existing ones."""
        for name in self._buckets.keys() - names:
            del self._buckets[name]

    def collect(self) -> Iterator[Metric]:
        """Yield the collected metrics."""
        requests = CounterMetricFamily(
            "dynafs_bucket_requests",
            "Client requests for a bucket that this node answered, by class of status",
            labels=["bucket", "method", "status"],
        )
        sizes = CounterMetricFamily(
            "dynafs_bucket_body_bytes",
            "Bytes in bodies of client requests for a bucket at this node",
            labels=["bucket", "direction"],
        )
        for bucket, counts in (*self._buckets.items(), (OTHER_BUCKETS, self._others)):
            for (method, digit), count in counts.requests.items():
                requests.add_metric([bucket, method, f"{digit}xx"], count)
            if counts.requests:
                sizes.add_metric([bucket, "received"], counts.received_bytes)
                sizes.add_metric([bucket, "sent"], counts.sent_bytes)
        yield requests
        yield sizes
