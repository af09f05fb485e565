"""Copies the versions of objects into the store, and leaves out those that an earlier attempt has copied."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from functools import partial
from typing import TypeVar

from msgspec.structs import replace

from dynafs.core.files import FileName, Version
from dynafs.core.files.history.ids import NULL_ID
from dynafs.core.files.history.origins import Origin
from dynafs.core.files.version import ETAG_DIGEST
from dynafs.errors import DynafsError, NotFound, OutcomeUnknown, PreconditionFailed, StoreFull, WriteQuorumLost
from dynafs.from_minio.importing.accounts import Accounts
from dynafs.from_minio.importing.ledger import Ledger, carried
from dynafs.from_minio.importing.progress import Progress
from dynafs.from_minio.importing.report import Report, subject_of
from dynafs.from_minio.importing.room import full_disk_refusal
from dynafs.from_minio.importing.survey import PlannedObject
from dynafs.from_minio.importing.versions import MARKER, RANDOM_VARIABLE, PlannedVersion
from dynafs.from_minio.volume import Care, StoredVersion, Unreadable
from dynafs.from_minio.volume.contents import OnlyEtagDiffers, Reading, contents_of, read_with, readings_of
from dynafs.local.observe.events import get_logger
from dynafs.services import Services

log = get_logger()
T = TypeVar("T")

#: Contents up to this size are read in one go.
WHOLE_SIZE_BYTES_MAX = 1 << 20
#: Larger ones that are copied at a time. Each holds a block of every shard, and the chunks of its upload.
STREAMS_MAX = 3
RETRY_S = 1.0
PAGE_VERSIONS = 1000


async def patiently(step: Callable[[], Awaitable[T]]) -> T:
    """Repeat a step while a node is down or busy. Raises ImportRefused for a full disk, and the step's other errors."""
    while True:
        try:
            return await step()
        except DynafsError as error:
            codes = error.failures.values() if isinstance(error, WriteQuorumLost) else [error.code]
            if StoreFull.code in codes:
                raise full_disk_refusal() from None
            if not (error.retryable or isinstance(error, OutcomeUnknown | PreconditionFailed)):
                raise
            log.info("import.delayed", reason=error.message)
        await asyncio.sleep(RETRY_S)


class ObjectCopier:
    """Copies objects, several at a time.

    ledger: has the versions that are in the store.
    """

    def __init__(
        self, services: Services, report: Report, accounts: Accounts, progress: Progress, *, is_resumed: bool
    ) -> None:
        self.ledger = Ledger()
        self._accounts = accounts
        self._services = services
        self._report = report
        self._progress = progress
        self._is_resumed = is_resumed
        self._streams = asyncio.Semaphore(STREAMS_MAX)

    async def copy(self, planned: PlannedObject) -> None:
        """Copy an object's versions, and report those that cannot be read. Raises ImportRefused."""
        may_exist = self._is_resumed

        async def attempt() -> list[tuple[StoredVersion, str]]:
            nonlocal may_exist
            # A write that has failed may have taken effect all the same.
            must_look, may_exist = may_exist, True
            return await self._copy(planned, await self._present(planned.name) if must_look else [])

        failed = await patiently(attempt)
        for source, reason in failed:
            self._report.refuse(subject_of(planned.name, source.id), reason)
        if failed:
            self._accounts.add(planned.entry, planned.refused_count, times=-1)
            self._accounts.add(planned.entry, planned.refused_count + len(failed))

    async def _present(self, name: FileName) -> list[Version]:
        """Return the versions that the store has, newest first."""
        services = self._services
        if not (await services.buckets.versioning(name.bucket)).is_versioned:
            try:
                return [await services.gateway.newest(name)]
            except NotFound:
                return []
        page = await services.history.versions_of(name, "", PAGE_VERSIONS)
        versions = [one.version for one in page.versions]
        while page.after is not None:
            page = await services.history.versions_of(name, page.after.version_id, PAGE_VERSIONS)
            versions += [one.version for one in page.versions]
        if versions:
            await services.aliases.store(name, versions[0])
        return versions

    async def _copy(self, planned: PlannedObject, present: list[Version]) -> list[tuple[StoredVersion, str]]:
        """Add the versions that are missing; return those that have failed, each with the reason."""
        name, versions, _ = planned
        by_id = {one.s3_id or NULL_ID: one for one in present}
        newest = present[0].number if present else 0
        failed = []
        for version in (one for one in versions if not one.obstacle):
            self._progress.add(0, 1)
            if stored := by_id.get(version.source.id):
                self._note_carried(name, version.source, stored)
                self._progress.add(version.source.size_bytes)
            elif version.origin.number <= newest:
                failed.append((version.source, await asyncio.to_thread(_why_left_out, version.source)))
            elif reason := await self._add(name, version):
                failed.append((version.source, reason))
                if not self._report.is_skipping:
                    return failed  # after a later version, this one could never be added
            else:
                newest = version.origin.number
        if 0 < newest < versions[-1].origin.number:
            # Otherwise clients would take an older version for the current one.
            await self._services.imports.add(name, Origin(versions[-1].origin.number, ""), MARKER, b"")
        return failed

    async def _add(self, name: FileName, version: PlannedVersion) -> str:
        """Add a version; return why that is impossible, or an empty string."""
        reason = ""
        for reading in readings_of(version.source):
            try:
                await self._add_with(name, version, reading)
            except OnlyEtagDiffers as error:
                reason = f"{error}; if MinIO serves it right, as under --no-compat, set {RANDOM_VARIABLE}=true"
            except Unreadable as error:
                reason = str(error)
            else:
                return ""
        return reason

    async def _add_with(self, name: FileName, version: PlannedVersion, reading: Reading) -> None:
        """Raises Unreadable after the last piece of wrong contents, which keeps their upload from its commit."""
        source, origin, draft, _ = version
        if reading.is_etag_of_stored or (reading.care is Care.HASHES and source.is_etag_random):
            draft = replace(draft, metadata={**draft.metadata, ETAG_DIGEST: "none"})
        add = partial(self._services.imports.add, name, origin, draft)
        if source.size_bytes > WHOLE_SIZE_BYTES_MAX:
            async with self._streams:
                await add(self._pieces(source, reading))
        else:
            await add(b"" if source.is_marker else await asyncio.to_thread(b"".join, contents_of(source, reading)))
            self._progress.add(source.size_bytes)
        self._note_carried(name, source, draft)

    def _note_carried(self, name: FileName, source: StoredVersion, stored: Version) -> None:
        self.ledger.add(carried(str(name), source))
        if source.stored and source.is_etag_random and stored.metadata[ETAG_DIGEST] == "none" and source.has_digest:
            how = "MinIO's hashes have verified it" if source.stored.has_hashes else "it is copied without verification"
            self._report.note(subject_of(name, source.id), f"its ETag is not the MD5 of its contents, so {how}")

    async def _pieces(self, source: StoredVersion, reading: Reading) -> AsyncIterator[bytes]:
        pieces = contents_of(source, reading)
        while (piece := await asyncio.to_thread(next, pieces, None)) is not None:
            self._progress.add(len(piece) if reading == Reading() else 0)
            yield piece


def _why_left_out(source: StoredVersion) -> str:
    """Return the reason for which an earlier attempt has skipped a version."""
    try:
        if not source.is_marker:
            read_with(source, lambda pieces: sum(map(len, pieces)))
    except Unreadable as error:
        return str(error)
    return "it could not be read before later versions were imported; to have it, remove .dynafs and start again"
