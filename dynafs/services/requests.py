"""The services that carry out clients' requests at a quorum."""

import math

from dynafs.cluster.admission.budget import ByteBudget
from dynafs.cluster.coordinator.backdated_delete import BackdatedDeleter
from dynafs.cluster.coordinator.blind_write import BlindWriter
from dynafs.cluster.coordinator.chunks import ReplicatedChunks
from dynafs.cluster.coordinator.commit import Committer
from dynafs.cluster.coordinator.commit_service import CommitService
from dynafs.cluster.coordinator.decision import Decider
from dynafs.cluster.coordinator.history.clocks import OwnerClocks
from dynafs.cluster.coordinator.history.head_goal import HeadServices
from dynafs.cluster.coordinator.history.noncurrent import NoncurrentRecords
from dynafs.cluster.coordinator.history.writer import HistoryWriter
from dynafs.cluster.coordinator.late_writes import LateWrites
from dynafs.cluster.coordinator.promised_records import PromisedRecords
from dynafs.cluster.coordinator.records import ReplicatedRecords
from dynafs.cluster.coordinator.shared_ceilings import SharedCeilings
from dynafs.cluster.coordinator.stragglers import Stragglers
from dynafs.cluster.replica.promises import PromiseBook
from dynafs.cluster.replica.shared_ceiling import SharedCeiling
from dynafs.cluster.replica.trash import TrashRules
from dynafs.cluster.timing.latency import HedgeDelay
from dynafs.config import Settings
from dynafs.core.access.sealed_secret import SecretSealer
from dynafs.core.wire.context_token import ContextTokens, token_key
from dynafs.migrations.node.undated_rules import undated_until_ms
from dynafs.migrations.node.unlisted_uploads import UnlistedUploads
from dynafs.objects.catalog.access_keys import AccessKeys
from dynafs.objects.catalog.acls import BucketAcls
from dynafs.objects.catalog.blocked_encryption import BlockedEncryption
from dynafs.objects.catalog.bucket_access import BucketAccess
from dynafs.objects.catalog.bucket_deletion import BucketDeleter
from dynafs.objects.catalog.bucket_quorums import BucketQuorums
from dynafs.objects.catalog.bucket_settings import BucketSettings
from dynafs.objects.catalog.bucket_writes import BucketWrites
from dynafs.objects.catalog.buckets import Buckets
from dynafs.objects.catalog.cache_drops import CacheDrops
from dynafs.objects.catalog.commit_modes import CommitModes
from dynafs.objects.catalog.effective_keys import EffectiveKeys
from dynafs.objects.catalog.file_acls import FileAclSwitch
from dynafs.objects.catalog.key_changes import KeyChanges
from dynafs.objects.catalog.key_records import KeyRecords
from dynafs.objects.catalog.keyring import Keyring
from dynafs.objects.catalog.links import Links
from dynafs.objects.catalog.listing import ListingReader
from dynafs.objects.catalog.listing_slots import ListingSlots
from dynafs.objects.catalog.logouts import Logouts
from dynafs.objects.catalog.notifications import BucketNotifications
from dynafs.objects.catalog.policies import BucketPolicies
from dynafs.objects.catalog.policy_support import PolicySupport
from dynafs.objects.catalog.public_access import PublicAccess
from dynafs.objects.catalog.quotas import Quotas
from dynafs.objects.catalog.roles import Roles
from dynafs.objects.catalog.rule_dates import RuleDates
from dynafs.objects.catalog.sessions import Sessions
from dynafs.objects.catalog.targets import Targets
from dynafs.objects.catalog.upgrade_gate import UpgradeGate
from dynafs.objects.catalog.upload_usage import UploadUsage
from dynafs.objects.catalog.usage import UsageReader
from dynafs.objects.catalog.versioning import VersioningSwitch
from dynafs.objects.catalog.versions import VersionLister
from dynafs.objects.contents.assembly import AssemblyServices
from dynafs.objects.contents.claims import Claims
from dynafs.objects.contents.file_keys import FileKeys
from dynafs.objects.contents.files import ReplicatedFiles
from dynafs.objects.contents.hold import UploadHold
from dynafs.objects.contents.lease import LeaseTerms
from dynafs.objects.contents.outcomes import Outcomes
from dynafs.objects.contents.publish import Publisher
from dynafs.objects.contents.references import ReferenceNotifier
from dynafs.objects.contents.upload import Uploader
from dynafs.objects.contents.upload_chunks import ChunkerServices
from dynafs.objects.events.announcer import Announcer
from dynafs.objects.events.courier import Courier
from dynafs.objects.events.feed import EventFeed
from dynafs.objects.events.intents import IntentJudge
from dynafs.objects.events.pages import Pages
from dynafs.objects.events.queues import Queues
from dynafs.objects.multipart.arbiter import Arbiter
from dynafs.objects.multipart.incomplete_uploads import IncompleteUploads
from dynafs.objects.multipart.open_uploads import OpenUploads
from dynafs.objects.multipart.upload_records import UploadRecords
from dynafs.objects.multipart.upload_sessions import UploadSessions
from dynafs.objects.past.deleted_buckets import DeletedBuckets
from dynafs.objects.past.ledgers import Ledgers
from dynafs.objects.past.sizes import TrashSizes
from dynafs.objects.teams.accounts import Accounts
from dynafs.objects.teams.teams import Teams
from dynafs.objects.teams.users import Users
from dynafs.services.dependencies import BasicServices, Dependencies


class RequestServices(BasicServices):
    """Records, chunks, buckets, keys and uploads."""

    def __init__(self, settings: Settings, dependencies: Dependencies) -> None:
        super().__init__(settings, dependencies)
        #: to pass before a feature's first use
        self.upgrade = UpgradeGate(self.cluster, self.consensus)
        self._compose_records()
        self._compose_contents()
        self._compose_uploads()
        self._compose_switch()
        self._serve(self.commit_service, self.bucket_writes, self.late_writes.missed_deletes)
        self.register.observe(self.bucket_writes.on_ring_learned)

    def _compose_records(self) -> None:
        """Create what reads and writes records, chunks and buckets at a quorum."""
        settings = self.settings
        cluster = self.settings.cluster
        limits = self.settings.limits
        store = self._store
        clock = self.clock
        hedge_min_s = settings.timeouts.hedge_min_ms / 1000
        self._promises = PromiseBook(store, self.disk)
        self.late_writes = LateWrites(self.cluster, clock, self.waking)
        own_ceiling = SharedCeiling(self.cluster, clock, store, self.stamps, cluster.max_clock_skew_ms)
        self._serve(own_ceiling)
        self.ceilings = SharedCeilings(self.cluster, clock, self.stamps, own_ceiling)
        decider = Decider(self.cluster, self.stamps, clock, self._promises, self.late_writes, self.ceilings)
        self._decider = decider
        self.records = ReplicatedRecords(self.cluster, HedgeDelay(hedge_min_s), self.throttle, decider)
        stragglers = Stragglers(self.cluster, limits.upload_send_bytes)
        self.chunks = ReplicatedChunks(self.cluster, store, stragglers, HedgeDelay(hedge_min_s))
        self.listing_slots = ListingSlots(self.settings.http.connections_max)
        self.lister = ListingReader(self.cluster, self.records, limits.listing_rows_max)
        self.committer = self._make_committer()
        self.commit_service = CommitService(self.cluster, self.committer, self.stamps, self.late_writes)
        self._sealer = SecretSealer(cluster.secret, [cluster.secret_previous] if cluster.secret_previous else [])
        self.context_tokens = ContextTokens(token_key(cluster.secret, cluster.id))
        self.disk.note_start(clock.wall_ms())
        self.buckets = Buckets(
            self.cluster, self.records, self.committer, cluster.n, settings.bucket_policy, clock, self.disk
        )
        self.trash_rules = TrashRules(store, settings.healing.trash_keep_s, is_held=self.status.is_unused)
        self.ledgers = Ledgers(
            self.cluster, self.buckets, self.records, self.committer, self.lister, self.trash_rules, clock
        )
        self.bucket_writes = BucketWrites(self.cluster, self.buckets, self.committer.gate)
        self.bucket_quorums = BucketQuorums(self.cluster, self.consensus, self.buckets, self.committer, clock)
        self._promised = PromisedRecords(self.cluster, decider, self.buckets.quorum_of, settings.timeouts.request_s)

    def _compose_contents(self) -> None:
        """Create what turns the bodies of requests into files, and back."""
        cluster = self.settings.cluster
        limits = self.settings.limits
        store = self._store
        clock = self.clock
        wait_s = limits.admission_timeout_s
        self.upload_buffers = ByteBudget("upload seat", limits.upload_seat_bytes, wait_s)
        self.sending = ByteBudget("upload send", limits.upload_send_bytes, math.inf)  # only peers hold it
        self.downloads = ByteBudget("download", limits.download_bytes, wait_s)
        self.files = ReplicatedFiles(
            self.records, self.committer, self.chunks, self.downloads, limits.download_chunks_ahead
        )
        self.references = ReferenceNotifier(self.cluster, self.files)
        lease_terms = LeaseTerms.of(self.cluster.limits)
        claims = self._claims = Claims(self.cluster, self.references, self.chunks, self.sending, lease_terms)
        self._upload_hold = UploadHold(store)
        chunker = ChunkerServices(
            self.chunks,
            self.references,
            clock,
            self.sending,
            cluster.inline_limit_bytes,
            limits.upload_chunks_in_flight,
            lease_terms,
            self.upload_buffers,
            store.spool,
            claims,
            self.files.pins,
            self._upload_hold,
        )
        self._compose_bucket_settings()
        self.versions = VersionLister(self.lister)
        self._compose_notifications()
        self._compose_events()
        self.outcomes = Outcomes(
            self.records,
            self.committer,
            self.buckets.quorum_of,
            clock,
            self.own_quorum,
            self.cluster.limits,
            self.announcer,
        )
        publisher = Publisher(self.committer, self.files, self.outcomes, self.quotas, clock, self.announcer)
        self.uploader = Uploader(self.committer, publisher, chunker, self.cluster.limits.inline_commit_s)
        self._compose_access()
        self.assembly = AssemblyServices(
            self.files,
            self.chunks,
            self.references,
            self.committer,
            BackdatedDeleter(self.cluster, clock, self.committer.gate),
            publisher,
            self.outcomes,
            self.quotas,
            clock,
            cluster.inline_limit_bytes,
            lease_terms,
            claims,
        )

    def _compose_bucket_settings(self) -> None:
        """Create what keeps the settings of buckets, and holds them to their quotas."""
        clock = self.clock
        #: quorum of the cluster's own records
        self.own_quorum = self.buckets.own_quorum
        self.usage = UsageReader(self.cluster)
        self.trash_sizes = TrashSizes(self.usage)
        self.upload_usage = UploadUsage(self.usage, self.records, self.own_quorum)
        dates = RuleDates(
            clock, self.clocks, undated_until_ms(self.jobs.logbook, clock), self.settings.healing.lifecycle_wait_s
        )
        self._cache_drops = CacheDrops(self.cluster)
        self._serve(self._cache_drops)
        self.bucket_settings = BucketSettings(
            self.buckets, self.records, self.committer, clock, self.own_quorum, dates, self._cache_drops
        )
        self.quotas = Quotas(
            self.cluster, self.records, self.bucket_settings, self.usage, self.buckets, self.upload_usage
        )
        self.committer.gate.has_quota = self.quotas.is_limited

    def _compose_uploads(self) -> None:
        """Create what encrypts files and takes them in parts, and what deletes buckets with their uploads."""
        clock = self.clock
        self.keyring = Keyring(self.cluster, self.register, self.bucket_settings, self.settings)
        self.blocked_encryption = BlockedEncryption(self.bucket_settings, self.upgrade)
        self.file_keys = FileKeys(self.keyring, self.blocked_encryption, self.upgrade, clock)
        records = UploadRecords(self.assembly, self.own_quorum, self.last_run)
        arbiter = Arbiter(self.cluster, records, self.records, self.buckets.quorum_of, self.clock)
        self.uploads = UploadSessions(
            self.cluster, self.assembly, self.uploader, self.lister, self.own_quorum, self.file_keys, records, arbiter
        )
        self.open_uploads = OpenUploads(self.lister, self.own_quorum)
        unlisted = UnlistedUploads(self.lister, self.uploads, self.own_quorum)
        self.incomplete_uploads = IncompleteUploads(self.uploads, self.open_uploads, unlisted.of, clock)
        self.deleted_buckets = DeletedBuckets(
            self.buckets,
            self.ledgers,
            self.records,
            self.committer,
            self.lister,
            self.usage,
            clock,
            self.clocks,
            self.settings.healing.tombstone_grace_s,
        )
        self.bucket_deleter = BucketDeleter(
            self.cluster,
            self.buckets,
            self.committer,
            self.lister,
            self.public_access,
            clock,
            self.own_quorum,
            self.uploads.end_all,
            self.deleted_buckets.keep,
        )

    def _compose_notifications(self) -> None:
        """Create what stores targets of events and notification rules."""
        self.targets = Targets(self.records, self.committer, self.clock, self.own_quorum, self._sealer, self.upgrade)
        self.notifications = BucketNotifications(
            self.cluster, self.buckets, self.bucket_settings, self.targets, self.lister, self.clock, self.upgrade
        )

    def _compose_events(self) -> None:
        """Create what produces, stores and delivers events."""
        clock = self.clock
        quorum = self.own_quorum
        self.event_feed = EventFeed()
        self.courier = Courier(self.targets, self._dependencies.webhooks, clock)
        self.event_queues = Queues(
            self._store,
            Pages(self.cluster, self.records, clock, quorum),
            lambda queue, entry: self.announcer.deliver(queue, entry),  # noqa: PLW0108  created below
            clock,
            self.lister,
            quorum,
        )
        judge = IntentJudge(self.buckets, self.records, self.versions)
        self.announcer: Announcer = Announcer(
            self.notifications,
            self.event_feed,
            self.event_queues,
            judge,
            self.courier,
            clock,
            self.cluster.limits,
            self.upgrade,
        )

    def _compose_access(self) -> None:
        """Create what stores keys, ACLs and policies."""
        clock = self.clock
        buckets = self.buckets
        settings = self.bucket_settings
        support = PolicySupport(self.cluster, self.consensus)
        records = self.key_records = KeyRecords(
            self.cluster,
            self.records,
            self.committer,
            self.lister,
            clock,
            self.own_quorum,
            self.waking,
            self._founder_since_ms,
            self._sealer,
            self._cache_drops,
        )
        changes = KeyChanges(records, support)
        self.access_keys = AccessKeys(records, changes, clock, self._sealer)
        has_minio_root = self.settings.s3.root_policy_rules == "minio"
        self.effective_keys = EffectiveKeys(self.access_keys, records, clock, has_minio_root=has_minio_root)
        self.teams = Teams(records, changes, clock)
        self.accounts = Accounts(self.access_keys, self.effective_keys, records, clock)
        self.users = Users(self.access_keys, self.effective_keys, self.accounts, records, clock)
        # Nodes that took themselves for a new cluster may have created a key that the real one has revoked.
        self.disk.observe(self.access_keys.drop_all)
        self.disk.observe(self.effective_keys.drop_all)
        self.roles = Roles(self.access_keys, records, self.upgrade)
        self.sessions = Sessions(self.effective_keys, self.upgrade, clock, self.settings.cluster.secret)
        self.links = Links(
            records,
            changes,
            self.effective_keys,
            self.sessions,
            settings,
            self.upgrade,
            clock,
            self.clocks,
            self.settings,
        )
        self.logouts = Logouts(records, support, clock)
        self.public_access = PublicAccess(self.access_keys, buckets, clock, settings)
        self.bucket_access = BucketAccess(self.access_keys, buckets, clock)
        self.bucket_acls = BucketAcls(settings, self.public_access)
        self.file_acls = FileAclSwitch(self.cluster, settings, self.upgrade)
        self.bucket_policies = BucketPolicies(self.cluster, support, buckets, settings, self.public_access, clock)

    def _founder_since_ms(self) -> int:
        """Return when this node first started, 0 if it has joined: only founders form a new cluster on empty disks."""
        is_founder = any(member.node == self.cluster.me for member in self.settings.cluster.members)
        return self.disk.first_start_ms if is_founder else 0

    def _make_committer(self) -> Committer:
        settings = self.settings
        cluster = self.cluster
        store = self._store
        decider = self._decider
        blind = BlindWriter(cluster, store, self.stamps, decider, may_skip_read=settings.node.one_round_writes)
        clocks = OwnerClocks(cluster, self.clocks, settings.cluster.max_clock_skew_ms)
        noncurrent = NoncurrentRecords(self.records, decider, self.lister.next_older)
        history = HistoryWriter(self.records, store, decider, HeadServices(noncurrent, clocks, cluster.timeout_s))
        return Committer(cluster, self.records, store, self.stamps, self.clock, self.throttle, decider, blind, history)

    def _compose_switch(self) -> None:
        """Create what changes how buckets keep history."""
        cluster = self.cluster
        buckets = self.buckets
        settings = self.bucket_settings
        modes = CommitModes(cluster, buckets, settings, self.committer.gate, self.stamps, self.register, self.disk)
        modes.register(self.dispatcher)
        self._modes = modes
        self.versioning = VersioningSwitch(
            cluster, self.consensus, buckets, settings, modes, self.clock, self.settings.cluster.max_clock_skew_ms
        )
