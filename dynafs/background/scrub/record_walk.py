"""The walk: a node goes through all its records and repairs what hash trees do not show.

Problem: trees compare which records and chunks exist. They do not show whether a chunk has its references, whether a
tombstone may be removed, or whether a record is stored on a node that does not own it.

Rule: a node walks its records in key order, a page at a time. It creates hints for records that other nodes own and
proposes old tombstones for removal. For files of which it is the first owner that is up, it confirms the references at
the owners of their chunks, and sends a verified copy to owners that lack one; likewise for fragments. It works on many
files of a page at once, so that they share round trips and syncs. It also finishes the notes of versioned files.

Records that need none of this are dropped where they are read, once their checksum is verified. A routine walk looks
for strays only in partitions whose tree is not empty, and reads only the `shortlist` of an unchanged store. A requested
walk relies on no tree.

Alternatives: references could have a hash tree of their own. But what matters is that a reference was confirmed
recently, and a tree would not show that.

Tested in the simulator: all owners must agree within a bounded time after every fault, before any read.
"""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from functools import partial

import msgspec
from blake3 import blake3

from dynafs.background.garbage_collection.tombstones import TombstoneReaper
from dynafs.background.hinted_handoff.job import Handoff
from dynafs.background.repair.cold_rows import load_rows
from dynafs.background.repair.transfer import MissingCopy, Transfers
from dynafs.background.scrub.bulk_confirmation import BulkConfirmation
from dynafs.background.scrub.future_files import FutureFiles
from dynafs.background.scrub.histories import HistoryRepair
from dynafs.background.scrub.shortlist import KEYS_MAX, Shortlist
from dynafs.causality.stamp import hybrid_time
from dynafs.contents.files import FileReader
from dynafs.contents.references import all_chunk_ids, by_owner, may_be_coded
from dynafs.coordinator.stripes.presence import ask_holders
from dynafs.errors import DynafsError, StoreCorrupt
from dynafs.files import Version
from dynafs.files.name import file_key
from dynafs.jobs.job import UNLIMITED, Job, JobRegistry
from dynafs.jobs.logbook import Entry
from dynafs.jobs.schedule import SOON_S_MAX
from dynafs.jobs.tasks import gather_bounded
from dynafs.jobs.window import Move, Window
from dynafs.membership.cluster import Cluster
from dynafs.ports import Clock, Store
from dynafs.ring import LEAF_COUNT, file_hash, leaves_per_partition
from dynafs.ring.view import RingView
from dynafs.storage.index.merkle import RECORDS
from dynafs.storage.index.stored import decode_stored, stored_record
from dynafs.wire.messages.chunks import StoreChunk
from dynafs.wire.messages.references import ConfirmReferences
from dynafs.wire.messages.replies import states_of
from dynafs.wire.records import check_record, may_need_upkeep

#: Records that are visited together.
PAGE_RECORDS = 128
#: This many times as many are read at once to find them.
SIFTED_PAGES = 4
#: Files repaired at the same time. Each may hold a page of its manifest.
FILES_AT_ONCE = 64


class WalkPosition(msgspec.Struct, frozen=True):
    """after: the last key that an unfinished walk has visited. ring_version: at its start."""

    after: bytes = b""
    ring_version: int = 0


@dataclass(slots=True)
class _Work:
    """What this node has to do for a page of records, by key."""

    strays: list[bytes] = field(default_factory=list)
    tombstones: list[bytes] = field(default_factory=list)
    noted: set[bytes] = field(default_factory=set)
    files: list[tuple[bytes, Version]] = field(default_factory=list)


def _is_wanted(view: RingView, strays: frozenset[int], key: bytes, data: bytes) -> bool:
    return may_need_upkeep(data) or (bool(strays) and view.partition_of(file_hash(key)) in strays)


def _is_any(_key: bytes, _data: bytes) -> bool:
    return True


def _digest(sums: Sequence[bytes]) -> bytes:
    return blake3(b"".join(sums)).digest(16)


def _position(job: Job) -> WalkPosition:
    try:
        return msgspec.msgpack.decode(job.position, type=WalkPosition)
    except msgspec.DecodeError:
        # Empty, or damaged. A walk from the start is always right.
        return WalkPosition()


def last_walk_ms(entry: Entry | None) -> int:
    """Return the wall-clock time at which a walk last saved its position or ended, 0 if none has."""
    return 0 if entry is None else entry.advanced_ms or entry.finished_ms


class RecordWalk:
    """Walks one node's records in the background."""

    def __init__(
        self,
        cluster: Cluster,
        store: Store,
        handoff: Handoff,
        reaper: TombstoneReaper,
        files: FileReader,
        transfers: Transfers,
        clock: Clock,
        jobs: JobRegistry,
        interval_s: float,
        histories: HistoryRepair,
        check_window: Window,
        future: FutureFiles,
        shortlist: Shortlist,
    ) -> None:
        """check_window: for confirmations, which restore no copy and must not hold up the moves that do."""
        self._cluster = cluster
        self._store = store
        self._future = future
        self._handoff = handoff
        self._reaper = reaper
        self._histories = histories
        self._files = files
        self._transfers = transfers
        self._window = transfers.window
        self._clock = clock
        self._interval_s = interval_s
        self._check_window = check_window
        self.job = jobs.add("walk", self._walk, interval_s, UNLIMITED, within_s=interval_s)
        self._shortlist = shortlist
        self._bulk = BulkConfirmation(cluster, check_window, self.job)
        #: whether the first walk since the start has left tombstones because a member was down
        self._awaits_members = False

    def resume(self, delay_s: float) -> None:
        """Walk ahead of other jobs after a start, if a walk is due. delay_s: time for peers to connect."""
        schedule = self.job.schedule
        if self._future.is_expected or schedule.is_catching_up or not schedule.entry.finished_ms:
            self.job.run_soon(delay_s)

    def on_peer_up(self) -> None:
        """Repeat a first walk that came too early. Else a node that starts first each day would keep its tombstones."""
        if self._awaits_members and self._are_all_up():
            self._awaits_members = False
            self.job.run_soon(SOON_S_MAX)

    def _are_all_up(self) -> bool:
        return all(map(self._cluster.is_up, self._cluster.others))

    def align_while_idle(self, stored_max: Callable[[], int]) -> None:
        """Walk together with the other nodes while no records are written. Each walk makes all disks write, so in a
        large cluster none could rest otherwise. stored_max: returns the hybrid time of the newest stored record."""
        idle_ms = round(1000 * self._interval_s / 2)
        self.job.align_while(lambda: stored_max() < hybrid_time(self._clock.wall_ms() - idle_ms))

    async def _walk(self, job: Job) -> None:
        """Finish an interrupted walk, or make a new one. Failures are noted and retried in the next walk."""
        position = _position(job)
        view = self._cluster.view
        # An operator expects a whole walk, and under another ring the visited records may have other owners.
        after = b"" if job.is_requested or position.ring_version != view.version else position.after
        await self._try(self._future.begin())
        sums = await self._partition_sums(view)
        may_be_short = not (job.is_requested or after or self._future.is_suspected or self._with_strays(view, sums))
        if may_be_short and (keys := self._shortlist.keys(_digest(sums))) is not None:
            await self._visit_listed(keys)
        else:
            keys = await self._visit_all(after, view.version)
            is_complete = not after and sums == await self._partition_sums(view)
            await self._try(self._shortlist.replace(_digest(sums), keys if is_complete else None))
        await self._future.notice_jump()
        await job.save_end()
        await self._try(self._future.finish())

    async def _partition_sums(self, view: RingView) -> list[bytes]:
        span = leaves_per_partition(view.partition_count)
        return await self._store.tree_sums(RECORDS, range(0, LEAF_COUNT, span), span)

    def _with_strays(self, view: RingView, sums: Sequence[bytes] | None) -> frozenset[int]:
        """Return the partitions of other nodes that have records here. sums: None to distrust the tree."""
        foreign = (one for one in range(view.partition_count) if self._cluster.me not in view.owners_of(one))
        return frozenset(one for one in foreign if sums is None or any(sums[one]))

    async def _visit_listed(self, keys: Sequence[bytes]) -> None:
        self.job.progress.begin("records", len(keys))
        for start in range(0, len(keys), PAGE_RECORDS):
            await self.job.step()
            await load_rows(self._store.load_records, some := keys[start : start + PAGE_RECORDS])
            await self._visit([(key, data) for key in some if (data := self._store.read_record(key))])
            self.job.status.items += len(some)
            self.job.progress.advance(len(some))

    async def _visit_all(self, start: bytes, ring_version: int) -> list[bytes]:
        """Read all records after a key. Return the keys for the shortlist, until they are too many."""
        job = self.job
        keys: list[bytes] = []
        view = None
        strays = frozenset[int]()
        job.progress.begin("records", self._store.estimated_rows("records"))
        after: bytes | None = start
        while after is not None:
            await job.step()
            if view is not self._cluster.view:
                view = self._cluster.view
                strays = self._with_strays(view, None if job.is_requested else await self._partition_sums(view))
            is_counting = self._future.is_suspected
            is_wanted = _is_any if is_counting else partial(_is_wanted, view, strays)
            page = await self._store.sift_records(after, SIFTED_PAGES * PAGE_RECORDS, is_wanted, PAGE_RECORDS)
            if is_counting:
                self._future.count(page.rows)
            if len(keys) <= KEYS_MAX:
                keys += [key for key, data in page.rows if may_need_upkeep(data)]
            await self._visit(page.rows)
            job.status.items += page.read_count
            job.progress.advance(page.read_count)
            after = page.after
            if after is not None:
                await self._future.notice_jump()
                await job.save_position(msgspec.msgpack.encode(WalkPosition(after, ring_version)))
        return keys

    async def _visit(self, rows: Sequence[tuple[bytes, bytes]]) -> None:
        """Do what some records need. They may have changed since, so each repair reads its record again."""
        work = self._triage(rows)
        strays = await self._handoff.drop_held(work.strays)
        if len(strays) < len(work.strays):
            self.job.note_repair()
        hints = (self._try(self._handoff.hint_record(key)) for key in strays)
        await gather_bounded(hints, min(len(strays), FILES_AT_ONCE))
        await load_rows(self._store.load_records, work.tombstones)
        if work.tombstones and not self.job.status.runs and not self._are_all_up():
            self._awaits_members = True
        await self._try(self._reaper.reap(work.tombstones))
        keys = sorted(await self._bulk.unsettled(work.files) | work.noted)
        await load_rows(self._store.load_records, keys)
        await gather_bounded(map(self._repair_file, keys), min(len(keys), FILES_AT_ONCE))

    def _triage(self, rows: Sequence[tuple[bytes, bytes]]) -> _Work:
        cluster = self._cluster
        work = _Work()
        for key, data in rows:
            place = file_hash(key)
            if cluster.me not in cluster.owners(place):
                work.strays.append(key)
                continue
            try:
                if cluster.first_live_owner(place) != cluster.me:
                    decode_stored("record", check_record, data)
                    continue
                record = stored_record(data)
            except StoreCorrupt as error:
                self.job.note(error)
                continue
            if self._reaper.is_old_tombstone(record.versions):
                work.tombstones.append(key)
            if any(one.history is not None and one.history.note is not None for one in record.versions):
                work.noted.add(key)
            else:
                work.files += [(key, version) for version in record.files]
        return work

    async def _try(self, work: Awaitable[object]) -> None:
        try:
            await work
        except DynafsError as error:
            self.job.note(error)

    async def _repair_file(self, key: bytes) -> None:
        if self._cluster.first_live_owner(file_hash(key)) != self._cluster.me:
            return
        try:
            record = stored_record(self._store.read_record(key))
            await self._try(self._histories.finish_note(key, record.newest))
            for version in record.files:
                async for ids in all_chunk_ids(self._files, key, version):
                    await self._repair_copies(file_key(key), version, ids)
        except DynafsError as error:
            self.job.note(error)

    async def _repair_copies(self, key: bytes, version: Version, ids: Sequence[bytes]) -> None:
        """Confirm the version's references at the owners of its chunks, and send copies to owners that lack one."""
        lacks: list[MissingCopy] = []

        async def confirm(node: str, some: Sequence[bytes]) -> int:
            answer = await self._cluster.call(node, ConfirmReferences(b"".join(some), version.upload_id, key))
            states = zip(some, states_of(answer.message, len(some)), strict=True)
            lacks.extend(MissingCopy(node, one, version.upload_id, key) for one, state in states if state != "present")
            return 0

        owners = [(node, some) for node, some in by_owner(self._cluster, ids) if self._cluster.is_up(node)]
        await self._check_window.run(self.job, (Move(partial(confirm, *one)) for one in owners))
        size_bytes = version.manifest.chunk_size_bytes if version.manifest else 0
        if lacks and self._cluster.view.has_holders and may_be_coded(version):
            coded = await self._repair_stripes(key, version.upload_id, lacks, min(size_bytes, version.size_bytes))
            lacks = [one for one in lacks if one.chunk_id not in coded]
        sends = (
            Move(partial(self._transfers.send_chunk, self.job, one), min(size_bytes, version.size_bytes))
            for one in lacks
        )
        await self._window.run(self.job, sends)

    async def _repair_stripes(
        self, key: bytes, upload_id: bytes, lacks: Sequence[MissingCopy], size_bytes: int
    ) -> set[bytes]:
        """Confirm the references at the holders of chunks that some owner lacks, and rebuild missing fragments. Return
        the chunks that need no whole copies from the walk. size_bytes: of a chunk."""
        confirm = partial(ConfirmReferences, upload_id=upload_id, key=key)
        ask = partial(ask_holders, self._cluster, [one.chunk_id for one in lacks], confirm)
        stripes = await self._check_window.call(self.job, ask)
        coded = {chunk_id: stripe.lacking for chunk_id, stripe in stripes.items() if stripe.is_decodable}
        send = partial(self._transfers.send_fragments, self.job)
        sends = (
            Move(partial(send, StoreChunk(chunk_id, upload_id, key), places), size_bytes, 2 * size_bytes)
            for chunk_id, places in coded.items()
            if places
        )
        await self._window.run(self.job, sends)
        return set(coded)
