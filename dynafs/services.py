"""Every service of one node, composed over the ports; used by the HTTP server and by `node.py`."""

from collections.abc import Callable, Collection, Mapping
from functools import partial
from typing import NamedTuple

from dynafs.access import SecretSealer
from dynafs.admission.budget import ByteBudget
from dynafs.catalog.access_keys import AccessKeys
from dynafs.catalog.acls import BucketAcls
from dynafs.catalog.bucket_access import BucketAccess
from dynafs.catalog.bucket_deletion import BucketDeleter
from dynafs.catalog.bucket_settings import BucketSettings
from dynafs.catalog.bucket_writes import BucketWrites
from dynafs.catalog.buckets import Buckets
from dynafs.catalog.commit_modes import CommitModes
from dynafs.catalog.listing import ListingReader
from dynafs.catalog.point_in_time import PastReader
from dynafs.catalog.policies import BucketPolicies
from dynafs.catalog.policy_support import PolicySupport
from dynafs.catalog.public_access import PublicAccess
from dynafs.catalog.quotas import Quotas
from dynafs.catalog.usage import UsageReader
from dynafs.catalog.versioning import VersioningSwitch
from dynafs.catalog.versions import VersionLister
from dynafs.causality import HybridClock
from dynafs.config import Settings
from dynafs.contents.assembly import AssemblyServices
from dynafs.contents.chunker import ChunkerServices
from dynafs.contents.files import FileReader
from dynafs.contents.outcomes import Outcomes
from dynafs.contents.own_writes import OwnWriteReader
from dynafs.contents.publish import Publisher
from dynafs.contents.references import ReferenceNotifier
from dynafs.contents.upload import Uploader
from dynafs.coordinator.blind_write import BlindWriter
from dynafs.coordinator.chunks import ReplicatedChunks
from dynafs.coordinator.commit import Committer
from dynafs.coordinator.decision import Decider
from dynafs.coordinator.history.clocks import OwnerClocks
from dynafs.coordinator.history.head_goal import HeadServices
from dynafs.coordinator.history.rows import Rows
from dynafs.coordinator.history.writer import HistoryWriter
from dynafs.coordinator.promised_records import PromisedRecords
from dynafs.coordinator.records import ReplicatedRecords
from dynafs.errors import StoreFull
from dynafs.expiry.leftovers import LeftoverKeeper
from dynafs.expiry.lifecycle import LifecycleKeeper
from dynafs.gateway import Authorizer, FileGateway, MultipartGateway
from dynafs.gateway.deletion import DeletionGateway
from dynafs.gateway.history import HistoryGateway
from dynafs.gateway.planner import Planner
from dynafs.healing.anti_entropy import AntiEntropy
from dynafs.healing.bulk_refill import BulkRefill
from dynafs.healing.compaction import Compactor
from dynafs.healing.garbage_collection import GarbageCollector
from dynafs.healing.handoff import Handoff
from dynafs.healing.histories import HistoryRepair
from dynafs.healing.record_walk import RecordWalk
from dynafs.healing.refill import Refill
from dynafs.healing.scrub import Scrubber
from dynafs.healing.tombstones import TombstoneReaper
from dynafs.healing.transfer import Transfers
from dynafs.healing.tree_comparison import TreeReader
from dynafs.healing.zombies import ZombieSweep
from dynafs.jobs.cluster_throttle import ClusterThrottle
from dynafs.jobs.job import JobRegistry
from dynafs.jobs.throttle import Throttle
from dynafs.jobs.window import Window
from dynafs.membership import Calls, DiskHistory, Gossip, Liveness, RingConsensus, RingRegister, SelfStatus
from dynafs.membership.cluster import Cluster
from dynafs.membership.founding import Founding
from dynafs.membership.peer_keys import PeerKeys
from dynafs.membership.peer_watch import PeerWatch
from dynafs.membership.rollback_watch import RollbackWatch
from dynafs.membership.secret_change import SecretChange
from dynafs.multipart.open_uploads import OpenUploads
from dynafs.multipart.upload_sessions import UploadSessions
from dynafs.observe import metrics
from dynafs.observe.activity import ActivityLog
from dynafs.observe.recent_entries import RecentEntries
from dynafs.operations.census import Census
from dynafs.operations.changes import Changes
from dynafs.operations.copies import CopyInspector
from dynafs.operations.explain import Explainer
from dynafs.operations.health_metrics import HealthMetrics
from dynafs.operations.join_tokens import JoinTokens
from dynafs.operations.maintenance import Maintenance
from dynafs.operations.newcomers import Newcomers
from dynafs.operations.node_reports import ActivitySurvey, AuditSurvey, KeyUsage, NodeJobs
from dynafs.operations.node_status import StatusSurvey
from dynafs.operations.node_trust import NodeTrust
from dynafs.operations.restart_check import RestartChecks
from dynafs.operations.ring_recovery import RingRecovery
from dynafs.peers.dispatcher import Dispatcher
from dynafs.ports import Clock, Peers, Store
from dynafs.provisioning.catalog import Catalog
from dynafs.provisioning.provisioner import Provisioner
from dynafs.rebalance.partition_pull import PartitionPull
from dynafs.rebalance.policy_survey import PolicySurvey
from dynafs.rebalance.promise_settlement import PromiseSettlement
from dynafs.rebalance.rebalancer import Rebalancer
from dynafs.replica.chunks import ChunkService
from dynafs.replica.disk_gate import DiskGate
from dynafs.replica.fence import Fence
from dynafs.replica.hints import HintBook
from dynafs.replica.manifests import ManifestService
from dynafs.replica.promises import PromiseBook
from dynafs.replica.records import Origin, RecordService
from dynafs.replica.references import ReferenceService
from dynafs.replica.rows import RowService
from dynafs.replica.stamps import StampSource
from dynafs.replica.trees import TreeService
from dynafs.ring import Ring
from dynafs.ring.transition import RingState, Step
from dynafs.timing.latency import HedgeDelay
from dynafs.wire.context_token import ContextTokens, token_key
from dynafs.wire.records import RUNS_SINCE


class Ground(NamedTuple):
    """What the services need from their surroundings. gossip: None if the node does not gossip. connect: opens
    connections to {node: HOST:PORT} outside the ring. chunk_size_bytes: overrides that of every bucket, so that the
    simulator's small files have many chunks."""

    clock: Clock
    store: Store
    peers: Peers
    disk: DiskHistory
    register: RingRegister
    membership: Liveness
    status: SelfStatus
    keys: PeerKeys
    gossip: Gossip | None = None
    connect: Callable[[Mapping[str, str]], None] = lambda _: None
    chunk_size_bytes: int | None = None


class Services:
    """All services of one node, wired together over the ports."""

    def __init__(self, settings: Settings, ground: Ground) -> None:
        self.settings, self._ground = settings, ground
        self.register, self.status, self.disk = ground.register, ground.status, ground.disk
        self._store, self.clock = ground.store, ground.clock
        self._compose_ground()
        self._compose_requests()
        self._compose_switch()
        self._compose_gateway()
        self._compose_replica()
        self._compose_healing()
        self._compose_operations()
        for service in (
            self.register, self.record_service, self.chunk_service, self._rows, self._trees, self._hints,
            self._reference_service, self.committer, self.refill, self.reaper, self.rebalancer, self.surveyor,
            self.maintenance, self.activity, self.node_jobs, self.bucket_writes, self.audit, self.key_usage,
            self.restart_checks, self._manifests, self.rollbacks.positions, self._cluster_throttle,
        ):  # fmt: skip
            service.register(self.dispatcher)
        self.register.observe(self.bucket_writes.on_ring_learned)
        self.register.observe(self._on_ring_learned)

    def _compose_ground(self) -> None:
        """Create what calls peers, guards local data and runs background jobs."""
        settings, ground = self.settings, self._ground
        name, store, clock = settings.node.name, ground.store, ground.clock
        self.dispatcher = Dispatcher()
        self.gate = DiskGate(
            name, store, self.disk, ground.peers, ground.membership, self.dispatcher.handle,
            lambda peer: self.rollbacks.wait_checked(peer),  # noqa: PLW0108  created below
            settings.timeouts.request_s,
        )  # fmt: skip
        calls = Calls(name, self.gate, self.gate.handle, settings.timeouts.request_s)
        self.consensus = RingConsensus(name, self.register, calls.call, clock)
        self.cluster = Cluster(calls, self.register, self.consensus, ground.membership)
        self.throttle = Throttle(clock.monotonic_s)
        self.jobs = JobRegistry(clock, self.throttle)
        self._cluster_throttle = ClusterThrottle(self.cluster, self.throttle)
        self.window = Window(self._cluster_throttle.share, settings.timeouts.request_s, settings.limits.peer_calls_max)
        self.fence = Fence(name, self.register, self.disk)
        hybrid = HybridClock(f"{name}-{self.disk.generation}", store.clock_ceiling())
        self.stamps = StampSource(hybrid, clock, store, settings.cluster.max_clock_skew_ms)
        self.disk.observe(lambda: setattr(hybrid, "actor", f"{name}-{self.disk.generation}"))
        self.rollbacks: RollbackWatch = RollbackWatch(self.cluster, store, self.disk, clock, self.stamps.highest_time)
        hints_size_bytes_max, status = settings.healing.hints_size_bytes_max, self.jobs.status("handoff")
        self._hints = HintBook(self.cluster, store, clock, hints_size_bytes_max, status)
        self.chunk_service = ChunkService(store, self.fence, self._hints)

    def _compose_requests(self) -> None:
        """Create what serves clients' requests."""
        settings, cluster, limits = self.settings, self.settings.cluster, self.settings.limits
        store, clock, wait_s = self._store, self.clock, self.settings.limits.admission_timeout_s
        hedge_min_s = settings.timeouts.hedge_min_ms / 1000
        self._promises = PromiseBook(store, self.disk)
        decider = self._decider = Decider(self.cluster, self.stamps, clock, self._promises)
        self.records = ReplicatedRecords(self.cluster, HedgeDelay(hedge_min_s), self.throttle, decider)
        self.chunks = ReplicatedChunks(self.cluster, store, self.chunk_service, HedgeDelay(hedge_min_s))
        self.lister = ListingReader(self.cluster, self.records, limits.listing_rows_max)
        self.committer = self._make_committer()
        self.context_tokens = ContextTokens(token_key(cluster.secret, cluster.id))
        self.buckets = Buckets(self.cluster, self.records, self.committer, cluster.n, settings.bucket_policy, clock)
        self.bucket_writes = BucketWrites(self.cluster, self.buckets, self.committer.gate)
        self._promised = PromisedRecords(decider, self.buckets.quorum_of, settings.timeouts.request_s)
        self.seats = ByteBudget("upload seat", limits.upload_seat_bytes, wait_s)
        self.sending = ByteBudget("upload send", limits.upload_send_bytes, wait_s)
        self.downloads = ByteBudget("download", limits.download_bytes, wait_s)
        self.files = FileReader(self.records, self.committer, self.chunks, self.downloads, limits.download_chunks_ahead)
        self.references = ReferenceNotifier(self.cluster, self.files, self.chunks)
        renew_after_s = settings.healing.collection_grace_s / 2
        chunker = ChunkerServices(
            self.chunks, self.references, clock, self.sending,
            cluster.inline_limit_bytes, limits.upload_chunks_in_flight, renew_after_s,
        )  # fmt: skip
        #: quorum of the cluster's own records
        self.own_quorum = self.buckets.own_quorum
        self.outcomes = Outcomes(
            self.records, self.committer, self.buckets.quorum_of, clock, self.own_quorum, settings.timeouts.request_s
        )
        self.usage = UsageReader(self.cluster)
        self.bucket_settings = BucketSettings(self.buckets, self.records, self.committer, clock, self.own_quorum)
        self.quotas = Quotas(self.cluster, self.records, self.bucket_settings, self.usage, self.buckets)
        publisher = Publisher(self.committer, self.files, self.outcomes, self.quotas, clock)
        self.uploader = Uploader(self.committer, publisher, self.seats, chunker)
        self.versions = VersionLister(self.lister)
        self._compose_access()
        self.assembly = AssemblyServices(
            self.files, self.chunks, self.references, self.committer, publisher, self.outcomes, self.quotas, clock,
            cluster.inline_limit_bytes, self._is_updated, renew_after_s,
        )  # fmt: skip
        self.uploads = UploadSessions(self.cluster, self.assembly, self.uploader, self.lister, self.own_quorum)
        self.open_uploads = OpenUploads(self.lister, self.own_quorum)
        self.bucket_deleter = BucketDeleter(
            self.cluster, self.buckets, self.committer, self.lister, self.public_access, clock, self.own_quorum,
            self.uploads.end_all,
        )  # fmt: skip

    def _compose_access(self) -> None:
        """Create what stores keys, ACLs and policies."""
        cluster, clock, buckets, settings = self.settings.cluster, self.clock, self.buckets, self.bucket_settings
        support = PolicySupport(self.cluster, self.consensus)
        self.access_keys = AccessKeys(
            self.records, self.committer, self.lister, clock, self.own_quorum,
            SecretSealer(cluster.secret, [cluster.secret_previous] if cluster.secret_previous else []), support,
        )  # fmt: skip
        self.public_access = PublicAccess(self.access_keys, buckets, clock, settings)
        self.bucket_access = BucketAccess(self.access_keys, buckets, clock)
        self.bucket_acls = BucketAcls(settings, self.public_access, support)
        self.bucket_policies = BucketPolicies(self.cluster, support, buckets, settings, self.public_access, clock)

    def _make_committer(self) -> Committer:
        settings, cluster, store, decider = self.settings, self.cluster, self._store, self._decider
        blind = BlindWriter(cluster, store, self.stamps, decider, may_skip_read=settings.node.one_round_writes)
        clocks = self._owner_clocks = OwnerClocks(cluster, self.clock, settings.cluster.max_clock_skew_ms)
        clocks.register(self.dispatcher)
        rows = Rows(self.records, decider, self.lister.next_row)
        history = HistoryWriter(self.records, store, decider, HeadServices(rows, clocks, cluster.timeout_s))
        return Committer(cluster, self.records, store, self.stamps, self.clock, self.throttle, decider, blind, history)

    def _compose_switch(self) -> None:
        """Create what changes how buckets keep history."""
        cluster, buckets, settings = self.cluster, self.buckets, self.bucket_settings
        modes = CommitModes(cluster, buckets, settings, self.committer.gate, self.stamps, self.register, self.disk)
        modes.register(self.dispatcher)
        self.versioning = VersioningSwitch(
            cluster, self.consensus, buckets, settings, modes, self.clock, self.settings.cluster.max_clock_skew_ms
        )

    def _compose_gateway(self) -> None:
        """Create the file service that all APIs call."""
        planner = Planner(self.bucket_writes, self.records, self.clock, self._ground.chunk_size_bytes)
        own_writes = OwnWriteReader(self.cluster, self.records)
        self.gateway = FileGateway(self.buckets, planner, self.uploader, self.assembly, own_writes, self.lister)
        self.deletion = DeletionGateway(self.buckets, self.gateway, self.committer.batch_deleter)
        past = PastReader(self.lister, self.versions)
        self.history = HistoryGateway(
            self.buckets, self.bucket_settings, self.versions, past, self.gateway, self.clock, self._owner_clocks
        )
        self.multipart = MultipartGateway(planner, self.uploads, self.open_uploads, self.clock)
        self.authorizer = Authorizer(self.bucket_access, self.bucket_policies, self.gateway, self.clock)
        self.authorize = self.authorizer.authorize
        catalog = Catalog(
            self.cluster, self.clock, self.gateway, self.buckets, self.bucket_settings, self.quotas, self.public_access,
            self.bucket_deleter, self.access_keys, self.versioning, self.bucket_policies,
        )  # fmt: skip
        self.provisioner = Provisioner(catalog, self.authorize)

    def _compose_replica(self) -> None:
        """Create what answers peers."""
        store, clock, healing, fence = self._store, self.clock, self.settings.healing, self.fence
        self.record_service = RecordService(
            store, self.stamps, fence, self._hints, self._promises, self.references.on_replaced,
            self._promised.free_later, healing.tombstone_grace_s,
        )  # fmt: skip
        self._rows = RowService(store, fence, self.settings.limits.listing_rows_max)
        self._manifests = ManifestService(store, fence, self._hints)
        self._reference_service = ReferenceService(
            store, clock, fence, healing.reference_age_s,
            partial(self.jobs.run_soon, "collection", healing.collection_grace_s / 10),
        )  # fmt: skip
        #: merges a record that other owners already have into the local one
        self._merge = partial(self.record_service.merge_record, is_old=True)
        founding = Founding(self.cluster, self.register, self.settings)
        zombies = ZombieSweep(self.cluster, store, self.disk, clock, healing.tombstone_grace_s)
        merge = partial(self._merge, origin=Origin.REFILL)
        self._transfers = Transfers(self.cluster, store, self.chunks, self.window)
        bulk = self._bulk_refill = BulkRefill(self.cluster, store, self.disk, self._transfers, merge, self.jobs)
        self._trees = TreeService(store, fence, self._promises, bulk.is_fetching)
        trees = TreeReader(None, self.cluster, store, self.window)
        self.refill = Refill(
            self.cluster, trees, self.disk, self.consensus, self.rollbacks.note_loss, zombies, bulk, founding
        )

    def _compose_healing(self) -> None:
        """Create the background repair and cleaning jobs."""
        healing, clock, store, jobs = self.settings.healing, self.clock, self._store, self.jobs
        self.handoff = Handoff(self.cluster, store, self._hints, self.window, clock, jobs, healing)
        self.expiry = LeftoverKeeper(self.cluster, self.lister, self.files, self.committer, jobs, self.own_quorum)
        self.lifecycle = LifecycleKeeper(
            self.cluster, store, self.lister, self.buckets, self.bucket_settings, self.files, self.uploads,
            self.committer, jobs, self.own_quorum, self.versions,
        )  # fmt: skip
        self.reaper = TombstoneReaper(self.cluster, store, self.disk, self._promises, clock, healing.tombstone_grace_s)
        transfers, is_refilling = self._transfers, self._bulk_refill.is_fetching
        self.anti_entropy = AntiEntropy(self.cluster, store, self._merge, transfers, is_refilling, clock, jobs, healing)
        self.histories = HistoryRepair(self.buckets, self.lister, self.records, self.committer, store, jobs)
        self.walker = RecordWalk(
            self.cluster, store, self.handoff, self.reaper, self.files, transfers, clock, jobs, healing.walk_interval_s,
            self.histories,
        )  # fmt: skip
        self.scrubber = Scrubber(store, self.chunks, jobs, healing.scrub_period_s)
        self.collector = GarbageCollector(self.cluster, store, self.chunks, self.handoff, clock, jobs, healing)
        self.compactor = Compactor(store, jobs, healing.compaction_interval_s)

    def _compose_operations(self) -> None:
        """Create what operators use, and what follows ring changes."""
        store, clock, jobs = self._store, self.clock, self.jobs
        self.inspector = CopyInspector(self.cluster)
        self.explainer = Explainer(self.cluster, self.buckets, self.files, self.inspector)
        self.census = Census(self.cluster, self.files, clock, jobs)
        policies = self.policies = PolicySurvey(self.lister, self.buckets)
        puller = PartitionPull(jobs, self.cluster, store, self._merge, self._transfers)
        promises = PromiseSettlement(self.cluster, store, self._promises, self._decider, self.buckets.quorum_of)
        self.rebalancer = Rebalancer(
            self.cluster, self.register, self.consensus, policies, puller, promises, jobs, self._ground.keys,
            self.histories.request,
        )  # fmt: skip
        self.surveyor = StatusSurvey(
            self.cluster, store, clock, self.status, self.disk, self.register, lambda: self.compactor.dead_bytes,
            jobs.transfers,
        )  # fmt: skip
        self.maintenance = Maintenance(
            self.cluster, self.status, self.surveyor, policies, self._hints, self.inspector, jobs
        )
        self.activity = ActivitySurvey(self.cluster, ActivityLog(metrics.http, clock.wall_ms))
        self.audit, self.key_usage = AuditSurvey(self.cluster, RecentEntries()), KeyUsage(self.cluster, clock)
        self.restart_checks = RestartChecks(self.cluster, self.status)
        self.health_metrics = HealthMetrics(self.cluster, self._store, self.disk, jobs, clock)
        self.node_jobs = NodeJobs(self.cluster, jobs)
        keys = self._ground.keys
        self.trust = NodeTrust(
            self.cluster.me, self.consensus, keys, clock, self.cluster.is_up, jobs, self.settings.timeouts
        )
        self.secret_change = SecretChange(
            lambda: [node for node in self.cluster.others if node not in keys.with_secret], self._use_new_secret
        )
        self.newcomers = Newcomers(self.cluster, self._ground.gossip, jobs)
        self.join_tokens = JoinTokens(
            self.settings, self.cluster, store, clock, self.newcomers, self.trust, lambda: self.addresses,
            lambda: self.disk.generation,
        )  # fmt: skip
        self.recovery = RingRecovery(
            self.cluster, self.register, self.consensus, self.disk, self.surveyor, policies, self.newcomers, self.trust,
            self._ground.connect,
        )  # fmt: skip
        self.changes = Changes(
            self.cluster, self.surveyor, self.inspector, self.newcomers, self.census, self.node_jobs, self.activity.log,
            self.usage,
        )  # fmt: skip
        wake = (self.handoff.on_peer_up, self.anti_entropy.on_peer_up, self.rebalancer.on_peer_up)
        self.watch = PeerWatch(self.cluster, wake)

    def start(self) -> None:
        """Start background work; peers can be called now."""
        if self.cluster.view.reading_ring.n > 1:
            self.gate.hold_own_reads()
        self.rollbacks.start()
        self.refill.start()
        self.watch.start()
        self.jobs.start()
        if self.disk.is_complete:
            self.walker.resume(self.settings.healing.anti_entropy_after_return_s)
        if not self.cluster.is_member:
            # What it holds from when it was a member belongs to others, and is in the way of joining again.
            self.walker.job.run_soon()
        if self.settings.cluster.secret_previous:
            self.secret_change.start()

    @property
    def ring(self) -> Ring:
        """The current ring; during a ring change, the one that it leads to."""
        return self.cluster.ring

    @property
    def addresses(self) -> dict[str, str]:
        """{node: HOST:PORT for its peers}, from the settings, else from the ring."""
        node, listed = self.settings.node, {member.node: member.address for member in self.settings.cluster.members}
        return self.cluster.view.addresses | listed | ({node.name: node.advertise} if node.advertise else {})

    def _on_ring_learned(self, before: RingState, state: RingState) -> None:
        self.rebalancer.job.run_soon()
        is_other_ring = before.step is not Step.STABLE or before.ring.epoch != state.ring.epoch
        if state.step is Step.STABLE and is_other_ring:
            # Send data to its new owners.
            for worker in (self.walker, self.collector, self.anti_entropy):
                worker.job.run_soon()

    def has_quorum(self, without: Collection[str] = ()) -> bool:
        """Return whether this node can serve the cluster's default R and W: it may answer reads, has asked its peers
        for the current ring, and enough owners of every partition are up. without: nodes that do not count."""
        if not self.disk.is_serving or not self.rebalancer.has_asked or self.register.refusal is not None:
            return False
        view = self.cluster.view
        up = {node for node in (self.cluster.me, *self.disk.checked_by) if self.cluster.is_up(node)} - set(without)
        return all(len(up & owners) >= self.own_quorum.at(len(owners)).needed for owners in view.owner_sets)

    def readiness(self) -> str:
        """Return "ready" if this node should get requests, else the reason why not."""
        if self.register.refusal is not None:
            return "shut out"
        if self.disk.progress.failure:
            return "no disk"
        if not self.disk.is_complete:
            return "refilling"
        if self.maintenance.is_draining:
            return "draining"
        if not self.has_quorum():
            return "no quorum"
        return "starting" if self.status.is_starting else "ready"

    def has_room(self) -> bool:
        """Whether this node's disk takes new contents."""
        try:
            self._store.check_room()
        except StoreFull:
            return False
        return True

    def plain_bytes(self) -> int:
        """Return what this node's segments and index would take without compression."""
        return self.surveyor.plain_bytes()

    @property
    def repair_count(self) -> int:
        """Number of running repairs of records and chunks."""
        return self.records.repairs.count + self.chunks.repairs.count

    def _is_updated(self) -> bool:
        """Return whether no member of the ring announces a wire version from before manifests had runs."""
        members, nodes = self._ground.gossip.members if self._ground.gossip is not None else {}, self.cluster.view.nodes
        return not any(0 < one.wire_version < RUNS_SINCE for node, one in members.items() if node in nodes)

    async def _use_new_secret(self) -> None:
        if self._ground.gossip is not None:
            await self._ground.gossip.use_new_secret()
        await self.access_keys.seal_again()

    async def close(self) -> None:
        """Stop background work and wait for running repairs."""
        await self.secret_change.close()
        await self.watch.close()
        await self.jobs.close()
        await self.refill.close()
        await self._promised.tasks.cancel()
        await self.records.repairs.close()
        await self.chunks.repairs.close()
        await self.references.work.close()
        await self.uploads.cleanups.close()
        await self.rollbacks.close()
