"""Verifies an import once more through a running node, and removes MinIO's files."""

import asyncio
import os
import shutil
import time
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path

from blake3 import blake3

from dynafs.api.versions import VersionEntry
from dynafs.cli.minio.importing.report import NAMED_MAX, ImportRefused, Report, printable
from dynafs.cli.minio.importing.server_plan import Root
from dynafs.cli.minio.importing.state import ImportState, write_state
from dynafs.cli.minio.importing.survey import EMPTY_FINGERPRINT, PlannedObject, Survey
from dynafs.cli.minio.importing.versions import PlannedVersion, subject_of
from dynafs.client import DynafsClient
from dynafs.cluster.jobs.tasks import gather_bounded
from dynafs.config.path_checks import lexists
from dynafs.core.causality.stamp import COUNTER_BITS
from dynafs.core.files import FileName
from dynafs.errors import NotFound, ServerRefused
from dynafs.errors.counts import counted
from dynafs.minio_volume import Unreadable
from dynafs.minio_volume.contents import read_with
from dynafs.minio_volume.drives import FORMAT_FILE
from dynafs.minio_volume.model import SYSTEM

COMPARISONS_AT_ONCE = 8
_STAY = "MinIO's files stay"


class Verification:
    """Compares the store with MinIO's volume. Clients may have deleted or replaced objects since the import.

    absent: the first of those, and of the keys that were revoked since.
    """

    def __init__(self, state: ImportState, root: Root) -> None:
        """Raise ImportRefused unless the import has carried everything."""
        if state.phase != "complete":
            raise ImportRefused(f"the import is not complete; {_STAY}")
        if state.skipped_count or state.ignored:
            what = "later changes of MinIO" if state.ignored else counted(state.skipped_count, "item")
            raise ImportRefused(f"the import has skipped {what}, which only MinIO's files have; {_STAY}")
        self._state = state
        self.survey = Survey(state.paths, root, Report())
        for drive, reason in self.survey.unusable_drives.items():
            if any(lexists(drive / name) for name in (SYSTEM, *self.survey.buckets)):
                raise ImportRefused(f"the import has not read {drive}, since {reason}; move its folders away first")
        self.equal_count = self.absent_count = 0
        self.absent: list[str] = []

    async def run(self, client: DynafsClient) -> None:
        """Read every version from both. Raises ImportRefused, and the client's errors."""
        survey = self.survey
        for key_id in sorted(survey.keys.keys() - {key.id for key in await client.keys()}):
            self._note_absent(f"key {key_id}")
        objects = filter(None, survey.objects())
        workers = (self._compare_all(client, objects) for _ in range(COMPARISONS_AT_ONCE))
        await gather_bounded(workers, COMPARISONS_AT_ONCE)
        if survey.changes_since(self._state):
            raise ImportRefused(f"MinIO has changed objects or users since the import; {_STAY}")
        if survey.stray_count:
            files = f"{counted(survey.stray_count, 'file')} that MinIO did not write"
            raise ImportRefused(f"the buckets' folders have {files}, which the report names; move those away first")

    def _note_absent(self, subject: str) -> None:
        self.absent_count += 1
        if len(self.absent) < NAMED_MAX:
            self.absent.append(printable(subject))

    async def _compare_all(self, client: DynafsClient, objects: Iterator[PlannedObject]) -> None:
        for name, versions in objects:
            stored = await _versions_of(client, name)
            for version in versions:
                await self._compare(client, name, version, stored)

    async def _compare(
        self, client: DynafsClient, name: FileName, version: PlannedVersion, stored: dict[tuple[int, str], VersionEntry]
    ) -> None:
        subject = subject_of(name, version.source)
        if (entry := stored.get((version.origin.number >> COUNTER_BITS, version.draft.etag))) is None:
            if version.draft.lock.outlasts(time.time_ns() // 1_000_000):
                raise ImportRefused(printable(f"{subject} is missing, although no client could delete it; {_STAY}"))
            self._note_absent(subject)
            return
        if not entry.is_delete_marker:
            ours = blake3()
            async with client.open(name.bucket, name.path, version_id=entry.version_id) as file:
                async for piece in file.pieces():
                    ours.update(piece)
            try:
                # The import has already decided whether its ETag must match.
                theirs = await asyncio.to_thread(read_with, version.source._replace(is_etag_random=True), _digest_of)
            except Unreadable as error:
                raise ImportRefused(printable(f"{subject} cannot be compared: {error}; {_STAY}")) from None
            if ours.digest() != theirs:
                raise ImportRefused(printable(f"{subject} differs from MinIO's; {_STAY}"))
        self.equal_count += 1


async def _versions_of(client: DynafsClient, name: FileName) -> dict[tuple[int, str], VersionEntry]:
    try:
        return {(one.modified_unix_ms, one.etag): one async for one in client.versions(name.bucket, name.path)}
    except ServerRefused as error:
        if error.remote_code != NotFound.code:
            raise
        return {}


def _digest_of(pieces: Iterable[bytes]) -> bytes:
    digest = blake3()
    for piece in pieces:
        digest.update(piece)
    return digest.digest()


def begin_removal(stores: Sequence[Path], state: ImportState, survey: Survey) -> ImportState:
    """Record what is to be removed, so that an interrupted removal can go on. Raises OSError."""
    return write_state(stores, state, removing=[SYSTEM, *(name for name in survey.buckets if name in state.folders)])


def remove_files(stores: Sequence[Path], state: ImportState) -> None:
    """Remove the folders that `begin_removal` has recorded. Raises OSError."""
    # Without this file, nothing takes the rest for a volume. If it is there again, MinIO has run since.
    for drive in state.paths:
        (drive / FORMAT_FILE).unlink(missing_ok=True)
    for path in (drive / name for name in state.removing for drive in state.paths):
        if os.path.islink(path):  # noqa: PTH114
            path.unlink()
        elif lexists(path):
            shutil.rmtree(path)
    folders = [name for name in state.folders if name not in state.removing]
    write_state(stores, state, removing=[], folders=folders, fingerprint=EMPTY_FINGERPRINT)
