"""The job `conversion`: works through a node's backlog, and ends the code once no member has a fragment."""

import asyncio
import math
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import closing
from functools import partial
from itertools import chain, islice
from weakref import WeakValueDictionary

from dynafs.background.compaction.job import Compactor
from dynafs.background.compaction.segment_usage import segment_usage
from dynafs.background.conversion.backlog import Backlog
from dynafs.background.conversion.piece import Outcome, PieceConverter
from dynafs.background.resync.fill import listed_ids
from dynafs.config import HealingSettings
from dynafs.jobs.job import UNLIMITED, Job, JobRegistry
from dynafs.jobs.window import Move, Window
from dynafs.membership import RingConsensus
from dynafs.membership.cluster import Cluster
from dynafs.observe import metrics
from dynafs.ports import Store, StoredChunk
from dynafs.replica.fragments import END
from dynafs.ring.fragments import DATA_SLOTS, SLOTS, slot_of, stripe_of
from dynafs.ring.view import RingView
from dynafs.wire.messages.chunks import PieceRange
from dynafs.wire.messages.fragments import ListFragments

#: After a run that has converted nothing, the pause grows to this multiple of its duration, up to a limit. It starts
#: short, because a peer that had no space may only have been waiting for its compaction.
IDLE_FACTOR = 50
IDLE_S_MAX = 3600.0
#: Bytes in flight, as a part of the space below the hard mark. A holder says that it has room before the pieces of
#: all its peers arrive, and on a small disk a full window from each would take what is left to clients.
FLIGHT_SHARE = 1 / 16
#: What is read ahead of a segment: all of one of the default size.
AHEAD_BYTES_MAX = 256 << 20


class Conversion:
    """Gives one node's chunks the form that the ring asks for. Until a code is first used, it never runs by itself."""

    def __init__(
        self,
        cluster: Cluster,
        consensus: RingConsensus,
        store: Store,
        pieces: PieceConverter,
        window: Window,
        compactor: Compactor,
        jobs: JobRegistry,
        settings: HealingSettings,
    ) -> None:
        self._cluster = cluster
        self._consensus = consensus
        self._store = store
        self._pieces = pieces
        self._window = window
        self._compactor = compactor
        self._settings = settings
        self.job = jobs.add("conversion", self._run, None, UNLIMITED)
        #: size of the pieces that are yet to be converted, None until they are counted for the current code
        self.left_bytes: int | None = None
        #: the code for which the open segments are being written
        self._code = cluster.view.state.ring.code
        self.wake()

    @property
    def obstacle(self) -> str:
        """Why the pieces that are left are not being converted, empty if they are."""
        status = self.job.status
        if status.is_paused:
            return "the job `conversion` is paused"
        is_pending = self.left_bytes and status.state == "idle"
        return status.last_error or ("the rest waits for the next run, or for collection" if is_pending else "")

    def wake(self) -> None:
        """Run soon: the ring or the peers that are up have changed."""
        state = self._cluster.view.state
        self._active_s = self._cluster.loop.time()
        if state.newest.code != self._code:
            self.left_bytes = None
        if state.has_used_code:
            # One after the other: with a short backlog, all owners of a chunk would send its fragments at once.
            nodes = self._cluster.view.nodes
            me = self._cluster.me
            turn = nodes.index(me) / len(nodes) if me in nodes else 0.0
            self.job.run_soon(self._settings.anti_entropy_after_return_s * (0.5 + turn))

    async def _run(self, job: Job) -> None:
        view = self._cluster.view
        loop = self._cluster.loop
        if not view.is_stable or not view.state.has_used_code:
            return
        began_s = loop.time()
        converted_before = job.status.mended
        try:
            await self._convert_all(job, view)
            if view.has_holders and not view.is_coding and self.left_bytes == 0:
                await self._give_up_holders(job, view)
        finally:
            if job.status.mended > converted_before:
                self.wake()
            elif view.has_holders or self.left_bytes != 0:
                idle_s = max(min(IDLE_FACTOR * (loop.time() - began_s), IDLE_S_MAX), self._settings.handoff_interval_s)
                job.run_soon(min(idle_s, max(loop.time() - self._active_s, self._settings.anti_entropy_after_return_s)))

    async def _convert_all(self, job: Job, view: RingView) -> None:
        if self._code != view.ring.code:
            # Otherwise the new form would be appended to the old one, and keep its space from being freed.
            for usage in await segment_usage(self._store, job):
                if usage.is_open:
                    await self._store.close_segment(usage.number)
            self._code = view.ring.code
        with closing(Backlog(job, self._store, view)) as backlog:
            await self._work_through(job, view, backlog)

    async def _work_through(self, job: Job, view: RingView, backlog: Backlog) -> None:
        async for pieces in backlog.by_segment(self._cluster.is_up):
            stored_bytes = Counter[Outcome]()
            moves = self._moves(view, pieces, backlog, stored_bytes)
            # The first one shows whether the conversion has to wait, and would read the others in vain.
            await self._window.run(job, islice(moves, 1))
            if stored_bytes.total() > stored_bytes[Outcome.PENDING]:
                await self._read_ahead(job, pieces)
            for first in moves:
                await self._window.run(job, self._fitting(chain([first], moves)))
            if stored_bytes[Outcome.CONVERTED]:
                await self._compactor.free_soon(stored_bytes[Outcome.CONVERTED])
            if self._cluster.view is not view:
                return
            if stored_bytes[Outcome.PENDING] or stored_bytes.total() < sum(one.stored_bytes for one in pieces):
                backlog.note_unsettled(pieces[0].segment)
            if stored_bytes[Outcome.COMPRESSIBLE]:
                await backlog.note_examined(pieces[-1])
        self._show(view, backlog)

    async def _read_ahead(self, job: Job, pieces: Sequence[StoredChunk]) -> None:
        """Load pieces into the page cache in one sweep. Their turns are in another order, with syncs between them."""
        for piece in pieces:
            if piece.offset - pieces[0].offset < AHEAD_BYTES_MAX:
                await job.step()
                await self._store.prefetch([PieceRange(piece.chunk_id, 0, piece.size_bytes)])

    def _fitting(self, moves: Iterator[Move]) -> Iterator[Move]:
        """Yield as many moves as may be in flight together, at least one."""
        space = self._store.space()
        room_bytes = math.inf if space is None else FLIGHT_SHARE * space.writable_bytes
        for move in moves:
            yield move
            if (room_bytes := room_bytes - move.memory_bytes) <= 0:
                return

    def _show(self, view: RingView, backlog: Backlog) -> None:
        if self._cluster.view is view:
            self.left_bytes = backlog.size_bytes
            metrics.conversion_left_bytes.set(backlog.size_bytes)

    def _moves(
        self, view: RingView, pieces: Sequence[StoredChunk], backlog: Backlog, stored_bytes: Counter[Outcome]
    ) -> Iterator[Move]:
        # The first fragment of a stripe takes the others along. Side by side, each would have all copies read.
        turns = WeakValueDictionary[bytes, asyncio.Lock]()

        async def convert(piece: StoredChunk) -> int:
            async with turns.setdefault(stripe_of(piece.chunk_id), asyncio.Lock()):
                outcome = await self._pieces.convert(view, piece)
            stored_bytes[outcome] += piece.stored_bytes
            self.job.status.items += 1
            if outcome is Outcome.CONVERTED:
                self.job.status.mended += 1
            if outcome is not Outcome.PENDING:
                # Not left to the window, which counts failures too: a job that waits would seem to be nearly done.
                self.job.progress.advance(piece.size_bytes)
                backlog.size_bytes -= piece.size_bytes
            return piece.size_bytes

        for piece in sorted(pieces, key=partial(self._turn, view)):
            if self._cluster.view is not view:
                return
            self._show(view, backlog)
            chunk_bytes = piece.size_bytes * (1 if view.is_coding else DATA_SLOTS)
            yield Move(partial(convert, piece), piece.size_bytes, 2 * chunk_bytes)

    def _turn(self, view: RingView, piece: StoredChunk) -> int:
        """Return a rank that differs between the nodes with pieces of a chunk. Their segments are in about the same
        order, so they would otherwise all send the same bytes at the same time."""
        if view.is_coding:
            return (*view.owners(piece.chunk_id), self._cluster.me).index(self._cluster.me)
        return (slot_of(piece.chunk_id) + stripe_of(piece.chunk_id)[-1]) % SLOTS

    async def _give_up_holders(self, job: Job, view: RingView) -> None:
        """Propose the ring without holders if no member has a fragment, or can still get one. Raises DynafsError."""
        if not self._cluster.is_member:
            return
        for node in view.nodes:
            after = b""
            while after < END:
                await job.step()
                request = ListFragments(after, END, view.version)
                answer = await self._cluster.call(node, request, is_bulk=True)
                if listed_ids(request, answer.message, answer.body) or answer.message.is_refilling:
                    return
                after = answer.message.end
        if self._cluster.view is view:
            await self._consensus.propose(view.state.without_holders())
