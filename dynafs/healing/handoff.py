"""Hinted handoff: fallbacks store the writes that an owner missed, and deliver them when it is up again.

Problem: an owner that was down for a minute should not need a comparison with all its peers to catch up, and in the
meantime there should be as many copies as the write asked for.

Rule: for each owner that fails, the coordinator of a write also sends it to a fallback. The fallback stores the record
or chunk and, in the same commit, a hint that names the owner. When the owner is up again, the fallback sends it
everything in order, at a bounded pace. It removes a hint only after the owner's ack, which means fsynced and verified,
and its own copy when no hint for it is left. The index finds hints by their target, so they survive a restart. If a
hint gets too old, or a fallback stores too much, the walk repairs the owner instead.

Records and chunks of other nodes that have no hint (left by a crash) get hints for all their owners.

Tested in the simulator: after every run no hint is left, and no copy is on a node that does not own it.
"""

from collections.abc import Iterable

from dynafs.config import HealingSettings
from dynafs.coordinator.copies import repair_chunk, send_copy
from dynafs.errors import ChunkMissing, DynafsError, PeerRefused, PeerTimeout, PeerUnreachable, RingOutdated
from dynafs.jobs.job import Job, JobRegistry
from dynafs.membership.cluster import Cluster
from dynafs.observe import metrics
from dynafs.observe.events import get_logger
from dynafs.ports import Clock, Hint, Reference, Store
from dynafs.replica.hints import HintBook
from dynafs.ring import file_hash
from dynafs.wire.messages import ConfirmReferences, StoreChunk, StoreRecord

log = get_logger()

#: Fastest sending to one owner.
RATE_BYTES_PER_S_MAX = 64 << 20


class Handoff:
    """Delivers one node's hints to their targets."""

    def __init__(
        self,
        cluster: Cluster,
        store: Store,
        hints: HintBook,
        clock: Clock,
        jobs: JobRegistry,
        settings: HealingSettings,
    ) -> None:
        self._cluster, self._store, self._hints, self._clock = cluster, store, hints, clock
        self._age_ms = 1000 * settings.hint_age_s
        self.job = jobs.add("handoff", self._hand_over, settings.handoff_interval_s, RATE_BYTES_PER_S_MAX)

    def on_peer_up(self) -> None:
        """Run now: the peer may have hints waiting."""
        self.job.run_soon()

    async def _hand_over(self, job: Job) -> None:
        count = size_bytes = 0
        for target in await self._store.hint_targets():
            async for hint in self._hints.hints_for(target):
                if not await self._process(job, hint):
                    count, size_bytes = count + 1, size_bytes + hint.size_bytes
        self._hints.recount(count, size_bytes)

    async def _process(self, job: Job, hint: Hint) -> bool:
        """Deliver a hint if its target is up, or drop it if it is too old; return whether it was removed."""
        if hint.target not in self._cluster.owners(hint.chunk_id or file_hash(hint.key)):
            return await self._readdress(hint)
        is_up = self._cluster.is_up(hint.target)
        await job.step(job.pace_s(hint.size_bytes, RATE_BYTES_PER_S_MAX) if is_up else 0.0)
        is_old = not hint.is_counted and not 0 <= self._clock.wall_ms() - hint.since_ms <= self._age_ms
        try:
            if is_up and await self._send(hint):
                job.status.mended += 1
            elif not is_old:
                return False
            await self._store.remove_hint(hint)
            await self._drop_copy(hint)
        except DynafsError as error:
            job.note(error)
            return False
        job.status.items += 1
        return True

    async def _readdress(self, hint: Hint) -> bool:
        """Replace a hint whose target is no longer an owner by hints for the new owners; return whether that was
        done."""
        owners = self._cluster.owners(hint.chunk_id or file_hash(hint.key))
        try:
            await self._add_hints(hint, owners)
            await self._store.remove_hint(hint)
        except DynafsError as error:
            self.job.note(error)
            return False
        return True

    async def _send(self, hint: Hint) -> bool:
        """Send a hint's record or chunk; return whether the hint is done: the target has it, or the local copy is
        gone."""
        try:
            if hint.chunk_id and await self._has_chunk(hint):
                return True
            if hint.chunk_id:
                body = await self._store.read_chunk(hint.chunk_id)
                request = StoreChunk(hint.chunk_id, hint.upload_id, hint.key)
                await repair_chunk(self._cluster, hint.target, request, body)
                return True
            data = self._store.read_record(hint.key)
            if data:
                await send_copy(self._cluster, hint.target, StoreRecord(hint.key), data)
                metrics.records_repaired.inc()
            return data == self._store.latest_record(hint.key)
        except (PeerUnreachable, PeerTimeout):
            return False
        except ChunkMissing:
            # Collected or corrupt; the other owners have it.
            return True
        except PeerRefused as error:
            if error.remote_code != RingOutdated.code:
                raise
            # This node is no member any more, and the file was deleted since.
            return True

    async def _has_chunk(self, hint: Hint) -> bool:
        """Return whether the target already has the chunk; it then also has the reference of this upload."""
        request = ConfirmReferences(hint.chunk_id, hint.upload_id, hint.key)
        answer = await self._cluster.call(hint.target, request)
        return answer.message.states == ["present"]

    async def _drop_copy(self, hint: Hint) -> None:
        """Remove the local copy of a record or chunk that other nodes own, once no hint for it is left."""
        owners = self._cluster.owners(hint.chunk_id or file_hash(hint.key))
        if self._cluster.me in owners or self._hints.has_hint(hint, owners):
            return
        if not hint.chunk_id:
            if self._store.read_record(hint.key) == self._store.latest_record(hint.key):
                self._hints.note_handoff()
                await self._store.put_record(hint.key, b"")
        elif (reference := self._store.reference(hint.chunk_id, hint.upload_id)) is not None:
            await self._store.drop_reference(reference)

    async def hint_record(self, key: bytes) -> None:
        """Create hints for a local record that other nodes own."""
        await self._add_hints(Hint("", key, is_counted=True), self._cluster.owners(file_hash(key)))

    async def hint_chunk(self, reference: Reference) -> None:
        """Create hints for a local chunk that other nodes own."""
        hint = Hint("", reference.key, reference.chunk_id, reference.upload_id, is_counted=True)
        await self._add_hints(hint, self._cluster.owners(reference.chunk_id))

    async def _add_hints(self, template: Hint, owners: Iterable[str]) -> None:
        if self._cluster.me in owners or self._hints.has_hint(template, owners):
            return
        for node in owners:
            hint = self._hints.admit(template._replace(target=node), is_stored=True)
            await self._hints.track(hint, self._store.put_hint(hint))
        self.job.run_soon()
