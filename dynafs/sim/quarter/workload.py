"""The clients: each day they write as much as their rules and deletes remove, and read back what must be there."""

import random
from collections.abc import Collection
from typing import NamedTuple

from dynafs.core.files import FileName
from dynafs.core.files.lifecycle import Lifecycle, LifecycleRule
from dynafs.core.files.versioning import VersioningMode
from dynafs.core.wire.segments import chunk_id_of
from dynafs.errors import DynafsError
from dynafs.objects.gateway import BodyInfo, Write
from dynafs.services import Services
from dynafs.sim.assembling import begin_upload, complete_upload, put_part
from dynafs.sim.client import CLIENT_DELAY_S, Target, pieces_of
from dynafs.sim.errors import PromiseBroken
from dynafs.sim.quarter.scale import CHUNK_BYTES

SMALL_BYTES = 2000
ARCHIVED_FILES = 100
BACKUP_DAYS = 5
VERSION_DAYS = 3
RULES = {
    "backups": LifecycleRule(id="backups", expire_days=BACKUP_DAYS, abort_uploads_days=2),
    "documents": LifecycleRule(id="documents", noncurrent_days=VERSION_DAYS, expire_markers=True),
}


class _Kept(NamedTuple):
    """Contents that must be readable up to a day."""

    name: FileName
    body: bytes
    last_day: int = 0
    version_id: str | None = None


class Workload:
    """Uses four buckets: archive is written once, backups and documents have rules, and scratch has none."""

    def __init__(self, seed: int) -> None:
        self._rng = random.Random(f"{seed} quarter")  # noqa: S311
        self._kept: list[_Kept] = []
        #: {chunk id: the file that consists of it}. Nobody reads them before the end, so only a scrub finds their rot.
        self.archive: dict[bytes, _Kept] = {}
        #: in every backup, so that it must outlive each of them
        self._shared = self._rng.randbytes(CHUNK_BYTES)
        self.reads = 0

    async def prepare(self, services: Services) -> None:
        """Create the buckets, and fill the archive."""
        for bucket in ("archive", "scratch", *RULES):
            await services.buckets.find_or_make(bucket)
        await services.versioning.set_mode("documents", VersioningMode.ENABLED)
        for bucket, rule in RULES.items():
            await services.lifecycle.set(bucket, Lifecycle((rule,)))
        for number in range(ARCHIVED_FILES):
            kept = await self._put(services, FileName("archive", str(number)), CHUNK_BYTES)
            self.archive[chunk_id_of(kept.body)] = kept

    async def work(self, services: Services, day: int) -> None:
        """Do the work of one day. Raises PromiseBroken."""
        self._kept = [one for one in self._kept if one.last_day >= day]
        for one in self._kept:
            await self._check(services, one)
        await self._back_up(services, day)
        for path, size_bytes in (("report", 2 * CHUNK_BYTES), (f"draft-{day}", SMALL_BYTES)):
            self._kept.append(
                await self._put(services, FileName("documents", path), size_bytes, day + 1 + VERSION_DAYS)
            )
        for path, size_bytes in (("image", 4 * CHUNK_BYTES), (f"draft-{day}", SMALL_BYTES)):
            self._kept.append(await self._put(services, FileName("scratch", path), size_bytes, day + 1))
        for bucket in ("documents", "scratch") if day else ():
            await services.gateway.delete(Write(FileName(bucket, f"draft-{day - 1}")))
        for bucket in ("backups", "scratch"):
            await _upload(services, Target(bucket, f"abandoned-{day}"), self._rng.randbytes(2 * CHUNK_BYTES))

    async def _back_up(self, services: Services, day: int) -> None:
        target = Target("backups", f"{day}/data")
        body = self._shared + self._rng.randbytes(4 * CHUNK_BYTES)
        await complete_upload(services, await _upload(services, target, body), target)
        self._kept.append(_Kept(target.file, body, day + BACKUP_DAYS))
        self._kept.append(await self._put(services, FileName("backups", f"{day}/log"), SMALL_BYTES, day + BACKUP_DAYS))

    async def check_archive(self, services: Services, without: Collection[bytes]) -> None:
        """Read the archive, except for the files of some chunks. Raises PromiseBroken."""
        for chunk_id, one in self.archive.items():
            if chunk_id not in without:
                await self._check(services, one)

    async def _put(self, services: Services, name: FileName, size_bytes: int, last_day: int = 0) -> _Kept:
        body = self._rng.randbytes(size_bytes)
        pieces = pieces_of(body, CHUNK_BYTES, CLIENT_DELAY_S)
        written = await services.gateway.put(Write(name), BodyInfo(size_bytes), pieces)
        return _Kept(name, body, last_day, written.receipt.version.version_id if name.bucket == "documents" else None)

    async def _check(self, services: Services, kept: _Kept) -> None:
        try:
            version = await services.gateway.newest(kept.name, kept.version_id)
            download = await services.gateway.open(kept.name, version, [(0, version.size_bytes)])
            try:
                body = b"".join([bytes(piece.data) async for piece in download.pieces()])
            finally:
                download.close()
        except DynafsError as error:
            raise PromiseBroken("live", f"{kept.name} cannot be read: {error.message}") from error
        if body != kept.body:
            raise PromiseBroken("live", f"{kept.name} has wrong bytes")
        self.reads += 1


async def _upload(services: Services, target: Target, body: bytes) -> str:
    """Begin a multipart upload with one part, and return its id."""
    upload_id, session = await begin_upload(services, target, target.name)
    await put_part(services, session, upload_id, 1, body)
    return upload_id
