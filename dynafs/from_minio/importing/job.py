"""The work of the nodes while an import is incomplete: the first one carries it out, and the others wait."""

import asyncio
import os
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from itertools import islice
from pathlib import Path

from dynafs import __version__
from dynafs.errors import DynafsError
from dynafs.errors.counts import counted
from dynafs.errors.messages import message_of
from dynafs.from_minio.importing.changes import ChangeCheck, changes_in, survey_as_imported
from dynafs.from_minio.importing.copying import ObjectCopier
from dynafs.from_minio.importing.inventory import Change, Inventory
from dynafs.from_minio.importing.ledger import Ledger
from dynafs.from_minio.importing.progress import Progress
from dynafs.from_minio.importing.report import REPORT_FILE, ImportRefused, Report
from dynafs.from_minio.importing.room import Room, full_disk_refusal
from dynafs.from_minio.importing.server_plan import Root
from dynafs.from_minio.importing.state import IMPORTER, ImportState, read_state, traces_in, write_state
from dynafs.from_minio.importing.store_settings import StoreSettings
from dynafs.from_minio.importing.survey import Finding, PlannedObject, Survey, open_volume
from dynafs.from_minio.volume import Volume
from dynafs.from_minio.volume.first_choice import FirstVolume
from dynafs.local.observe.events import get_logger
from dynafs.local.observe.supervision import cancel_and_wait
from dynafs.local.storage.os_errors import FULL_ERRNOS
from dynafs.services import Services

log = get_logger()

IGNORE_VARIABLE = "DYNAFS_MINIO_IGNORE_CHANGES"
#: Objects that a thread reads in one go, each with the shards that are inline in its xl.meta.
BATCH_OBJECTS = 32
COPIES_AT_ONCE = 32
POLL_S = 0.1
LOOK_S = 1.0
LOOKS_PER_LOG = 10


async def wait_for_import(stores: Sequence[Path]) -> None:
    """Return when another node of this machine has completed the import."""
    while (state := await asyncio.to_thread(read_state, stores)) is None or state.phase != "complete":  # noqa: ASYNC110
        await asyncio.sleep(POLL_S)


class ImportJob:
    """Imports the volume, or checks that MinIO has not changed it since."""

    def __init__(self, services: Services, stores: Sequence[Path], state: ImportState, root: Root) -> None:
        """Prepare the job of the node in the first of the stores."""
        self._services = services
        self._stores = stores
        self._state = state
        self._root = root
        self._report_path = stores[0] / REPORT_FILE
        self._look: Callable[[], str] = lambda: "checking MinIO's volume"

    async def run(self) -> bool:
        """Return whether the store is complete. If not, the log says why, and the state if it can be written."""
        telling = asyncio.create_task(self._tell())
        try:
            await (self._import() if self._state.phase == "importing" else self._check())
        except (DynafsError, OSError) as error:
            lines = _explained(error)
            log.error("import.stopped", reason="\n".join(lines))  # noqa: TRY400
            with suppress(OSError):
                await self._save(refusal=lines)
            return False
        finally:
            await cancel_and_wait(telling)
        return True

    async def _tell(self) -> None:
        while True:
            for number in range(LOOKS_PER_LOG):
                self._services.status.import_progress = progress = self._look()
                if not number:
                    log.info("import.progress", progress=progress)
                await asyncio.sleep(LOOK_S)

    async def _save(self, **changes: object) -> None:
        self._state = await asyncio.to_thread(write_state, self._stores, self._state, **changes)

    async def _import(self) -> None:
        state = self._state
        traces = await asyncio.to_thread(traces_in, state.paths)
        with self._reporting() as report:
            survey = await self._survey(report)
            report.check(str(self._report_path))
            if not state.fingerprint:
                hard_mark = self._services.settings.storage.hard_mark
                await asyncio.to_thread(Room(self._stores, self._services.ring.n, hard_mark).check, survey)
                await self._save_fingerprint(survey)
            elif state.importer < IMPORTER:
                await self._take_over(survey)
            self._check_unchanged(survey)
            with Inventory(self._stores[0]) as inventory:
                settings = StoreSettings(self._services, inventory)
                await settings.prepare(survey)
            ledger = await self._copy(survey, report, is_resumed=bool(state.fingerprint))
            for line in survey.accounts.lines():
                report.say(line)
            report.check(str(self._report_path))
            if (later := await asyncio.to_thread(traces_in, state.paths)) != traces:
                self._check_unchanged(await self._survey(Report()))
            await settings.finish(survey)
            await asyncio.to_thread(ledger.write, self._stores)
            skipped = f"{counted(report.refused_count, 'item')} skipped"
            report.say(f"complete: the volume has {survey.summary}; {skipped}")
        # An earlier attempt may have lacked the password for the files that the record describes.
        await self._save(
            phase="complete", traces=later, skipped_count=report.refused_count, server=survey.server.record
        )
        log.info("import.completed", volume=survey.summary, skipped=report.refused_count, report=str(self._report_path))

    @contextmanager
    def _reporting(self) -> Iterator[Report]:
        with self._report_path.open("w", encoding="utf-8") as file:
            report = Report(lambda line: file.write(f"{line}\n"))
            drives = " ".join(self._state.drives)
            report.say(f"dynafs {__version__} has read {drives} at {datetime.now(UTC):%Y-%m-%d %H:%M:%S} UTC")
            yield report
            file.flush()
            os.fsync(file.fileno())

    async def _save_fingerprint(self, survey: Survey) -> None:
        await self._save(importer=IMPORTER, fingerprint=survey.fingerprint.text, server=survey.server.record)

    async def _take_over(self, survey: Survey) -> None:
        """Go on with an import that release 1.1.0 has begun, if it has chosen the same versions."""
        first = await asyncio.to_thread(survey_as_imported, self._state, self._root)
        await self._walk(first, first.findings())
        self._check_unchanged(first)
        if (await self._survey(Report(), FirstVolume)).fingerprint.text != survey.fingerprint.text:
            raise self._start_again("release 1.1.0 has begun this import, and has misread the volume")
        await self._save_fingerprint(survey)

    def _check_unchanged(self, survey: Survey) -> None:
        if changes_in(survey, self._state):
            raise self._start_again("MinIO has changed objects or users since this import began")

    def _start_again(self, reason: str) -> ImportRefused:
        way_on = f"Stop MinIO, remove {' '.join(map(str, self._stores))}, and start again. No client has used it."
        return ImportRefused(reason, [way_on])

    async def _open(self, report: Report, kind: type[Volume] = Volume) -> Survey:
        return await asyncio.to_thread(lambda: Survey(open_volume(self._state.paths, kind), self._root, report))

    async def _survey(self, report: Report, kind: type[Volume] = Volume) -> Survey:
        survey = await self._open(report, kind)
        await self._walk(survey, survey.findings())
        return survey

    async def _walk(self, survey: Survey, findings: Iterator[Finding]) -> None:
        self._look = lambda: f"checking MinIO's volume: {counted(survey.version_count, 'version')} so far"
        async for _ in _objects_in(findings):
            pass

    async def _copy(self, totals: Survey, report: Report, *, is_resumed: bool) -> Ledger:
        """Walk the volume again and copy it; return the versions that the store has."""
        survey = await self._open(Report())
        progress = Progress(totals.version_count, totals.size_bytes)
        self._look = progress.look
        copier = ObjectCopier(self._services, survey.volume, progress, is_skipping=report.is_skipping)
        ledger = Ledger()
        queue = asyncio.Queue[PlannedObject | None](BATCH_OBJECTS)

        async def work() -> None:
            while (planned := await queue.get()) is not None:
                outcome = await copier.copy(Change(planned.name, planned, is_resumed))
                for fact in outcome.carried:
                    ledger.add(fact)
                for note in outcome.notes:
                    report.note(*note)
                for failure in outcome.failures:
                    report.refuse(*failure)
                totals.accounts.add(planned.entry, planned.refused_count, times=-1)
                totals.accounts.add(planned.entry, planned.refused_count + len(outcome.failures))

        try:
            async with asyncio.TaskGroup() as workers:
                for _ in range(COPIES_AT_ONCE):
                    workers.create_task(work())
                async for planned in _objects_in(survey.findings()):
                    await queue.put(planned)
                for _ in range(COPIES_AT_ONCE):
                    await queue.put(None)
        except ExceptionGroup as group:
            raise group.exceptions[0] from None
        self._check_unchanged(survey)
        return ledger

    async def _check(self) -> None:
        """Refuse to hide what MinIO has stored since the import."""
        state = self._state
        traces = await asyncio.to_thread(traces_in, state.paths)
        try:
            check = await asyncio.to_thread(ChangeCheck, self._stores, state, self._root)
            await self._walk(check.survey, check.findings())
            found = check.changes
            what = "MinIO has changed objects or users in this volume since dynafs imported it"
        except ImportRefused as refusal:
            found = "unreadable"
            what = f"MinIO may have changed this volume since dynafs imported it, and {refusal.message}"
        if found not in ("", state.ignored, os.environ.get(IGNORE_VARIABLE)):
            stores = " ".join(map(str, self._stores))
            afresh = f"To go on with MinIO's data, move {stores} out of the volume; the next start imports it again."
            ways_on = [
                "Neither store sees what the other has written. Stop MinIO, and choose:",
                *([] if state.is_removing else [afresh]),
                f"To go on with the data of dynafs, start once with {IGNORE_VARIABLE}={found}.",
                "To keep both, see from-minio.md#going-back in the manual.",
            ]
            raise ImportRefused(what, ways_on)
        await self._save(phase="complete", traces=traces, ignored=found)


def _explained(error: DynafsError | OSError) -> list[str]:
    """Return the message of an error, followed by its details."""
    if isinstance(error, OSError) and error.errno in FULL_ERRNOS:
        error = full_disk_refusal()
    return [message_of(error), *(error.details if isinstance(error, ImportRefused) else ())]


async def _objects_in(findings: Iterator[Finding]) -> AsyncIterator[PlannedObject]:
    while batch := await asyncio.to_thread(lambda: list(islice(findings, BATCH_OBJECTS))):
        for found in batch:
            if isinstance(found, PlannedObject):
                yield found
