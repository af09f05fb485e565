"""Reading the parts of an upload with their lists of chunks, many at once."""

import asyncio
from collections.abc import Sequence
from contextlib import suppress

from dynafs.cluster.membership.cluster import Cluster
from dynafs.cluster.membership.patience import RECORD_READ_S
from dynafs.core.files import FileName, Version
from dynafs.core.quorum import QuorumPolicy
from dynafs.core.ring import file_hash
from dynafs.core.wire.messages.bulk import reply_rows
from dynafs.core.wire.messages.records import ReadRecord, ScanRecords
from dynafs.core.wire.records import decode_record
from dynafs.errors import DynafsError, PartsIncomplete
from dynafs.objects.catalog.page_shares import ring_share, rows_for
from dynafs.objects.contents.files import ReplicatedFiles
from dynafs.objects.multipart.part_choice import ListedPart

#: Parts whose records are read with one request.
PARTS_AT_ONCE = 256
#: Records that are read one by one, at the same time.
READS_AT_ONCE = 32


class PartReader:
    """Reads parts. A listing has found out which versions are the newest, so that any copy of these will do."""

    def __init__(self, cluster: Cluster, files: ReplicatedFiles, policy: QuorumPolicy, inline_limit_bytes: int) -> None:
        self._cluster = cluster
        self._files = files
        self._policy = policy
        self._inline_limit_bytes = inline_limit_bytes

    async def read(self, upload_id: str, listed: Sequence[ListedPart]) -> list[tuple[FileName, Version]]:
        """Return the names and the versions of up to PARTS_AT_ONCE parts, in order.

        Raises NotFound, QuorumError, or PartsIncomplete for a part that was replaced. However, an owner that has not
        received the new part yet still returns the listed one.
        """
        found: dict[int, Version] = {}
        large_at: dict[str, list[ListedPart]] = {}
        for number, version in listed:
            if version.size_bytes > self._inline_limit_bytes:
                for node in self._cluster.view.readers(file_hash(FileName.of_part(upload_id, number).key)):
                    large_at.setdefault(node, []).append((number, version))
        for node in self._cluster.by_read_preference(tuple(self._cluster.view.nodes)):
            if large := [part for part in large_at.get(node, ()) if part[0] not in found]:
                found |= await self._scan(node, upload_id, large)
        missing = [(number, version) for number, version in listed if number not in found]
        for start in range(0, len(missing), READS_AT_ONCE):
            some = missing[start : start + READS_AT_ONCE]
            versions = await asyncio.gather(*(self._read_one(upload_id, number, known) for number, known in some))
            found |= {number: version for (number, _), version in zip(some, versions, strict=True)}
        return [(FileName.of_part(upload_id, number), found[number]) for number, _ in listed]

    async def _scan(self, node: str, upload_id: str, wanted: Sequence[ListedPart]) -> dict[int, Version]:
        """Return those of some parts that a node holds in these versions. Scans leave out inline contents."""
        numbers = {FileName.of_part(upload_id, number).key: number for number, _ in wanted}
        stamps = {number: version.stamp for number, version in wanted}
        rows_max = rows_for(PARTS_AT_ONCE, ring_share(self._cluster.view, node))
        request = ScanRecords(FileName.of_part(upload_id, wanted[0][0] - 1).key, rows_max)
        call = self._cluster.call(node, request, is_bulk=True)
        if await self._cluster.patience.wait({node: call}, RECORD_READ_S * len(wanted)):
            return {}
        try:
            rows = reply_rows(call.result().body, "key and record")
            records = [(numbers[key], decode_record(data)) for key, data in rows if key in numbers]
        except DynafsError:
            return {}
        return {
            number: version
            for number, record in records
            for version in record.files
            if version.manifest is not None and version.stamp == stamps[number]
        }

    async def _read_one(self, upload_id: str, number: int, known: Version) -> Version:
        name = FileName.of_part(upload_id, number)
        cluster = self._cluster
        if cluster.me in cluster.view.readers(file_hash(name.key)):
            with suppress(DynafsError):
                own = decode_record((await cluster.call(cluster.me, ReadRecord(name.key, whole=True))).body).newest
                if own is not None and own.stamp == known.stamp:
                    return own
        version = await self._files.newest(name, self._policy)
        if version.stamp != known.stamp:
            raise PartsIncomplete(
                "parts", f"part {number} was replaced while the upload was completed; complete it again", number=number
            )
        return version
