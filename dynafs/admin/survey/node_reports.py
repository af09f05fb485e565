"""What other nodes report to operators: the client requests of the last hour, the latest entries of the audit log, when
access keys were used, and background jobs."""

from itertools import chain

from dynafs.api.keys import KeyUses
from dynafs.api.operating.activity import Activity, NodeActivity
from dynafs.api.operating.audit import AuditEntries, AuditEntry
from dynafs.api.operating.jobs import Jobs, JobStatus
from dynafs.background.expiry.pauses import Pauses
from dynafs.cluster.jobs.expiring import EXPIRING_JOBS
from dynafs.cluster.jobs.job import Job, JobRegistry
from dynafs.cluster.membership.cluster import Cluster
from dynafs.cluster.membership.reports import ask_report, ask_reports, check_known, report_answer
from dynafs.core.ring.names import BYTES_PER_S_MAX
from dynafs.core.wire.messages.operations import ControlJob, ReadActivity, ReadAudit, ReadJobs, ReadKeyUses, Report
from dynafs.errors import NotFound, RequestInvalid
from dynafs.local.observe.activity import INTERVAL_S, ActivityLog
from dynafs.local.observe.recent_entries import ENTRIES_MAX, RecentEntries
from dynafs.local.peers.dispatcher import Dispatcher
from dynafs.local.ports import Answer, Clock

#: Keys whose last use a node keeps.
USED_KEYS_MAX = 10_000


class ActivitySurvey:
    """Collects the activity of all nodes.

    log: this node's own activity log.
    """

    def __init__(self, cluster: Cluster, log: ActivityLog) -> None:
        self._cluster = cluster
        self.log = log

    def register(self, dispatcher: Dispatcher) -> None:
        """Answer peers that ask for this node's activity."""
        dispatcher.register(ReadActivity, lambda *_: report_answer(self.log.report()))

    async def ask(self) -> Activity:
        """Return the activity of all nodes, or why one did not answer."""
        nodes = self._cluster.view.nodes
        asked = await ask_reports(self._cluster, nodes, ReadActivity(), NodeActivity, tolerates_bugs=True)
        return Activity(INTERVAL_S, asked.replies, asked.codes)


class AuditSurvey:
    """Collects the latest entries of all audit logs.

    latest: this node's own latest entries.
    """

    def __init__(self, cluster: Cluster, latest: RecentEntries) -> None:
        self._cluster = cluster
        self.latest = latest

    def register(self, dispatcher: Dispatcher) -> None:
        """Answer peers that ask for this node's entries."""
        dispatcher.register(ReadAudit, lambda *_: report_answer(self.latest.all()))

    async def ask(self) -> AuditEntries:
        """Return the latest entries of all nodes."""
        nodes = self._cluster.view.nodes
        asked = await ask_reports(self._cluster, nodes, ReadAudit(), list[AuditEntry], tolerates_bugs=True)
        entries = sorted(chain.from_iterable(asked.replies.values()), key=lambda one: one.time, reverse=True)
        return AuditEntries(entries[:ENTRIES_MAX], asked.codes)


class KeyUsage:
    """Notes when access keys are used, and collects that from all nodes."""

    def __init__(self, cluster: Cluster, clock: Clock) -> None:
        self._cluster = cluster
        self._clock = clock
        self._since_ms = clock.wall_ms()
        #: {key id: wall-clock milliseconds}, the latest last
        self._last_ms: dict[str, int] = {}

    def register(self, dispatcher: Dispatcher) -> None:
        """Answer peers that ask for the uses at this node."""
        dispatcher.register(ReadKeyUses, lambda *_: report_answer(KeyUses(self._since_ms, self._last_ms)))

    def note(self, key_id: str) -> None:
        """Note that a key exists and is used now."""
        self._last_ms.pop(key_id, None)
        self._last_ms[key_id] = self._clock.wall_ms()
        if len(self._last_ms) > USED_KEYS_MAX:
            # The key that is forgotten must not seem unused since the node's start.
            self._since_ms = self._last_ms.pop(next(iter(self._last_ms)))

    async def ask(self) -> KeyUses:
        """Return the last uses at all nodes that answer."""
        asked = await ask_reports(self._cluster, self._cluster.view.nodes, ReadKeyUses(), KeyUses, tolerates_bugs=True)
        last_ms: dict[str, int] = {}
        for one in asked.replies.values():
            for key_id, used_ms in one.last_unix_ms.items():
                last_ms[key_id] = max(used_ms, last_ms.get(key_id, 0))
        since_ms = max((one.since_unix_ms for one in asked.replies.values()), default=self._since_ms)
        return KeyUses(since_ms, last_ms, [*asked.failures])


class NodeJobs:
    """Shows and controls the background jobs of any node."""

    def __init__(self, cluster: Cluster, jobs: JobRegistry, pauses: Pauses) -> None:
        self._cluster = cluster
        self._jobs = jobs
        self._pauses = pauses

    def register(self, dispatcher: Dispatcher) -> None:
        """Answer peers that ask for this node's jobs, or pass on an operator's order."""
        dispatcher.register(ReadJobs, lambda *_: report_answer(self._statuses()))
        dispatcher.register(ControlJob, lambda _, request, _body: self._serve(request))

    async def _serve(self, order: ControlJob) -> Answer[Report]:
        return report_answer(await self._carry_out(order))

    def _statuses(self) -> Jobs:
        return Jobs(self._cluster.me, self._jobs.statuses())

    async def statuses(self, node: str) -> Jobs:
        """Return the jobs of a node, of this one if `node` is empty. Raises NotFound, PeerError."""
        if node in ("", self._cluster.me):
            return self._statuses()
        check_known(self._cluster, node)
        return await ask_report(self._cluster, node, ReadJobs(), Jobs)

    async def control(self, node: str, order: ControlJob) -> JobStatus:
        """Carry out an order at a node, or at this one if `node` is empty, and return the job's status.

        Raises NotFound or PeerError.
        """
        if node in ("", self._cluster.me):
            return await self._carry_out(order)
        # All nodes have the same jobs: what is wrong with an order shows here.
        self._job(order)
        check_known(self._cluster, node)
        return await ask_report(self._cluster, node, order, JobStatus)

    async def _carry_out(self, order: ControlJob) -> JobStatus:
        job = self._job(order)
        match order.action:
            case "pause" if order.name in EXPIRING_JOBS:
                await self._pauses.order(order.name, is_paused=True)
            case "resume" if order.name in EXPIRING_JOBS:
                await self._pauses.order(order.name, is_paused=False)
                job.run_soon(self._pauses.hold_s)
            case "start":
                if self._pauses.is_paused(order.name):
                    await self._pauses.order(order.name, is_paused=False)
                job.run_now()
            case "pause":
                job.pause()
            case "resume":
                job.resume()
            case "limit":
                if order.bytes_per_s_max > BYTES_PER_S_MAX:
                    raise RequestInvalid("bytes_per_s_max", f"use 0 to {BYTES_PER_S_MAX}")
                job.limit(order.bytes_per_s_max or None)
            case _:
                raise RequestInvalid("action", "use start, pause, resume or limit")
        return job.status

    def _job(self, order: ControlJob) -> Job:
        job = self._jobs.by_name.get(order.name)
        if job is None:
            raise NotFound("job", order.name[:200])
        if order.action == "limit" and job.status.bytes_per_s_max is None:
            raise NotFound("job with a rate limit", order.name[:200])
        return job
