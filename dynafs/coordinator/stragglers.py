"""Stragglers: owners that are still receiving chunks whose writes have already met their quorum.

Problem: such a chunk keeps its memory until the last owner has it. One owner behind a slow link would fill the send
budget, and every upload would go at its pace.

Rule: these chunks get a share of the budget. Beyond it, the newest copies for an owner that is late are not sent. A
node that has acknowledged the chunk stores a hint instead, and hands its copy over at the pace of the link. If none can
store the hint, anti-entropy finds the gap.

Tested in the simulator, with one node behind a slow link.
"""

import asyncio
from collections.abc import Iterator
from functools import partial
from typing import Any, NamedTuple

from dynafs.coordinator.quorum_write import QuorumWriter
from dynafs.jobs.tasks import note_failure
from dynafs.membership.cluster import Cluster
from dynafs.observe import metrics
from dynafs.wire.messages.chunks import StoreChunk, StoreHint

#: Part of the send budget for chunks that only stragglers still need.
BUDGET_SHARE = 0.4


class _Trailing(NamedTuple):
    request: StoreChunk
    size_bytes: int
    since_s: float


class Stragglers:
    """The writes of one node that have met their quorum and still hold their chunk."""

    def __init__(self, cluster: Cluster, budget_bytes: int) -> None:
        self._cluster, self._size_bytes_max = cluster, BUDGET_SHARE * budget_bytes
        self._late_s = cluster.limits.straggling_s
        #: oldest first
        self._writes: dict[QuorumWriter, _Trailing] = {}
        self._size_bytes, self._is_check_planned = 0, False

    def add(self, writer: QuorumWriter, request: StoreChunk, size_bytes: int) -> None:
        """Watch a write that has met its quorum."""
        if not writer.is_settled:
            self._writes[writer] = _Trailing(request, size_bytes, self._cluster.loop.time())
            self._size_bytes += size_bytes
            writer.on_settled.append(partial(self._remove, writer))
            self._shed()

    def _remove(self, writer: QuorumWriter) -> None:
        if (trailing := self._writes.pop(writer, None)) is not None:
            self._size_bytes -= trailing.size_bytes

    def _is_over(self) -> bool:
        return self._size_bytes > self._size_bytes_max and len(self._writes) > 1

    def _shed(self) -> None:
        if not self._is_over():
            return
        late_s = self._cluster.loop.time() - self._late_s
        late = {node for writer, one in self._writes.items() if one.since_s <= late_s for node in writer.receivers}
        for writer, trailing in reversed(list(self._writes.items())):
            if self._is_over() and (nodes := [node for node in writer.receivers if node in late]):
                self._remove(writer)
                for owner in writer.recall(nodes):
                    self._hint(writer, trailing.request, owner)
        if self._is_over() and not self._is_check_planned:
            self._is_check_planned = True
            self._cluster.loop.call_later(self._late_s / 4, self._check_again)

    def _check_again(self) -> None:
        self._is_check_planned = False
        self._shed()

    def _hint(self, writer: QuorumWriter, request: StoreChunk, owner: str) -> None:
        metrics.copies_deferred.inc()
        hint = StoreHint(owner, request.key, request.chunk_id, request.upload_id)
        self._ask_next(iter(sorted(writer.fold.acked, key=self._cluster.me.__ne__)), hint)

    def _ask_next(
        self, candidates: Iterator[str], hint: StoreHint, failed: "asyncio.Future[Any] | None" = None
    ) -> None:
        if failed is not None:
            note_failure(failed)
            if failed.cancelled() or failed.exception() is None:
                return
        if (node := next(candidates, None)) is not None:
            self._cluster.call(node, hint).add_done_callback(partial(self._ask_next, candidates, hint))
