"""Lists this node's manifests for garbage collection, which must know the chunks in use before it removes any."""

import msgspec

from dynafs.cluster.membership.lost_writes import LostWrites
from dynafs.cluster.replica.fence import Fence
from dynafs.cluster.replica.hints import HintBook
from dynafs.core.files.name import file_key
from dynafs.core.wire.messages.bulk import ROWS_MAX
from dynafs.core.wire.messages.references import ManifestRow, ScanManifests, ScannedManifests
from dynafs.errors import ReplicaIncomplete, StoreCorrupt
from dynafs.local.peers.dispatcher import Dispatcher
from dynafs.local.ports import Answer, Store
from dynafs.local.storage.index.stored import stored_record


def manifests_in(key: bytes, data: bytes) -> list[ManifestRow]:
    """Return the manifests of the versions in an encoded record, or none if the record is damaged."""
    try:
        versions = stored_record(data).versions
    except StoreCorrupt:
        # No reader can reach a chunk through a damaged record, and the other owners list their copies of it.
        return []
    return [ManifestRow(file_key(key), version.upload_id, version.manifest) for version in versions if version.manifest]


class ManifestService:
    """Lists the manifests in one node's records, whether it owns them or not."""

    def __init__(self, store: Store, fence: Fence, hints: HintBook, lost_writes: LostWrites) -> None:
        self._lost_writes = lost_writes
        self._store = store
        self._fence = fence
        self._hints = hints

    def register(self, dispatcher: Dispatcher) -> None:
        """Register the handler."""
        dispatcher.register(ScanManifests, lambda _, request, _body: self.scan(request))

    async def scan(self, request: ScanManifests) -> Answer[ScannedManifests]:
        """Return the manifests in a page of records.

        The reply carries the handoff token, by which the peer notices that hinted handoff moved a record during its
        scan.

        Raises ReplicaIncomplete while records may be missing after a lost disk, and RingOutdated or RingBehind.
        """
        self._fence.check_all_held()
        self._check_no_lost_writes()
        self._fence.check(request.ring_version)
        page = await self._store.scan_records(request.after, min(request.limit, ROWS_MAX))
        rows = [row for key, data in page.rows for row in manifests_in(key, data)]
        return Answer(ScannedManifests(page.after, self._hints.handoff_token), msgspec.msgpack.encode(rows))

    def _check_no_lost_writes(self) -> None:
        """This stops every collector: one that reads by `ScanUses` also begins with `ScanManifests`."""
        if self._lost_writes.is_open:
            raise ReplicaIncomplete([], "nothing is collected while a disk has lost writes; see `dynafs status`")
