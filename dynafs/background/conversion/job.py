"""The `conversion` job: re-encodes one node's stored chunks after erasure coding (the *code*) was turned on or off.

The job takes the pieces in the wrong form segment by segment (`backlog`), converts several at a time (`piece`), and has
compaction free their space. Once the code is off and no member has a fragment, it proposes a ring without holders.

The conversion of one piece is a `Move`. A `Window` runs moves concurrently, and limits how much is in flight.
"""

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
from dynafs.cluster.jobs.job import UNLIMITED, Job, JobRegistry
from dynafs.cluster.jobs.window import Move, Window
from dynafs.cluster.membership import RingConsensus
from dynafs.cluster.membership.cluster import Cluster
from dynafs.cluster.replica.fragments import END
from dynafs.config import HealingSettings
from dynafs.core.ring.fragments import DATA_SLOTS, SLOTS, slot_of, stripe_of
from dynafs.core.ring.view import RingView
from dynafs.core.wire.messages.chunks import PieceRange
from dynafs.core.wire.messages.fragments import ListFragments
from dynafs.local.observe import metrics
from dynafs.local.ports import Store, StoredChunk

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
        self._woken_s = self._cluster.loop.time()
        if state.newest.code != self._code:
            self.left_bytes = None
        if state.has_used_code:
            # Each node starts after a different delay. Otherwise, with a short backlog, all owners of a chunk would
            # send its fragments at once.
            nodes = self._cluster.view.nodes
            me = self._cluster.me
            turn = nodes.index(me) / len(nodes) if me in nodes else 0.0
            self.job.run_soon(self._settings.anti_entropy_after_return_s * (0.5 + turn))

    async def _run(self, job: Job) -> None:
        """Convert the backlog if the ring is stable, and schedule another run while work may be left."""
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
                job.run_soon(self._retry_delay_s(began_s))

    def _retry_delay_s(self, began_s: float) -> float:
        """Return the pause after a run that has converted nothing.

        The pause equals the time since the last `wake`, so it roughly doubles with each retry, beginning at
        `anti_entropy_after_return_s`. It stops growing at `handoff_interval_s`. A slow run raises that cap to
        `IDLE_FACTOR` times its duration, but not beyond `IDLE_S_MAX`.
        """
        loop = self._cluster.loop
        slow_run_cap_s = min(IDLE_FACTOR * (loop.time() - began_s), IDLE_S_MAX)
        cap_s = max(slow_run_cap_s, self._settings.handoff_interval_s)
        backoff_s = max(loop.time() - self._woken_s, self._settings.anti_entropy_after_return_s)
        return min(backoff_s, cap_s)

    async def _convert_all(self, job: Job, view: RingView) -> None:
        """Build the backlog and work through it. After a change of the code, close the open segments first."""
        if self._code != view.ring.code:
            # Otherwise the new form would be appended to the old one, and keep its space from being freed.
            for usage in await segment_usage(self._store, job):
                if usage.is_open:
                    await self._store.close_segment(usage.number)
            self._code = view.ring.code
        with closing(Backlog(job, self._store, view)) as backlog:
            await self._work_through(job, view, backlog)

    async def _work_through(self, job: Job, view: RingView, backlog: Backlog) -> None:
        """Convert the backlog segment by segment. Stop if the ring changes."""
        async for pieces in backlog.by_segment(self._cluster.is_up):
            bytes_by_outcome = await self._convert_segment(job, view, pieces, backlog)
            if bytes_by_outcome[Outcome.CONVERTED]:
                await self._compactor.free_soon(bytes_by_outcome[Outcome.CONVERTED])
            if self._cluster.view is not view:
                return
            # Tell the backlog which segments need another run, and which chunks stay whole and need no second look.
            has_failures = bytes_by_outcome.total() < sum(piece.stored_bytes for piece in pieces)
            if bytes_by_outcome[Outcome.PENDING] or bytes_by_outcome[Outcome.ORPHANED] or has_failures:
                backlog.note_unsettled(pieces[0].segment)
            if bytes_by_outcome[Outcome.COMPRESSIBLE]:
                await backlog.note_examined(pieces[-1])
        self._show(view, backlog)

    async def _convert_segment(
        self, job: Job, view: RingView, pieces: Sequence[StoredChunk], backlog: Backlog
    ) -> Counter[Outcome]:
        """Convert the pieces of one segment, and return their stored bytes by outcome. Failed pieces are left out."""
        # Each move adds its piece to this counter when the window runs it.
        bytes_by_outcome = Counter[Outcome]()
        remaining = self._moves(view, pieces, backlog, bytes_by_outcome)
        # One piece is tried alone first. If it fails or stays pending, reading the others ahead would be a waste.
        trial = islice(remaining, 1)
        await self._window.run(job, trial)
        has_trial_succeeded = bytes_by_outcome[Outcome.CONVERTED] or bytes_by_outcome[Outcome.COMPRESSIBLE]
        if has_trial_succeeded:
            await self._read_ahead(job, pieces)
        # The rest run in batches that fit the free space. Taking the first move of a batch shows whether any is left.
        while (first := next(remaining, None)) is not None:
            batch = self._fitting(chain([first], remaining))
            await self._window.run(job, batch)
        return bytes_by_outcome

    async def _read_ahead(self, job: Job, pieces: Sequence[StoredChunk]) -> None:
        """Load pieces into the page cache in one sweep. They are converted in another order, with syncs in between."""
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
            room_bytes -= move.memory_bytes
            if room_bytes <= 0:
                return

    def _show(self, view: RingView, backlog: Backlog) -> None:
        """Publish the size of the backlog, unless the ring has changed."""
        if self._cluster.view is view:
            self.left_bytes = backlog.size_bytes
            metrics.conversion_left_bytes.set(backlog.size_bytes)

    def _moves(
        self, view: RingView, pieces: Sequence[StoredChunk], backlog: Backlog, bytes_by_outcome: Counter[Outcome]
    ) -> Iterator[Move]:
        """Yield the conversion of each piece as a `Move`, a task that the window runs beside others.

        bytes_by_outcome: each conversion that ends without an error adds the stored size of its piece here.
        """
        # Converting one fragment also drops this node's other fragments of the stripe. Without the lock, each of them
        # would have the same whole copies verified again.
        stripe_locks = WeakValueDictionary[bytes, asyncio.Lock]()

        async def convert(piece: StoredChunk) -> int:
            async with stripe_locks.setdefault(stripe_of(piece.chunk_id), asyncio.Lock()):
                outcome = await self._pieces.convert(view, piece)
            bytes_by_outcome[outcome] += piece.stored_bytes
            self.job.status.items += 1
            if outcome is Outcome.CONVERTED:
                self.job.status.mended += 1
            if outcome is not Outcome.PENDING:
                # Not left to the window, which counts failures too: a job that waits would seem to be nearly done.
                self.job.progress.advance(piece.size_bytes)
                backlog.size_bytes -= piece.size_bytes
            return piece.size_bytes

        for piece in sorted(pieces, key=partial(self._sort_key, view)):
            if self._cluster.view is not view:
                return
            self._show(view, backlog)
            # With the code off, the piece is a fragment of a larger chunk. Both forms are in memory at once.
            chunk_bytes = piece.size_bytes * (1 if view.is_coding else DATA_SLOTS)
            yield Move(work=partial(convert, piece), size_bytes=piece.size_bytes, memory_bytes=2 * chunk_bytes)

    def _sort_key(self, view: RingView, piece: StoredChunk) -> int:
        """Return a sort key that differs between the nodes with pieces of a chunk.

        Their segments are in about the same order, so they would otherwise all send the same bytes at the same time.
        """
        if view.is_coding:
            # This is the node's rank among the owners, or the rank after them if it is no owner.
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
                request = ListFragments(after, END, view.version, omits_remnants=True)
                answer = await self._cluster.call(node, request, is_bulk=True)
                if listed_ids(request, answer.message, answer.body) or answer.message.is_refilling:
                    return
                after = answer.message.end
        if self._cluster.view is view:
            await self._consensus.propose(view.state.without_holders())
