"""One pass: it walks the volume once, and copies what has changed as it goes."""

import asyncio
import os
import shutil
import time
from collections.abc import AsyncIterator, Collection, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from datetime import UTC, datetime
from functools import partial

from msgspec.structs import replace

from dynafs import __version__
from dynafs.api.sizes import human_size
from dynafs.errors.counts import counted
from dynafs.from_minio.importing.copying import ObjectCopier, patiently
from dynafs.from_minio.importing.deletions import Deletions, trash_bytes
from dynafs.from_minio.importing.inventory import INVENTORY_FILE, Change, Inventory
from dynafs.from_minio.importing.progress import Progress
from dynafs.from_minio.importing.refusals import check_refused, check_settings
from dynafs.from_minio.importing.report import REPORT_FILE, Report
from dynafs.from_minio.importing.running_minio import IDLE_QUIET_S, QUIET_S, MinioWatch
from dynafs.from_minio.importing.server_plan import Root
from dynafs.from_minio.importing.source import open_source, settings_digests, source_of
from dynafs.from_minio.importing.space import Space
from dynafs.from_minio.importing.state import IMPORTER, KeptState, former_stores
from dynafs.from_minio.importing.store_check import check_store, seal_of
from dynafs.from_minio.importing.store_settings import StoreSettings
from dynafs.from_minio.importing.survey import Survey
from dynafs.from_minio.importing.ways_on import report_command
from dynafs.from_minio.volume import Volume
from dynafs.from_minio.volume.drives import FS
from dynafs.local.observe.events import get_logger
from dynafs.services import Services

log = get_logger()

COPIES_AT_ONCE = 32
LOOK_S = 1.0


class Pass:
    """A store that has served gets only uploads and new buckets. Any other one becomes equal to the volume."""

    def __init__(self, services: Services, kept: KeptState, root: Root, watch: MinioWatch, *, is_only: bool) -> None:
        """watch: has begun before anything was read. is_only: no further pass follows in this command."""
        self._services = services
        self._kept = kept
        self._root = root
        self._watch = watch
        self._is_only = is_only
        self._progress = Progress()
        self._stage = ""
        self._news: list[str] = []
        self._inventory: Inventory | None = None
        self._report_path = kept.stores[0] / REPORT_FILE
        self._listing = report_command(kept.stores, kept.state)

    def look(self, remark: str) -> str:
        """Return the progress in words, followed by a remark."""
        inventory = self._inventory
        counts = (inventory.seen_count, inventory.listed_count) if inventory else (0, 0)
        return (self._stage or self._progress.look(*counts)) + remark

    async def run(self) -> bool:
        """Return whether the volume stood still, so that the import is complete. Raises ImportRefused, OSError."""
        volume = await self._open_source()
        with self._reporting() as report:
            survey = await asyncio.to_thread(Survey, volume, self._root, report)
            digests = await asyncio.to_thread(settings_digests, volume)
            new_buckets = await self._begin(survey, report, digests)
            async with self._deleting(report) as deletions, self._opened_inventory() as inventory:
                self._inventory = inventory
                space = Space(self._services, self._kept, self._is_quiet, deletions, self._tell, is_only=self._is_only)
                settings = StoreSettings(self._services, inventory, new_buckets, deletions)
                await self._follow(inventory, survey, settings, deletions, space, is_skipping=report.is_skipping)
                ledger = await asyncio.to_thread(inventory.totals, report)
                for line in survey.accounts.lines():
                    report.say(line)
                is_still = await self._is_still(volume)
                if is_still or self._is_only:  # otherwise the next pass shows what was only being written
                    check_refused(self._kept.state, survey, report, inventory.pending_count, self._listing)
                is_complete = is_still and not inventory.pending_count
                if is_complete:
                    await self._open_source()
                    store_settings = await settings.finish(survey)
                    await asyncio.to_thread(ledger.write, self._kept.stores)
                    if not (self._is_only or self._kept.state.has_served):
                        await patiently(space.protect_deletions)
            summary = survey.summary
            skipped = f"{counted(report.refused_count, 'item')} skipped"
            report.say(f"{'complete' if is_complete else 'prepared'}: the volume has {summary}; {skipped}")
        buckets = digests if new_buckets is None else self._kept.state.buckets
        await self._kept.save(followed_s=self._watch.last_write_s, buckets=buckets)
        if is_complete:
            await self._kept.save(
                is_ready=True,
                traces=self._watch.traces,
                buckets=buckets | digests,
                store_settings=store_settings,
                fingerprint=survey.fingerprint.text,
                server=survey.server.record,
                skipped_count=report.refused_count,
            )
            log.info("import.completed", volume=summary, skipped=report.refused_count, report=str(self._report_path))
        else:
            log.info("import.prepared", volume=summary)
        return is_complete

    def _tell(self, sentence: str) -> None:
        """Tell the operator of something that the pass has done, in the log, the report and the result."""
        log.info("import.changed", what=sentence)
        self._news.append(sentence)

    @asynccontextmanager
    async def _deleting(self, report: Report) -> AsyncIterator[Deletions]:
        """Tell what the pass has deleted, also if it is refused."""
        kept = self._kept
        deletions = Deletions(self._services, report, None if self._is_only else kept)
        # A pass that was killed has told nobody, and this one overwrites its report.
        if not kept.state.has_served and (size_bytes := await trash_bytes(self._services)):
            self._tell(f"the trash keeps {human_size(size_bytes)} that earlier passes have deleted or replaced")
        try:
            yield deletions
        finally:
            self._tell(deletions.summary)
            for folder in await asyncio.to_thread(former_stores, kept.stores):
                self._tell(f"the import has begun afresh, and {folder} keeps the former store until you remove it")
            for sentence in self._news:
                report.say(sentence)
            # The next save stores this, be it that of the result or of a refusal.
            kept.state = replace(kept.state, news=self._news)

    async def _open_source(self) -> Volume:
        return await asyncio.to_thread(open_source, self._kept.stores, self._kept.state)

    @contextmanager
    def _reporting(self) -> Iterator[Report]:
        """Write the report on the first drive. The others get a copy of a finished one, since any disk can be lost."""
        with self._report_path.open("w", encoding="utf-8") as file:
            report = Report(lambda line: file.write(f"{line}\n"))
            drives = " ".join(self._kept.state.drives)
            report.say(f"dynafs {__version__} has read {drives} at {datetime.now(UTC):%Y-%m-%d %H:%M:%S} UTC")
            yield report
            file.flush()
            os.fsync(file.fileno())
        for copy in (store / REPORT_FILE for store in self._kept.stores[1:]):
            try:
                shutil.copy2(self._report_path, copy)
            except OSError:
                # That disk may be full or failing, and a part must not pass for the newest report.
                with suppress(OSError):
                    copy.unlink()

    async def _begin(self, survey: Survey, report: Report, digests: dict[str, str]) -> Collection[str] | None:
        """Record what the store follows before it is touched. For one that has served, return the new buckets."""
        state = self._kept.state
        await asyncio.to_thread(check_settings, state, survey, report, digests, self._listing)
        await self._kept.save(
            is_ready=False,
            pass_count=state.pass_count + 1,
            deleting_since_ms=0 if self._is_only else state.deleting_since_ms,
            importer=IMPORTER,
            source=await asyncio.to_thread(source_of, survey.volume),
            buckets=state.buckets if state.has_served else state.buckets | digests,
            folders=sorted({*state.folders, *digests}),
        )
        for name in sorted(state.buckets.keys() - digests.keys()) if state.has_served else ():
            report.note(f"bucket {name}", "MinIO has deleted it; the store keeps its objects, but not its policy")
        return digests.keys() - state.buckets.keys() if state.has_served else None

    async def _is_still(self, volume: Volume) -> bool:
        """A store elsewhere may never see the drives again, so it also waits for the signs of an idle MinIO."""
        is_last_chance = self._is_only and not self._kept.state.is_in_place and volume.layout.name != FS
        return await self._stays_still(await asyncio.to_thread(self._watch.ruled_out_in_s) if is_last_chance else 0)

    async def _is_quiet(self) -> bool:
        """Return whether MinIO needs no space. S3 is away while a start waits, and mere reads need none."""
        quiet_s = QUIET_S if self._is_only else IDLE_QUIET_S
        return await self._stays_still(await asyncio.to_thread(self._watch.quiet_in_s, quiet_s))

    async def _stays_still(self, wait_s: float) -> bool:
        """No thread does the waiting, since neither a signal nor a start could end that."""
        stage = self._stage
        end_s = time.monotonic() + wait_s
        while (is_still := await asyncio.to_thread(self._watch.is_still)) and (left_s := end_s - time.monotonic()) > 0:
            self._stage = f"watching the volume for {left_s:.0f} s, in case MinIO still runs"
            await asyncio.sleep(min(left_s, LOOK_S))
        self._stage = stage
        return is_still

    @asynccontextmanager
    async def _opened_inventory(self) -> AsyncIterator[Inventory]:
        """If the drives were named in another order, the first one's inventory has missed the passes in between."""
        store = self._kept.stores[0]
        if self._kept.state.inventory != (me := self._services.cluster.me):
            for path in await asyncio.to_thread(lambda: sorted(store.glob(f"{INVENTORY_FILE}*"), reverse=True)):
                await asyncio.to_thread(path.unlink)
            await self._kept.save(inventory=me)
        inventory = await asyncio.to_thread(Inventory, store)
        try:
            yield inventory
        finally:  # closing waits for the walk, which may hang on its disk
            await asyncio.to_thread(inventory.close)

    async def _follow(
        self,
        inventory: Inventory,
        survey: Survey,
        settings: StoreSettings,
        deletions: Deletions,
        space: Space,
        *,
        is_skipping: bool,
    ) -> None:
        """Change the objects of the store."""
        services = self._services
        state = self._kept.state
        seal = await patiently(partial(seal_of, services, state.pass_count - 1))
        is_sealed = not self._is_only and await asyncio.to_thread(inventory.has_seal, seal)
        await settings.prepare(survey)
        check = partial(check_store, services, self._kept, inventory, is_sealed=is_sealed)
        if not state.has_served and (count := await patiently(check)):
            self._tell(f"the store has lost {counted(count, 'object')} or their changes, and copies them again")
        modes = {"is_skipping": is_skipping, "only_uploads": state.has_served}
        copier = ObjectCopier(services, survey.volume, self._progress, deletions, space.taken, **modes)
        await self._copy(inventory, survey, copier)
        while space.lacking_bytes:
            self._stage = f"making room for {human_size(space.lacking_bytes)} of MinIO's volume"
            await patiently(space.make_room)
            self._stage = ""
            await asyncio.to_thread(inventory.commit)
            await self._copy(inventory, survey, copier)
        await asyncio.to_thread(inventory.seal, await patiently(partial(seal_of, services, state.pass_count)))

    async def _copy(self, inventory: Inventory, survey: Survey, copier: ObjectCopier) -> None:
        state = self._kept.state
        queue = asyncio.Queue[Change | None](COPIES_AT_ONCE)
        batches = inventory.changes(survey, lambda: not state.has_served and state.is_minio_idle())

        async def work() -> None:
            while (change := await queue.get()) is not None:
                inventory.settle(change, await copier.copy(change))

        try:
            async with asyncio.TaskGroup() as workers:
                for _ in range(COPIES_AT_ONCE):
                    workers.create_task(work())
                while (batch := await asyncio.to_thread(self._next_batch, batches)) is not None:
                    for change in batch:
                        await queue.put(change)
                for _ in range(COPIES_AT_ONCE):
                    await queue.put(None)
        except ExceptionGroup as group:
            raise group.exceptions[0] from None

    def _next_batch(self, batches: Iterator[list[Change]]) -> list[Change] | None:
        batch = next(batches, None)
        if any(change.may_exist for change in batch or ()):  # the volume may have been emptied since the pass began
            open_source(self._kept.stores, self._kept.state)
        return batch
