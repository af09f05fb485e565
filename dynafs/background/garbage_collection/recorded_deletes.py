"""Keeps the record of a delete until every collector has had time to ask for it.

Problem: the release that follows a delete or overwrite is only a message. It is lost with its sender, and misses a
replica that handoff or repair delivers later. The chunk would then be an orphan, and stay for a week.

Rule: every node that replaces a version notes its upload id in the same commit (`Store.ended_uploads`). A collector
that finds no version for an unreleased reference asks all members for such an entry (`reference_checks`). Entries age
only while all members are up and the ring is stable, so they outlast any absence. A node that leaves hands them over.

A repair job that is paused in the middle of a batch until the entries are gone can still deliver deleted references.
Their chunks are then orphans, which only costs their space for a week.

Alternatives: a tombstone does not say which upload it has replaced, and may be older than a version whose record is
lost. Comparing their times does not help, since a repair renews the time of a reference.

Tested by `sim.checks.unattended`, and by the scenarios in `sim.scenarios.lost_releases`.
"""

from contextlib import suppress

import msgspec

from dynafs.cluster.jobs.job import Job
from dynafs.cluster.membership.cluster import Cluster
from dynafs.core.wire.messages.bulk import ROWS_MAX
from dynafs.core.wire.messages.references import ReleaseUploads
from dynafs.errors import DynafsError, StoreError
from dynafs.local.ports import Clock, Store

#: A period lasts at least half of `healing.reference_age_s`, and a reference is checked within three such halves.
PERIODS_KEPT = 7
_AGED_FACT = "replaced_aged_ms"


class RecordedDeletes:
    """Ages one node's entries, and hands them over when it leaves. After an error they stay for the next call."""

    def __init__(self, cluster: Cluster, store: Store, clock: Clock, reference_age_s: float) -> None:
        self._cluster = cluster
        self._store = store
        self._entries = store.ended_uploads
        self._clock = clock
        self._period_ms = 1000 * reference_age_s / 2
        #: when the current period began. It is stored, so that restarts neither shorten nor extend a period.
        self._aged_ms = int(store.fact(_AGED_FACT) or 0)

    async def age(self, job: Job) -> None:
        """Begin a new period if one is due, and remove the entries that are old then."""
        now_ms = self._clock.wall_ms()
        # However far a clock jumps, it costs only one period.
        if not self._is_calm() or abs(now_ms - self._aged_ms) < self._period_ms:
            return
        self._aged_ms = now_ms
        with suppress(StoreError):
            if await self._entries.scan(b"", 1):
                await self._store.put_fact(_AGED_FACT, b"%d" % now_ms)
                await self._entries.begin_period()
                await self._remove_old(job)

    def _is_calm(self) -> bool:
        view = self._cluster.view
        return view.is_stable and all(map(self._cluster.is_up, view.nodes))

    async def _remove_old(self, job: Job) -> None:
        after = b""
        while ages := await self._entries.scan(after, ROWS_MAX):
            await self._entries.remove([upload_id for upload_id, age in ages.items() if age >= PERIODS_KEPT])
            await job.step()
            after = max(ages)

    async def hand_over(self) -> None:
        """Move the entries to N members that stay, if this node leaves the ring or has left it."""
        ring = self._cluster.view.state.newest
        staying = [member.node for member in ring.members]
        if self._cluster.me in staying:
            return
        heirs = [node for node in staying if self._cluster.is_up(node)][: ring.n]
        after = b""
        with suppress(DynafsError):
            while heirs and (upload_ids := tuple(await self._entries.scan(after, ROWS_MAX))):
                for node in heirs:
                    await self._cluster.call(node, ReleaseUploads(ended=upload_ids), msgspec.msgpack.encode([]))
                await self._entries.remove(upload_ids)
                after = upload_ids[-1]
