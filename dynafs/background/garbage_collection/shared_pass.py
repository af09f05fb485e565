"""The shared pass: a member reads its records once for all collectors that are scanning.

Before a collector removes chunks, it pages through every member's *uses*: the chunk ids that the versions in that
member's records list. This module serves those requests.

Problem: if each collector reads every member's records, a node's work grows with the size of the cluster.

Rule: requests are answered in batches, like writes in a group commit. A batch reads on from the lowest cursor of its
requests, and each request gets the uses after its own cursor and in its own partitions. So a collector that is behind
catches up, and then they advance together. **A batch is closed before its first read, and nothing that it read is
kept.** Each reply is therefore as fresh as if the collector had scanned alone, and any request can be repeated.

Before a batch, the member waits for the collectors of the last one. If one stays away, the others go on without it.
The member reads more slowly while its clients' requests are slow (`Throttle`). If all requests of a batch are
*routine*, which means not urgent, it also keeps to the node's small `Budget` for routine background work.

A batch ends after a second, or when a reply is full. The replies that a node holds take about 4 MiB in each direction;
each can exceed its share by the ids of one record or manifest page.

Alternatives: a stored result of a pass grows with the node's data, and is too old for any collector that asks later.
Sending the candidates to the members would make each of them hold those of the whole cluster.

Tested by the scenarios in `sim.scenarios.shared_scans`.
"""

import asyncio
import math
from collections.abc import Sequence
from contextlib import aclosing, suppress
from dataclasses import dataclass, field
from functools import partial

import msgspec

from dynafs.background.garbage_collection.scan_schedule import ScanSchedule
from dynafs.background.garbage_collection.use_reader import UseReader
from dynafs.cluster.jobs.budget import Allowance, Budget
from dynafs.cluster.jobs.throttle import Throttle
from dynafs.cluster.membership.cluster import Cluster
from dynafs.cluster.replica.fence import Fence
from dynafs.cluster.replica.hints import HintBook
from dynafs.core.files.manifest import split_ids
from dynafs.core.ring.keyspace import partition_of
from dynafs.core.wire.messages.scans import END_KEY, Cursor, ScannedUses, ScanUses, Use, checked_partitions
from dynafs.errors import RingBehind
from dynafs.local.observe.supervision import cancel_and_wait, outcome_of, supervised
from dynafs.local.peers.dispatcher import Dispatcher
from dynafs.local.ports import Answer

#: Divided by the number of nodes, this is the size limit of a reply. That bounds both what a member sends and what a
#: collector receives at once. A reply may exceed its limit by the ids of one record or manifest page.
REPLIES_SIZE_BYTES_MAX = 4 << 20
#: Memory for a use, without its key and ids.
USE_SIZE_BYTES = 160
#: How long a member waits for a collector, in units of the schedule's slack: enough to repeat a lost request.
PATIENCE_SLACKS = 8
#: Work after which client requests get their turn.
TURN_S = 0.002


@dataclass(eq=False, slots=True)
class _Pending:
    """A collector's request, and its reply so far.

    partitions: the partitions whose chunk ids it wants.
    after: its cursor in this node's records, which advances when a batch is read.
    stop: the key at which its range ends.
    """

    peer: str
    partitions: set[int]
    after: Cursor
    stop: bytes
    is_routine: bool
    done: asyncio.Future[None]
    uses: list[Use] = field(default_factory=list)
    size_bytes: int = 0


class _Batch:
    """Distributes uses to the requests that they concern."""

    def __init__(self, requests: Sequence[_Pending], partition_count: int, reply_size_bytes_max: int) -> None:
        self._partition_count = partition_count
        self._size_bytes_max = reply_size_bytes_max
        self._by_partition: dict[int, list[_Pending]] = {}
        for request in requests:
            for partition in request.partitions:
                self._by_partition.setdefault(partition, []).append(request)
        self.is_full = False

    def add(self, cursor: Cursor, use: Use) -> None:
        """Add the ids of a use to the replies."""
        shares: dict[_Pending, list[bytes]] = {}
        for chunk_id in split_ids(use.ids):
            for request in self._by_partition.get(partition_of(chunk_id, self._partition_count), ()):
                shares.setdefault(request, []).append(chunk_id)
        for request, share in shares.items():
            # A collector that is ahead of the batch has this use already.
            if cursor > request.after:
                ids = b"".join(share)
                request.uses.append(Use(use.key, use.upload_id, ids))
                request.size_bytes += USE_SIZE_BYTES + len(use.key) + len(ids)
                self.is_full |= request.size_bytes >= self._size_bytes_max


class SharedPass:
    """Tells collectors which chunks the records of one node list."""

    def __init__(
        self,
        cluster: Cluster,
        reader: UseReader,
        fence: Fence,
        hints: HintBook,
        schedule: ScanSchedule,
        throttle: Throttle,
        budget: Budget,
    ) -> None:
        self._cluster = cluster
        self._reader = reader
        self._fence = fence
        self._hints = hints
        self._schedule = schedule
        self._throttle = throttle
        self._now_s = budget.clock.monotonic_s
        self._budget = budget
        #: paces the current pass by the budget. It has no deadline: a late collector ends the pacing by `is_routine`.
        self._allowance = Allowance(budget, math.inf)
        self._waiting: list[_Pending] = []
        #: collectors that will ask again
        self._expected_peers: set[str] = set()
        #: set when the last of them has asked
        self._all_here = asyncio.Event()
        #: how often the next batch has waited for them, for `ScanSchedule.slack_s` each time
        self._wait_count = 0
        self._task: asyncio.Task[None] | None = None

    def register(self, dispatcher: Dispatcher) -> None:
        """Register the handler."""
        dispatcher.register(ScanUses, self._serve)

    async def close(self) -> None:
        """Stop reading."""
        await cancel_and_wait(self._task)

    async def _serve(self, peer: str, request: ScanUses, body: bytes | bytearray) -> Answer[ScannedUses]:
        """Add a collector's request to the next batch, and reply when that batch is read."""
        self._check(request.ring_version)
        partitions = checked_partitions(body, self._cluster.view.partition_count)
        done = self._cluster.loop.create_future()
        pending = _Pending(peer, partitions, request.after, request.stop, request.is_routine, done)
        self._waiting.append(pending)
        self._expected_peers.discard(peer)
        if not self._expected_peers:
            self._all_here.set()
        if self._task is None or self._task.done():
            self._task = supervised("shared pass", self._run)
        await pending.done
        # The ring or the disk may have changed during the reads. The handoff token is also read only now, so that the
        # collector notices if a record has moved to another node meanwhile.
        self._check(request.ring_version)
        return Answer(ScannedUses(pending.after, self._hints.handoff_token), msgspec.msgpack.encode(pending.uses))

    def _check(self, ring_version: int) -> None:
        """Raise an error unless this node has all its records, and the same ring version as the collector."""
        self._fence.check_all_held()
        self._fence.check(ring_version)
        if ring_version != (current := self._cluster.view.version):
            # By an outdated ring, a manifest page that has moved would count as lost.
            raise RingBehind(f"request sent by ring version {ring_version}, this node has {current}", version=current)

    async def _run(self) -> None:
        """Answer batches of requests until none is waiting."""
        while self._waiting:
            is_ready = await self._wait_for_collectors()
            requests = [request for request in self._waiting if not request.done.done()]
            self._waiting = []
            # While some collectors are absent, the others get empty replies, so that their requests do not time out.
            error = None
            if is_ready and requests:
                error = await outcome_of(partial(self._read, requests))
            for request in requests:
                if request.done.done():
                    continue
                if error is not None:
                    request.done.set_exception(error)
                    continue
                request.done.set_result(None)
                # A range that stops before `END_KEY` is followed by a second range.
                will_ask_again = request.after.key < END_KEY or request.stop < END_KEY
                if will_ask_again:
                    self._expected_peers.add(request.peer)
            self._expected_peers -= {request.peer for request in self._waiting}

    async def _wait_for_collectors(self) -> bool:
        """Wait a little for more requests; return whether the next batch should begin."""
        if self._expected_peers:
            self._all_here.clear()
            with suppress(TimeoutError):
                async with asyncio.timeout(self._schedule.slack_s):
                    await self._all_here.wait()
            self._wait_count += 1
            if self._expected_peers and self._wait_count < PATIENCE_SLACKS:
                return False
        self._expected_peers = set()
        self._wait_count = 0
        # Collectors ask just before the agreed start of a scan. Wait for it, so that all are in one batch.
        await self._schedule.wait_to_read()
        return True

    async def _read(self, requests: Sequence[_Pending]) -> None:
        """Read records into the replies, until one is full or it is time to answer. Raises DynafsError."""
        view = self._cluster.view
        cursor, stop = _hindmost(requests)
        batch = _Batch(requests, view.partition_count, REPLIES_SIZE_BYTES_MAX // len(view.nodes))
        began_s = self._now_s()
        resumed_s = began_s
        deadline_s = began_s + self._cluster.limits.scan_page_s
        is_routine = all(request.is_routine for request in requests)
        if cursor == Cursor(b""):  # a new pass begins
            self._allowance = Allowance(self._budget, math.inf)
        self._allowance.begin_step()
        async with aclosing(self._reader.uses_after(cursor)) as steps:
            async for cursor, uses in steps:
                for use in uses:
                    batch.add(cursor, use)
                now_s = self._now_s()
                if now_s >= deadline_s or batch.is_full or cursor.key >= stop:
                    break
                if now_s - resumed_s >= TURN_S:
                    # Work only for the throttle's share of the time: at a quarter, rest three times as long.
                    pause_s = (now_s - resumed_s) * (1 / self._throttle.share() - 1)
                    if is_routine:
                        pause_s = max(pause_s, self._allowance.end_step())
                    await asyncio.sleep(min(pause_s, deadline_s - now_s))
                    self._allowance.begin_step()
                    resumed_s = self._now_s()
        for request in requests:
            request.after = max(request.after, cursor)
        # The duration of this scan sets the pause before the next one.
        self._schedule.note_work("member", began_s)


def _hindmost(requests: Sequence[_Pending]) -> tuple[Cursor, bytes]:
    """Return the range of the request that is furthest behind. Reading from there leaves a gap for none."""
    return min((request.after, request.stop) for request in requests)
