"""The services that operators use."""

from contextlib import suppress
from pathlib import Path

from dynafs.admin.census.loss_watch import LossWatch
from dynafs.admin.census.lost_objects import LossSearch
from dynafs.admin.encryption.control import EncryptionControl
from dynafs.admin.encryption.master_keys import MasterKeys, master_key_status
from dynafs.admin.encryption.store_key_changes import StoreKeyChanges
from dynafs.admin.encryption.unreadable_files import UnreadableCount
from dynafs.admin.inspection.bucket_metrics import BucketMetrics
from dynafs.admin.inspection.logs import LogSurvey
from dynafs.admin.inspection.settings import SettingsSurvey
from dynafs.admin.maintenance.date_confirmation import DateConfirmer
from dynafs.admin.maintenance.restart_check import RestartChecks
from dynafs.admin.notices.notifier import Notifier
from dynafs.admin.provisioning.cluster import ClusterSwitches
from dynafs.admin.provisioning.provisioner import Provisioner
from dynafs.admin.ring_changes.outcome import FormerMembers
from dynafs.admin.space.meter import SpaceMeter, Waiting
from dynafs.admin.space.obstacles import obstacle_of, stop_of
from dynafs.admin.space.survey import SpaceSurvey
from dynafs.admin.status.absence_problems import hidden_problems
from dynafs.admin.status.bucket_problems import with_quorums
from dynafs.admin.status.changes import Changes
from dynafs.admin.status.fork_problems import split_problem, unmet_problem
from dynafs.admin.status.import_problems import import_problems
from dynafs.admin.status.link_problems import duplicate_problem
from dynafs.admin.status.orphan_problems import orphan_problems
from dynafs.admin.status.past_losses import PastLosses
from dynafs.admin.status.ring_problems import access_key_problems, detour_problems, refusal_problem
from dynafs.admin.status.verdict import Standards, has_quorum, verdict_of
from dynafs.admin.survey.disk_status import obstacle_problems
from dynafs.admin.survey.former_keys import FormerKey, former_key_problems
from dynafs.admin.survey.handover import HandoverCheck
from dynafs.admin.survey.health_metrics import HealthMetrics
from dynafs.admin.survey.node_health import Directory, HealthSurvey, MoreNodes, OwnHealth, Survey, assertion_problems
from dynafs.admin.survey.node_reports import ActivitySurvey, AuditSurvey, KeyUsage, NodeJobs
from dynafs.admin.survey.own_place import OwnPlace
from dynafs.admin.targets.target_control import TargetControl
from dynafs.admin.tracing.collectors import TraceCollectors
from dynafs.admin.tracing.traces import Traces
from dynafs.api.operating.status import ClusterStatus, Problem
from dynafs.background.reclaim.confirmation import Confirmation
from dynafs.background.reclaim.control import ReclaimControl
from dynafs.background.reclaim.reclaimer import Reclaimer
from dynafs.background.reclaim.watch import BacklogWatch
from dynafs.background.trash.notes import trash_notes
from dynafs.cluster.membership.peer_watch import PeerWatch
from dynafs.config import Settings
from dynafs.config.imported_store import drive_of
from dynafs.errors import QuorumError
from dynafs.local.observe import metrics
from dynafs.local.observe.activity import ActivityLog
from dynafs.local.observe.failures import sendable
from dynafs.local.observe.recent_entries import RecentEntries
from dynafs.local.observe.request_tap import RequestTap
from dynafs.migrations.node.target_sealing import TargetSealing
from dynafs.objects.auditing.scan import LogScanner
from dynafs.objects.auditing.search import AuditSearch
from dynafs.objects.listening.listeners import Listeners
from dynafs.objects.listening.mailboxes import Mailboxes
from dynafs.services.dependencies import Dependencies
from dynafs.services.placement import PlacementServices


class OperationServices(PlacementServices):
    """Status, space, encryption, provisioning, traces and audits."""

    def __init__(self, settings: Settings, dependencies: Dependencies) -> None:
        super().__init__(settings, dependencies)
        self._compose_reports()
        self._compose_reclaim()
        self._compose_health()
        self._compose_space()
        self._compose_inspection()
        self.status.master_key = master_key_status(self.keyring, settings.encryption)
        key_changes = StoreKeyChanges(self.cluster, self.consensus, self.keyring, self.register.kept_keys, self.clock)
        unreadable = UnreadableCount(self.lister, self.files, self.uploads, self.policies, self.usage, self.clock)
        self.encryption = EncryptionControl(
            self.cluster, key_changes, self.keyring, self.surveyor, self.policies, self.upgrade, unreadable
        )
        switches = ClusterSwitches(
            encrypt_all=lambda: self.encryption.turn_on(self.keyring.stored.fingerprint, for_all=True),
            set_healing=lambda is_on: self.absences.set_healing(is_on=is_on),
        )
        self.provisioner = Provisioner(self._catalog, self.authorize, switches)
        self.listeners = Listeners(self.cluster, self.clock)
        self.audit_search = AuditSearch(
            self.cluster, self.access_keys, lambda: self.register.history, self.newcomers.running
        )
        self.traces = Traces(self.cluster, self.clock, self.newcomers.running)
        self.notifier = Notifier(
            settings, self.cluster, self._store, self.clock, self.targets, self.courier, self.verdict
        )
        self.target_control = TargetControl(self.notifications, self.event_queues, self.notifier.ledger.backlog)
        self.target_sealing = TargetSealing(self.targets)
        self._serve(
            self.dates,
            self.activity,
            self.node_jobs,
            self.audit,
            self.key_usage,
            self.restart_checks,
            self.health,
            Mailboxes(self.event_feed),
            TraceCollectors(self.request_tap, self.clock),
            self.notifier.ledger,
            key_changes,
        )

    def _compose_reports(self) -> None:
        """Create what reports requests, jobs and clocks."""
        clock = self.clock
        jobs = self.jobs
        self.request_tap = RequestTap()
        self.activity = ActivitySurvey(self.cluster, ActivityLog(metrics.http, clock.wall_ms))
        self.audit = AuditSurvey(self.cluster, RecentEntries())
        self.key_usage = KeyUsage(self.cluster, clock)
        self._serve(LogScanner(self.cluster.me, self.audit_logs, clock))
        self.restart_checks = RestartChecks(self.cluster, self.status, self.maintenance)
        self.health_metrics = HealthMetrics(self.cluster, self._store, self.disk, jobs, clock)
        self.node_jobs = NodeJobs(self.cluster, jobs, self.pauses)
        self.dates = DateConfirmer(self.cluster, clock, self.last_run)

    def _compose_health(self) -> None:
        """Create what watches the nodes."""
        #: set by whoever has started the node, and knows its machine
        self.more_nodes: MoreNodes | None = None
        self.former_keys: list[FormerKey] = []
        self._past_losses = PastLosses(self.cluster.me, self.lost_writes, self._dependencies.remains)
        self.loss_search = LossSearch(self.cluster, self.files, self.chunks, self.uploads, self._store)
        self._losses = LossWatch(self.cluster, self._store, self.chunks, self.loss_search, self.jobs)
        self._losses.on_accepted = self.census.forget_losses
        self.refill.on_doubtful_chunks = self._losses.search_again
        self._serve(self._losses)
        # These wake the disk anyway, and would not miss a removed file that is still open.
        self.scrubber.job.on_begin = self.walker.job.on_begin = self._losses.check_soon
        place = OwnPlace(self.settings, self._neighbours) if self._dependencies.directories else None
        own = OwnHealth(
            self._store,
            self.jobs,
            self._reported_problems,
            self._directories,
            self.census.result,
            self.trust.refused,
            self.anti_entropy.behind,
            lambda: self.rebuilds.blocked,
            self.failures,
            self.anti_entropy.compared_ago_s,
            clock_jump_ms=self.jumps.untrusted_ms,
            clock_behind_ms=self.last_run.behind_ms,
            future=self.future_files.found,
            import_progress=lambda: self.status.import_progress,
            more_nodes=lambda: self.more_nodes,
            unreached=self._dependencies.unreached,
            aside=self._past_losses.aside,
            deleted=self._waiting,
            timetable=self.absences.timetable,
            former_keys=lambda: self.former_keys,
            is_provisioning=lambda: self.status.is_provisioning,
            has_lost_writes=lambda: self.lost_writes.is_open,
            past_loss=lambda: self._past_losses.ever(self.disk, has_lost_data=self._losses.has_ever_lost),
            may_lack_chunks=self._losses.may_lack_chunks,
            handover=HandoverCheck(self.cluster, self._store, self.clock, self.jobs, self.disk, self.register, place),
        )
        self.health = HealthSurvey(self.cluster, self.clock, self.surveyor, self.inspector, own)
        self.former_members = FormerMembers(
            self.cluster, self.register, self.consensus, self.newcomers, self.surveyor, self.health, self._store
        )
        self._serve(self.former_members)
        self.changes = Changes(self.health, self.newcomers, self.node_jobs, self.activity.log, self.usage)
        wake = (self.handoff.on_peer_up, self.anti_entropy.on_peer_up, self.rebalancer.on_peer_up)
        on_up = (
            *wake,
            self.fragment_refill.wake,
            self.conversion.wake,
            self.failures.end_effects,
            self.jobs.clear_stalls,
            self.walker.on_peer_up,
            self._losses.wake,
            self.pauses.on_peer_up,
            self.trash.on_peer_up,
            self.references.resend,
        )
        self.watch = PeerWatch(self.cluster, on_up, self.anti_entropy.on_peer_down, self.absences.note_missed)

    async def knows_of_losses(self) -> bool:
        """Return whether a member knows of lost objects, or this node has a doubt that it has yet to check."""
        if self._losses.is_open():
            return True
        others = [node for node in self.cluster.view.nodes if node != self.cluster.me and self.cluster.is_up(node)]
        return any(one.deleted.has_losses for one in (await self.health.of(others)).values())

    def _compose_space(self) -> None:
        """Create what explains the space of the disks."""
        inline_limit_bytes = self.settings.cluster.inline_limit_bytes
        self.space_meter = SpaceMeter(
            self._store, self._dependencies.directories, self._hints, self._waiting, self.clock, inline_limit_bytes
        )
        self.space = SpaceSurvey(self.cluster, self.usage, self.upload_usage, self.bucket_settings, self.clock)
        self._serve(self.space_meter)

    def _compose_inspection(self) -> None:
        """Create what shows settings, logs and the sizes of buckets."""
        self.settings_survey = SettingsSurvey(self.cluster, self.settings, self.status, self.buckets)
        self.log_survey = LogSurvey(self.cluster, self.settings, self.status.started_ms)
        self.bucket_metrics = BucketMetrics(self.lister, self.usage, self.upload_usage, self.own_quorum, self.clock)
        self._serve(self.settings_survey, self.log_survey)

    def _waiting(self) -> Waiting:
        backlog = self.collector.backlog
        has_losses = self._losses.has_losses
        return Waiting(
            backlog.size_bytes,
            backlog.left_s,
            sorted(backlog.awaited),
            backlog.is_reclaiming,
            has_losses,
            stop=stop_of(self.cluster, has_lost_writes=self.lost_writes.is_open, is_complete=self.disk.is_complete),
            obstacle=obstacle_of(self.cluster.me, self.jobs, backlog.error),
            has_orphan_alarm=self.collector.backstop.tally.is_alarming,
        )

    def _compose_reclaim(self) -> None:
        """Create what frees deleted data without its grace."""
        cluster = self.cluster
        store = self._store
        collector = self.collector
        compactor = self.compactor
        confirmation = Confirmation(cluster, self.files.pins, self.references, self.commit_service.drain)
        self.reclaimer = Reclaimer(cluster, store, confirmation, collector, compactor, self.jobs)
        self.register.observe(lambda *_: self.reclaimer.outsiders.note())
        self.reclaims = ReclaimControl(cluster, self.reclaimer, collector.backstop)
        self.backlogs = BacklogWatch(
            cluster, store, collector.backlog, compactor, self.reclaimer, self.settings.healing
        )
        self._serve(confirmation, self.reclaims, self.reclaimer.checkpoints)

    def own_problems(self) -> list[Problem]:
        """Return the problems that only this node may know of."""
        changing = self.secret_change.problems() if self.settings.cluster.secret_previous else []
        unfinished = [Problem("warning", text, text) for text in changing]
        if obstacle := self.rebuilds.obstacle:
            unfinished.append(Problem("warning", obstacle, f"remove what holds up self-healing; {obstacle}"))
        return [
            *obstacle_problems(self.cluster.me, self._store),
            *self._fork_problems(),
            *self.trust.problems(),
            *unfinished,
        ]

    def _reported_problems(self) -> list[Problem]:
        """Only an operator ends the further ones, so they are not for `ring check`, on which rolling restarts wait."""
        assertions = assertion_problems(self.cluster.me, self._dependencies.failed_assertions())
        return [
            *import_problems(self.status),
            *map(duplicate_problem, self._dependencies.duplicates()),
            *self.own_problems(),
            *self.local_nodes.problems(),
            *self._past_losses.problems(),
            *self._losses.problems(),
            *self.backlogs.problems(),
            *self.lifecycle.problems(),
            *self.expiry.problems(),
            *orphan_problems(self.collector.backstop.tally),
            *assertions,
            *detour_problems(self._dependencies.detours()),
        ]

    def _fork_problems(self) -> list[Problem]:
        if split := split_problem(self.register.state, self.register.forks):
            return [split]
        unmet = [node for node in self.cluster.unmet if not self.cluster.membership.is_up(node)]
        return [unmet_problem(self.register.state, unmet)] if unmet else []

    async def access_problems(self, *, with_roles: bool = False) -> list[Problem]:
        """Return what is wrong with access keys.

        with_roles: whether to report roles that are open to everyone. `ring check` omits them, because rolling restarts
            wait for it to pass.
        """
        found: list[Problem] = []
        with suppress(QuorumError):  # the quorum was lost just now
            found += access_key_problems(await self.access_keys.unreadable())
            for reason in await self.roles.open_to_world() if with_roles else ():
                found.append(Problem("warning", reason, f"restrict the role that is open to everyone; {reason}"))
        return found

    async def survey(self) -> Survey:
        """Return the health of all nodes, with the quorums that it may affect."""
        return await with_quorums(await self.health.take(), self.policies)

    async def verdict(self, *, with_space: bool = False) -> ClusterStatus:
        """Survey all nodes, and return whether the data is safe.

        with_space: whether to also report data that takes space without appearing in listings.
        """
        survey = await self.survey()
        refusal = self.register.refusal
        more = await self.access_problems(with_roles=True) if has_quorum(survey, self.own_quorum) else []
        if former := [one for health in survey.healths.values() for one in health.former_keys]:
            with suppress(QuorumError):
                more += await former_key_problems(self.access_keys, former, self.clock.wall_ms())
        more += MasterKeys(survey.reports, self.keyring.stored).problems()
        more += hidden_problems(survey)
        skew_ms = self.settings.cluster.max_clock_skew_ms
        standards = Standards(self.own_quorum, skew_ms, self.absences.is_on, self.cluster.unmet)
        filling = [node for node, one in survey.healths.items() if one.watermark]
        space = await self.space.hidden(survey.deleted, survey.silent) if with_space else ()
        return verdict_of(
            survey._replace(space_advice=await self.space.advice(filling, survey.silent)),
            standards,
            seen_by=self.cluster.me,
            more=more,
            space=[*space, *trash_notes(self.trash_rules, self.clock.wall_ms())],
            waiting=self.newcomers.announced,
            former=self.newcomers.former,
            refusal=refusal_problem(refusal) if refusal else None,
        )

    def _data_path(self) -> str:
        return sendable(str(drive_of(Path(self.settings.node.data_dir).absolute())))

    def _neighbours(self) -> list[str]:
        found = self._directories()
        own = found.pop(self.cluster.me)
        return [node for node, one in found.items() if one.path == own.path]

    def _directories(self) -> dict[str, Directory]:
        own = Directory(self._data_path())
        found = {self.cluster.me: own} | self.local_nodes.directories
        # Until it hears from the supervisor, the first node of a machine knows of no other.
        if self.status.is_starting and not self.local_nodes.directories:
            found[self.cluster.me] = Directory(own.path, is_starting=True)
        return found
