"""One step of a census: the count of a range of keys, for this node's census or for a peer's."""

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial

import msgspec

from dynafs.admin.census.census_report import CensusReport
from dynafs.admin.census.copy_count import CopyCount
from dynafs.admin.census.record_scans import KeyRange, held_records
from dynafs.background.garbage_collection.accepted_losses import is_accepted
from dynafs.cluster.jobs.job import REQUESTED_SHARE_MIN, STEP_PAUSE_S_MAX
from dynafs.cluster.jobs.throttle import Throttle
from dynafs.cluster.membership.cluster import Cluster
from dynafs.cluster.membership.reports import report_answer
from dynafs.core.wire.messages.operations import CountCopies, Report
from dynafs.errors import Overloaded, RemoteProtocolError, RingChanged
from dynafs.local.peers.dispatcher import Dispatcher
from dynafs.local.ports import Answer, Facts
from dynafs.objects.contents.files import ReplicatedFiles

#: Records counted before the event loop serves other tasks.
TURN_RECORDS = 256
#: The same if all their chunks are read.
DEEP_TURN_RECORDS = 64
#: After this time a step ends with its current turn, so that the census shows progress and can be paused.
STEP_S = 5.0
#: Of a step at a peer. One turn of a deep census may read many large files.
TIMEOUT_S = 600.0
#: Steps that a node takes for its peers at the same time.
SERVED_MAX = 4


class Counted(msgspec.Struct):
    """The result of one step of counting.

    imperfect: the owners with missing copies, by partition.
    paused_s: the time spent waiting for missing copies.
    after: the key after which to continue, or None if the range is finished.
    """

    report: CensusReport
    imperfect: dict[int, set[str]] = {}
    records: int = 0
    paused_s: float = 0.0
    after: bytes | None = None


_decoder = msgspec.msgpack.Decoder(Counted)


class RangeCounter:
    """Takes steps here, and requests them from peers."""

    def __init__(self, cluster: Cluster, files: ReplicatedFiles, throttle: Throttle, facts: Facts) -> None:
        self._is_accepted = partial(is_accepted, facts)
        self._cluster = cluster
        self._files = files
        self._throttle = throttle
        self._served = asyncio.Semaphore(SERVED_MAX)

    def register(self, dispatcher: Dispatcher) -> None:
        """Answer peers that take a census."""
        dispatcher.register(CountCopies, lambda _, request, _body: self._serve(request))

    async def count(self, request: CountCopies, give_way: Callable[[], Awaitable[None]]) -> Counted:
        """Count the copies in a range of keys, until the range ends or the time for one step is up.

        give_way: awaited before each batch of records.
        """
        report = CensusReport(self._cluster.ring.n, request.is_deep, silent=dict(request.silent))
        count = CopyCount(self._cluster, self._files, report, request.paused_s, self._is_accepted)
        counted = Counted(report, count.imperfect)
        until_s = self._cluster.loop.time() + STEP_S
        turn_records = DEEP_TURN_RECORDS if request.is_deep else TURN_RECORDS
        async for files in held_records(self._cluster, KeyRange(request.after, request.last), report.silent):
            for start in range(0, len(files), turn_records):
                turn = files[start : start + turn_records]
                await give_way()
                await count.count_files(turn)
                counted.records += len(turn)
                await asyncio.sleep(0)
                if self._cluster.loop.time() >= until_s:
                    counted.after = turn[-1][0]
                    break
            if counted.after is not None:
                break
        await count.settle()
        counted.paused_s = count.paused_s - request.paused_s
        return counted

    async def count_at(self, node: str, request: CountCopies) -> Counted:
        """Have a peer take a step. Raises DynafsError."""
        answer = await self._cluster.call(node, request, is_bulk=True, timeout_s=TIMEOUT_S)
        try:
            return _decoder.decode(answer.body)
        except (msgspec.DecodeError, UnicodeDecodeError) as error:
            raise RemoteProtocolError(f"the counts of {node} cannot be decoded: {error}") from None

    async def _serve(self, request: CountCopies) -> Answer[Report]:
        if request.ring_version != self._cluster.view.version:
            raise RingChanged(self._cluster.view.version)
        if self._served.locked():
            raise Overloaded(f"this node takes part in {SERVED_MAX} censuses already")
        now_s = self._cluster.loop.time
        resumed_s = now_s()

        async def give_way() -> None:
            nonlocal resumed_s
            worked_s = now_s() - resumed_s
            share = max(self._throttle.share(), REQUESTED_SHARE_MIN)
            await asyncio.sleep(min(worked_s / share - worked_s, STEP_PAUSE_S_MAX))
            resumed_s = now_s()

        async with self._served:
            return report_answer(await self.count(request, give_way))
