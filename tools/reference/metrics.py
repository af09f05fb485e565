"""The page of metrics, from the registry that `/metrics` shows."""

from collections.abc import Iterator

from prometheus_client.metrics import MetricWrapperBase
from prometheus_client.metrics_core import Metric

from dynafs.local.observe import metrics
from dynafs.local.observe.bucket_traffic import BucketTraffic
from tools.reference.markdown import code, page, sentence, table

SOURCE = "dynafs/local/observe/metrics.py"
#: What the library appends to a metric's name.
SUFFIXES = {"counter": "_total", "gauge": "", "histogram": "_bucket"}
INTRODUCTION = """
`GET /metrics` of each node, in Prometheus' text format. Counters start at 0 when a node starts.

[Alerts and dashboard](../operating/alerts.md) has the Prometheus setup. Prometheus stores the label `job` as
`exported_job`.
"""


def metrics_page() -> str:
    """Return the page."""
    rows = [
        (code(one.name + SUFFIXES[one.type]), one.type, ", ".join(map(code, labels)), sentence(one.documentation))
        for one, labels in sorted(_families(), key=lambda found: found[0].name)
    ]
    return page("Metrics", SOURCE, INTRODUCTION, table(["metric", "type", "labels", "meaning"], rows))


def _families() -> Iterator[tuple[Metric, tuple[str, ...]]]:
    """Yield every metric with its labels, which the library shows only beside values."""
    for found in vars(metrics).values():
        if isinstance(found, MetricWrapperBase):
            yield found.describe()[0], tuple(found._labelnames)  # noqa: SLF001
        elif isinstance(found, metrics.HttpRequests | metrics.ScannedRows | metrics.LoopTime | BucketTraffic):
            for family in found.collect():
                yield family, tuple(family._labelnames)  # type: ignore[attr-defined]  # noqa: SLF001
