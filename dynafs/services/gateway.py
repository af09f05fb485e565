"""The services that all APIs call."""

from dynafs.admin.provisioning.catalog import Catalog
from dynafs.background.trash.lived_time import LivedTime
from dynafs.config import Settings
from dynafs.objects.catalog.aliases import Aliases
from dynafs.objects.catalog.nominations import Nominations
from dynafs.objects.contents.own_writes import OwnWriteReader
from dynafs.objects.gateway import Authorizer, FileGateway, MultipartGateway
from dynafs.objects.gateway.deletion import DeletionGateway
from dynafs.objects.gateway.history import HistoryGateway
from dynafs.objects.gateway.import_check import ImportCheck
from dynafs.objects.gateway.imports import ImportGateway
from dynafs.objects.gateway.planner import Planner
from dynafs.objects.gateway.search import SearchGateway
from dynafs.objects.past.control import TrashControl
from dynafs.objects.past.point_in_time import PastReader
from dynafs.objects.past.present import PresentReader
from dynafs.objects.past.revival import Revival
from dynafs.objects.past.trails import TrailReader
from dynafs.services.dependencies import Dependencies
from dynafs.services.requests import RequestServices


class GatewayServices(RequestServices):
    """Files, their history, multipart uploads, and authorization."""

    def __init__(self, settings: Settings, dependencies: Dependencies) -> None:
        super().__init__(settings, dependencies)
        planner = Planner(
            self.bucket_writes, self.records, self.clock, self._dependencies.chunk_size_bytes, self.file_keys
        )
        own_writes = OwnWriteReader(self.cluster, self.records)
        self.gateway = FileGateway(self.buckets, planner, self.uploader, self.assembly, own_writes, self.lister)
        self.deletion = DeletionGateway(self.buckets, self.gateway, self.committer.bulk, self.announcer)
        past = PastReader(self.lister, self.versions, TrailReader(self.cluster, self.records))
        self.history = HistoryGateway(
            self.buckets,
            self.bucket_settings,
            self.versions,
            past,
            self.ledgers,
            self.gateway,
            self.committer.bulk,
            self.clock,
            self.clocks,
            settings.healing.tombstone_grace_s,
        )
        self.search = SearchGateway(self.buckets, self.lister, Nominations(self.cluster), self.history, past)
        present = self.present = PresentReader(self.cluster, self.stamps, settings.cluster.max_clock_skew_ms)
        self._serve(present)
        self._lived = LivedTime(self.clock, self._store, 0 if self.status.is_unused else self._last_run_ms)
        self.trash_control = TrashControl(self.ledgers, self.trash_rules, present, self.upgrade, self._lived.ago_ms)
        self.revival = Revival(
            self.buckets, self.ledgers, self.public_access, self.access_keys, self.effective_keys, self.links
        )
        self.multipart = MultipartGateway(planner, self.uploads, self.open_uploads, self.clock)
        self.aliases = Aliases(self.records, self.committer, self.upgrade, self.buckets.own_quorum)
        self.imports = ImportGateway(
            self.buckets, planner, self.uploader, self.committer, self.aliases, self.upgrade, self.gateway, self.records
        )
        self.import_check = ImportCheck(self.buckets, self.records, self.aliases, self.gateway)
        self.authorizer = Authorizer(self.bucket_access, self.bucket_policies, self.gateway, self.clock)
        self.authorize = self.authorizer.authorize
        self._catalog = Catalog(
            self.cluster,
            self.clock,
            self.gateway,
            self.buckets,
            self.bucket_settings,
            self.file_acls,
            self.quotas,
            self.public_access,
            self.bucket_deleter,
            self.access_keys,
            self.effective_keys,
            self.versioning,
            self.bucket_policies,
            self.upgrade,
            self.notifications,
            self.keyring,
            self.blocked_encryption,
            self.bucket_quorums,
            self.teams,
            self.accounts,
            self.ledgers,
            self.trash_control,
        )
