"""The services that keep a node's own copies."""

from functools import partial

from dynafs.background.anti_entropy.job import AntiEntropy
from dynafs.background.anti_entropy.tree_comparison import TreeReader
from dynafs.background.anti_entropy.tree_rebuild import TreeRebuild
from dynafs.background.compaction.job import Compactor
from dynafs.background.conversion.job import Conversion
from dynafs.background.conversion.orphans import OrphanedPieces
from dynafs.background.conversion.piece import PieceConverter
from dynafs.background.expiry.bucket_pass import PassServices
from dynafs.background.expiry.leftovers import LeftoverKeeper
from dynafs.background.expiry.lifecycle import LifecycleKeeper
from dynafs.background.expiry.pauses import Pauses
from dynafs.background.garbage_collection.hidden_versions import HiddenVersions
from dynafs.background.garbage_collection.job import GarbageCollector
from dynafs.background.garbage_collection.scan_schedule import ScanSchedule
from dynafs.background.garbage_collection.shared_pass import SharedPass
from dynafs.background.garbage_collection.tombstones import TombstoneReaper
from dynafs.background.garbage_collection.use_reader import UseReader
from dynafs.background.hinted_handoff.job import Handoff
from dynafs.background.rejoin.former_records import FormerRecords
from dynafs.background.rejoin.return_review import ReturnReview, ReviewServices
from dynafs.background.rejoin.unconfirmed_records import UnconfirmedRecords
from dynafs.background.rejoin.zombies import ZombieSweep
from dynafs.background.repair.strays import StraySpace
from dynafs.background.repair.transfer import Transfers
from dynafs.background.resync.bulk_refill import BulkRefill
from dynafs.background.resync.fragment_refill import FragmentRefill
from dynafs.background.resync.record_stream import RecordStream
from dynafs.background.resync.refill import Refill
from dynafs.background.scrub.future_files import FutureFiles
from dynafs.background.scrub.histories import HistoryRepair
from dynafs.background.scrub.job import Scrubber
from dynafs.background.scrub.record_walk import RecordWalk
from dynafs.background.scrub.shortlist import Shortlist
from dynafs.background.trash.disk import DiskYield
from dynafs.background.trash.job import TrashKeeper
from dynafs.background.trash.limit import TrashLimiter
from dynafs.background.trash.survey import TrashSurvey
from dynafs.background.trash.sweep import TrashSweep
from dynafs.background.trash.upkeep import LedgerUpkeep
from dynafs.cluster.membership.founding import Founding
from dynafs.cluster.replica.batches import BatchService
from dynafs.cluster.replica.forked_heads import ForkedHeads
from dynafs.cluster.replica.fragments import FragmentService
from dynafs.cluster.replica.manifests import ManifestService
from dynafs.cluster.replica.nominations import NominationService
from dynafs.cluster.replica.record_merge import Origin
from dynafs.cluster.replica.records import RecordService
from dynafs.cluster.replica.references import ReferenceService
from dynafs.cluster.replica.rows import RowService
from dynafs.cluster.replica.trees import TreeService
from dynafs.config import Settings
from dynafs.objects.auditing.own_deletes import EXPIRY_KEY, LIFECYCLE_KEY, OwnDeletes
from dynafs.services.dependencies import Dependencies
from dynafs.services.gateway import GatewayServices


class HealingServices(GatewayServices):
    """What answers peers, and the jobs that repair and clean."""

    def __init__(self, settings: Settings, dependencies: Dependencies) -> None:
        super().__init__(settings, dependencies)
        self._compose_replica()
        self._compose_refill()
        self._compose_healing()
        self._compose_cleaning()
        self._compose_trash()
        self._compose_fragments()
        self._serve(
            self.record_service,
            BatchService(self.record_service),
            self._rows,
            NominationService(self._store, self.fence, self.clock, self.dispatcher),
            self._manifests,
            self._reference_service,
            self._trees,
            self.refill,
            self.reaper,
            self._scan_schedule,
            self.shared_pass,
            self._fragments,
            self.trash,
        )

    def _compose_replica(self) -> None:
        """Create what answers peers."""
        store = self._store
        clock = self.clock
        healing = self.settings.healing
        fence = self.fence
        former = FormerRecords(store, self.disk, fence, self.records, self.own_quorum, clock, self.settings)
        self.forked_heads = ForkedHeads(store, self.disk, clock.wall_ms, healing.tombstone_grace_s)
        self.record_service = RecordService(
            store,
            self.stamps,
            fence,
            self._hints,
            self._promises,
            self.references.on_replaced,
            self._promised.free_later,
            former.check,
            self.forked_heads,
            self.clocks,
            self.trash_rules,
        )
        self._rows = RowService(store, fence, self.settings.limits.listing_rows_max, self.committer.notes_of)
        self._manifests = ManifestService(store, fence, self._hints, self.lost_writes)
        self._reference_service = ReferenceService(
            store,
            clock,
            fence,
            healing.reference_age_s,
            lambda: self.collector.on_released(),  # noqa: PLW0108  created later
        )
        #: merges a record that other owners already have into the local one
        self._merge = partial(self.record_service.merge_record, skips_clock_check=True)

    def _compose_refill(self) -> None:
        """Create what brings a lost or outdated disk up to date."""
        store = self._store
        clock = self.clock
        healing = self.settings.healing
        fence = self.fence
        founding = Founding(self.cluster, self.register, self.settings)
        merge = partial(self._merge, origin=Origin.REFILL)
        review = self._review_services = ReviewServices(
            self.cluster,
            self.consensus,
            store,
            merge,
            self.records,
            self.buckets,
            self._modes,
            self.files,
            self._claims,
            self.settings.cluster.max_clock_skew_ms,
            clock,
            self.disk,
            self._rescue.keep_old_disk,
            self._expect_forks,
            self.window,
        )
        # The sweep is no job, because nobody may pause it, but shows its progress like one.
        progress = self.jobs.add_progress("sweep")
        zombies = ZombieSweep(
            self.cluster,
            store,
            self.disk,
            self._rescue,
            clock,
            healing.tombstone_grace_s,
            lambda: ReturnReview(review, progress).run(),
            self.forked_heads.rule_out,
            partial(UnconfirmedRecords, self.cluster, store, self.window, progress),
        )
        self._transfers = Transfers(self.cluster, store, self.chunks, self.window, self._dependencies.run_apart)
        self._stream = partial(RecordStream, self.cluster, store, self.disk, self.window, self.record_service.adopt)
        bulk = BulkRefill(self.cluster, store, self.disk, self._transfers, merge, self._stream(merge), self.jobs)
        self._bulk_refill = bulk
        self._trees = TreeService(store, fence, self._promises, bulk.is_fetching)
        trees = TreeReader(None, self.cluster, store, self.window)
        self.refill = Refill(
            self.cluster,
            trees,
            self.disk,
            self.consensus,
            self.rollbacks.note_loss,
            zombies,
            bulk,
            founding,
            self.lost_writes,
        )

    async def _expect_forks(self) -> None:
        """Keep the versions of forked heads from now on, and recount when this node has them all."""
        if self.forked_heads.is_disk_old:
            await self._rescue.keep_old_disk()
        await self.forked_heads.expect(is_on=True)
        await self.histories.request()

    def _compose_expiry(self) -> None:
        cluster = self.cluster
        store = self._store
        jobs = self.jobs
        policy = self.own_quorum
        audit = OwnDeletes(self.audit_logs.expiry, self.clock, EXPIRY_KEY)
        pauses = self.pauses = Pauses(cluster, store, jobs, self.clock)
        self.expiry = LeftoverKeeper(
            cluster,
            store,
            self.files,
            self.committer,
            jobs,
            self._cluster_throttle,
            policy,
            self.clocks,
            audit,
            pauses,
            self.deleted_buckets,
            self.links,
        )
        passes = PassServices(
            self.buckets,
            self.bucket_settings,
            self.files,
            self.uploads,
            self.versions,
            self.committer,
            self.announcer,
            policy,
            self.last_run.counted_ms,
            OwnDeletes(self.audit_logs.expiry, self.clock, LIFECYCLE_KEY),
        )
        self.lifecycle = LifecycleKeeper(
            cluster,
            store,
            self.lister,
            passes,
            jobs,
            self._cluster_throttle,
            self.clocks,
            pauses,
            self.status,
        )
        self._serve(self.lifecycle.changes, pauses)

    def _compose_healing(self) -> None:
        """Create the jobs that repair and expire records."""
        healing = self.settings.healing
        clock = self.clock
        store = self._store
        jobs = self.jobs
        strays = StraySpace(store, clock, jobs.status("handoff"), self._free_soon)
        self.handoff = Handoff(
            self.cluster, store, self._hints, self._rescue, self._transfers, clock, jobs, healing, strays
        )
        self._compose_expiry()
        self.reaper = TombstoneReaper(
            self.cluster, store, self.disk, self._promises, self.jumps, self.last_run, healing.tombstone_grace_s
        )
        transfers = self._transfers
        is_refilling = self._bulk_refill.is_fetching
        self.anti_entropy = AntiEntropy(
            self.cluster, store, self.disk, self._merge, transfers, self._rescue, is_refilling, clock, jobs, healing
        )
        self.tree_rebuild = TreeRebuild(store, jobs, healing.tree_rebuild_interval_s)
        forked = self.forked_heads
        self.histories = HistoryRepair(
            self.cluster, self.disk, forked, self.buckets, self.lister, self.records, self.committer, store, jobs
        )
        self.future_files = FutureFiles(store, clock, self.clocks, self.stamps)
        self.walker = RecordWalk(
            self.cluster,
            store,
            self.handoff,
            self.reaper,
            self.files,
            transfers,
            clock,
            jobs,
            healing.walk_interval_s,
            self.histories,
            self._check_window,
            self.future_files,
            Shortlist(store, clock, healing.tree_rebuild_interval_s),
        )
        self.stamps.on_rewound = self.walker.job.run_soon
        self.walker.align_while_idle(lambda: self.stamps.stored_max)

    def _compose_cleaning(self) -> None:
        """Create the jobs that verify chunks and free their space."""
        healing = self.settings.healing
        clock = self.clock
        store = self._store
        jobs = self.jobs
        self.scrubber = Scrubber(store, self.chunks, jobs, healing.scrub_period_s)
        reader = UseReader(self.cluster, store, self.chunks)
        schedule = self._scan_schedule = ScanSchedule(self.cluster, store, clock, partial(jobs.run_soon, "collection"))
        self.shared_pass = SharedPass(
            self.cluster, reader, self.fence, self._hints, schedule, self.throttle, jobs.budget
        )
        self.collector = GarbageCollector(
            self.cluster,
            store,
            reader,
            schedule,
            self.handoff,
            self._rescue,
            clock,
            jobs,
            healing,
            HiddenVersions(self.cluster, self.buckets, self.records),
            self.disk,
            self.lost_writes,
        )
        self.compactor = Compactor(store, jobs, healing.compaction_interval_s, self.handoff.strays.is_dropping)

    def _compose_trash(self) -> None:
        """Create the jobs that bound the trash."""
        cluster = self.cluster
        store = self._store
        ledgers = self.ledgers
        rules = self.trash_rules
        survey = TrashSurvey(cluster, store, rules)
        limiter = TrashLimiter(cluster, ledgers, rules, self.trash_sizes, survey, self.present, self.jobs)
        freeing = self.collector.backlog, self.compactor, self._upload_hold
        disk = DiskYield(cluster, store, ledgers, rules, self.usage, limiter, *freeing, self.settings.storage.soft_mark)
        self.trash = TrashKeeper(
            cluster,
            store,
            ledgers,
            rules,
            self.present,
            self._lived,
            TrashSweep(store, rules, self.references.on_replaced),
            LedgerUpkeep(cluster, ledgers, rules, self.last_run),
            limiter,
            disk,
            self.jobs,
            self.settings.healing.collection_interval_s,
        )
        self._serve(survey, limiter)

    async def _free_soon(self, size_bytes: int) -> None:
        await self.compactor.free_soon(size_bytes)

    def _compose_fragments(self) -> None:
        """Create what lists, rebuilds and converts the fragments of an erasure code."""
        cluster = self.cluster
        healing = self.settings.healing
        store = self._store
        jobs = self.jobs
        self.fragment_refill = FragmentRefill(cluster, store, self.disk, self._transfers, self.scrubber, jobs, healing)
        self.lost_writes.lacks_chunks = lambda: self._bulk_refill.is_unfinished or self.fragment_refill.is_refilling
        orphans = OrphanedPieces(cluster, store, self.collector)
        self._fragments = FragmentService(
            store, self.fence, self.disk, self.fragment_refill.is_refilling_between, orphans.is_remnant
        )
        pieces = PieceConverter(cluster, store, self._transfers, self._rescue, orphans)
        # It restores no redundancy, so it gives way to clients like a check, and never holds up a repair.
        self.conversion = Conversion(
            cluster, self.consensus, store, pieces, self._check_window, self.compactor, jobs, healing
        )
