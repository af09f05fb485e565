"""Metrics that describe a node's state. They are updated for each scrape, without asking any peer."""

from dynafs import __version__
from dynafs.admin.survey.disk_status import disk_status
from dynafs.admin.survey.rollback_report import disk_problem
from dynafs.cluster.jobs.job import JobRegistry
from dynafs.cluster.membership import DiskHistory
from dynafs.cluster.membership.cluster import Cluster
from dynafs.core.ring.safety import slots_away
from dynafs.core.wire.handshake import WIRE_VERSION
from dynafs.local.observe import metrics
from dynafs.local.ports import Clock, Store

WATERMARKS = ("", "soft", "hard", "reserve")


class HealthMetrics:
    """Exports what `ring check` would report about this node."""

    def __init__(self, cluster: Cluster, store: Store, disk: DiskHistory, jobs: JobRegistry, clock: Clock) -> None:
        self._cluster = cluster
        self._store = store
        self._disk = disk
        self._jobs = jobs
        self._clock = clock
        self._started_ms = clock.wall_ms()

    def update(self, *, is_ready: bool, is_refilling_fragments: bool, is_healing: bool) -> None:
        """Set the gauges. This works with a failed disk, too."""
        cluster = self._cluster
        disk = disk_status(self._store, None)
        metrics.build_info.labels(__version__, WIRE_VERSION).set(1)
        metrics.ready.set(is_ready)
        metrics.start_time.set(self._started_ms / 1000)
        metrics.clock_time.set(self._clock.wall_ms() / 1000)
        metrics.copies.set(cluster.view.n)
        metrics.ring_changing.set(not cluster.view.is_stable)
        metrics.self_healing.set(is_healing)
        view = cluster.view
        for state, nodes in (("out", view.out), ("returning", view.returning), ("vacated", view.vacated)):
            metrics.members_absent.labels(state).set(len(nodes))
        metrics.member_up.clear()
        for node in cluster.view.nodes:
            metrics.member_up.labels(node).set(cluster.is_up(node))
        up = set(filter(cluster.is_up, cluster.view.nodes))
        metrics.slots_unreachable.set(slots_away(cluster.view.reading_ring, up))
        metrics.fragments_refilling.set(is_refilling_fragments)
        metrics.disk_watermark.set(WATERMARKS.index(self._store.reached_mark()))
        metrics.disk_problem.set(bool(disk.index or disk_problem(cluster, self._disk)))
        metrics.damaged_chunks.set(disk.quarantined)
        for name, job in self._jobs.by_name.items():
            metrics.job_queued.labels(name).set(job.status.queued)
            metrics.job_failures.labels(name, "internal_error")  # shows 0 for a job that has never failed
