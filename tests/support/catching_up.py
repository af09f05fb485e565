"""Passes over a volume, without the job around them, and all that a store then shows."""

import asyncio
import socket
from contextlib import closing, suppress

import pytest

from dynafs.config.endpoint import MANAGED_FOLDER
from dynafs.core.files import FileName
from dynafs.core.files.version import MODIFIED_FIELD, ORIGIN_FIELD
from dynafs.errors import NotFound, VersionIsMarker
from dynafs.from_minio.importing.client_changes import has_client_changed
from dynafs.from_minio.importing.copying import ObjectCopier
from dynafs.from_minio.importing.inventory import Inventory
from dynafs.from_minio.importing.progress import Progress
from dynafs.from_minio.importing.report import Report
from dynafs.from_minio.importing.server_plan import Root
from dynafs.from_minio.importing.store_settings import StoreSettings
from dynafs.from_minio.importing.survey import Survey, open_volume
from dynafs.objects.gateway.history import START


class Follower:
    """A node that follows a volume.

    lines: the report of the last pass.
    """

    def __init__(self, cluster, folder):
        self.cluster = cluster
        self.services = cluster.nodes["n1"].services
        self.folder = folder
        (folder / MANAGED_FOLDER).mkdir(parents=True)

    async def catch_up(self, volume, *, new_buckets=None, before_copy=lambda: None):
        """Make a pass. With `new_buckets`, it is that of a store that has served."""
        self.lines = []
        report = Report(self.lines.append)
        survey = Survey(open_volume(volume.drives), Root(), report)
        report.check("")
        modes = {"is_skipping": report.is_skipping, "only_uploads": new_buckets is not None}
        copier = ObjectCopier(self.services, survey.volume, Progress(), **modes)
        with Inventory(self.folder) as inventory:
            settings = StoreSettings(self.services, inventory, new_buckets)
            await settings.prepare(survey)
            for changes in inventory.changes(survey):
                for change in changes:
                    before_copy()
                    inventory.settle(change, await copier.copy(change))
            self.ledger = inventory.totals(report)
            self.pending_count = inventory.pending_count
            self.accounts = list(survey.accounts.lines())
            report.check("")
            self.digest = await settings.finish(survey)

    async def has_client_changed(self, node_count=None):
        with Inventory(self.folder) as inventory:
            return await has_client_changed(
                self.services, inventory, self.digest, node_count or len(self.cluster.nodes)
            )

    async def read(self, path, version_id=None):
        """Return the contents by S3's id, "marker", or None."""
        name = FileName(*path.split("/", 1))
        gateway = self.services.gateway
        with suppress(NotFound):
            try:
                version = await gateway.newest(
                    name, version_id and await self.services.aliases.resolve(name, version_id)
                )
            except VersionIsMarker:
                return "marker"
            with closing(await gateway.open(name, version, [(0, version.size_bytes)])) as download:
                return b"".join([bytes(piece.data) async for piece in download.pieces()])
        return None

    async def versions(self, bucket):
        return (await self.services.history.list_versions(bucket, "", "", START, 1000)).versions

    async def shown(self, names=(), times_s=()):
        """Return what clients and the removal see. names: (path, version id) to read. times_s: for `--at`."""
        services = self.services
        spec = await services.provisioner.export(with_secrets=True)
        shown = {"spec": spec, "accounts": self.accounts, "report": sorted(self.lines)}
        shown["contents"] = dict(zip(names, await asyncio.gather(*(self.read(*one) for one in names)), strict=True))
        for bucket, settings in spec.buckets.items():
            shown[bucket] = [_described(one) for one in await self.versions(bucket)]
            shown[bucket, "created"] = await services.history.created_ms(bucket)
            for time_s in times_s if settings.versioning else ():
                past = await services.history.list_at(bucket, "", "", "", 1000, 1000 * time_s)
                has_ids = any(one[1] != "null" for one in shown[bucket])  # otherwise a warning has the import's date
                shown[bucket, time_s] = [*map(_described, past.versions)], past.unavailable, has_ids and past.warnings
        return shown


def _described(listed):
    one = listed.version
    metadata = {name: value for name, value in one.metadata.items() if name not in (MODIFIED_FIELD, ORIGIN_FIELD)}
    facts = one.modified_ms, one.etag, one.size_bytes, one.content_type, metadata, one.lock
    return listed.path, one.s3_id or "null", listed.is_latest, listed.is_marker, *facts


async def follower_in(make_cluster, folder, node_count=1):
    majority = node_count // 2 + 1
    cluster = make_cluster(count=node_count, n=node_count, r=majority, w=majority)
    await cluster.start()
    return Follower(cluster, folder)


@pytest.fixture
def hook_url():
    """The address of a webhook that refuses connections. The test holds its port, so no other program gets them."""
    with socket.socket() as held:
        held.bind(("127.0.0.1", 0))
        yield f"http://127.0.0.1:{held.getsockname()[1]}/"


def intercept_writes(patch, services, note):
    """Call a function with the key of each record, right after it was written."""

    def noting(write):
        async def noted(key, *words, **options):
            receipt = await write(key, *words, **options)
            note(key)
            return receipt

        return noted

    for name in ("change", "commit", "commit_if", "commit_at_all"):
        patch.setattr(services.committer, name, noting(getattr(services.committer, name)))
