"""A request whose client has gone replaces nothing that was written after it was sent.

Problem: a frozen process, a hung disk, a queue or lost packets can hold a request up until its client has repeated it
elsewhere, and has written the object again. If it then gets a new stamp, it wins over those writes.

Rule: every commit asks here after it has its stamp, and before it offers its version. From then on a delay is harmless,
since later writes get greater stamps. The commit is refused if all of these hold:

1. It is late: it may have been sent more than `PROMPT_S` ago. If it has come through a proxy, it may have been sent at
   any time, since HAProxy delivers an upload whose client left while the proxy was still connecting.
2. Its sender has gone. A sender that repeats refused requests (our client, or a node that forwards) states when it
   sent this one, and always counts as gone, so that nothing depends on the arrival of its close.
3. A read quorum has a version that someone else may have written since. Without a stated time, the first `PROMPT_S`
   do not count: such a version may be the previous write of a client that sends and leaves.

Alternatives: refusing all requests on closed connections would break clients that half-close, or send and leave. The
date of a signature comes from the client's clock. Stamping a request when it arrives misses delays in the network.

Tested by `sim/scenarios/abandoned.py` with planted bugs, and on real nodes by `tools/dev stress retries`.
"""

import math
from functools import reduce

from dynafs.causality import Context, Stamp
from dynafs.causality.stamp import COUNTER_BITS
from dynafs.causality.version_set import join
from dynafs.coordinator.quorum_read import QuorumReader, ReadGoal
from dynafs.coordinator.ring_retry import with_current_ring
from dynafs.coordinator.rounds import SLOW_S
from dynafs.coordinator.sender import SENDER, Sender
from dynafs.errors import Overtaken, ReadQuorumLost, WriteQuorumLost
from dynafs.files.name import KEYS_BUCKET, TARGETS_BUCKET, UPLOADS_BUCKET, FileName
from dynafs.files.version import NO_VERSIONS
from dynafs.membership.clock_lag import ClockLag
from dynafs.membership.cluster import Cluster
from dynafs.peers.waking import Waking
from dynafs.ports import Clock
from dynafs.quorum import QuorumPolicy
from dynafs.replica.remade_buckets import node_actor
from dynafs.ring.view import RingView

#: Within this time, a client is not expected to give up, retry and write again. So writes that it sends in quick
#: succession, without waiting for responses, are all carried out.
PROMPT_S = 0.5
#: A time of sending before all writes; 0 would state none.
_LONG_AGO_MS = 1


class LateWrites:
    """Refuses the commits of abandoned requests that other writes have overtaken. One per node."""

    def __init__(self, cluster: Cluster, clock: Clock, waking: Waking) -> None:
        self._cluster = cluster
        self._clock = clock
        self._waking = waking
        self._lag = ClockLag(cluster, clock)

    def passes(self, stamp: Stamp | None = None) -> bool:
        """Return whether the current request may write whatever the record holds. If not, it needs `check`.

        stamp: of the version that it then offers.
        """
        sender = SENDER.get()
        if sender is None or sender.is_answered:
            return True
        if sender.stated_ms and self._is_late(sender.stated_ms):
            return False
        is_late = self._clock.monotonic_s() - sender.sent_after_s > PROMPT_S
        if is_late and sender.line is not None and sender.line.presence() != "waiting":
            return False
        if sender.is_proxied and sender.line is not None and sender.line.presence() == "gone":
            return False
        if stamp is not None:
            sender.own_times.add(stamp.time)
        return True

    async def check(
        self,
        key: bytes,
        policy: QuorumPolicy,
        stamp: Stamp | None,
        known: Context | None,
        *,
        is_delete: bool,
        is_current: bool = False,
    ) -> None:
        """Raise Overtaken if the current request must not write a record, and WriteQuorumLost if that cannot be told.

        stamp: of its version; None if another node will make it.
        known: the record's context at a read quorum, if the request has read it.
        is_current: that read began after the stamp was made.
        """
        sender = SENDER.get()
        if sender is None or self.passes(stamp) or not _is_clients_record(key, is_delete=is_delete):
            return
        if known is None:
            known = await self._read(key, policy)
            is_current = True
        if self._is_overtaken(sender, self._given_up_after_ms(sender), known, stamp):
            await _settle(sender)
        sent_ms = self._abandoned_ms(sender)
        if sent_ms < math.inf:
            if not is_current:
                known = await self._read(key, policy)
            if known:
                await self._lag.measure()
            if self._is_overtaken(sender, sent_ms, known, stamp):
                raise Overtaken
        if stamp is not None:
            sender.own_times.add(stamp.time)

    async def check_order(self) -> None:
        """Raise Overtaken if the current request is late and abandoned. For orders that have no record to compare."""
        sender = SENDER.get()
        if sender is None or self.passes():
            return
        await _settle(sender)
        if self._abandoned_ms(sender) < math.inf:
            raise Overtaken

    def note_written(self, stamp: Stamp) -> None:
        """Note a version that another node has written for the current request."""
        sender = SENDER.get()
        if sender is not None and not sender.is_answered:
            sender.own_times.add(stamp.time)

    def note_restamped(self, old: Stamp, new: Stamp) -> None:
        """Note that a version is stored again. If it is the current request's, it stays so."""
        sender = SENDER.get()
        if sender is not None and old.time in sender.own_times:
            self.note_written(new)

    def time_to_state_ms(self) -> int:
        """Return the time of sending for a commit that is forwarded now; 0 if it is not a client's."""
        sender = SENDER.get()
        return 0 if sender is None or sender.is_answered else self._clock.wall_ms()

    def forwarding_sender(self, stated_ms: int, *, has_queue: bool) -> Sender | None:
        """Return the sender of a forwarded commit that has just arrived.

        has_queue: commits of its kind run in the order of their arrival.
        """
        if not stated_ms:
            return None
        if self._waking.is_catching_up():
            # If the other node's clock is ahead, it would hide the pause.
            return Sender(stated_ms=_LONG_AGO_MS)
        is_queued_here = has_queue and not self._is_late(stated_ms)
        return Sender(stated_ms=min(stated_ms, self._clock.wall_ms()), is_queued_here=is_queued_here)

    def _is_late(self, sent_ms: float) -> bool:
        return self._clock.wall_ms() - sent_ms > 1000 * PROMPT_S

    def _given_up_after_ms(self, sender: Sender) -> float:
        if sender.is_proxied:
            return _LONG_AGO_MS
        return self._clock.wall_ms() - 1000 * (self._clock.monotonic_s() - sender.sent_after_s - PROMPT_S)

    def _abandoned_ms(self, sender: Sender) -> float:
        """Return the time from which other writes overtake a late and abandoned request; infinity for any other."""
        times_ms: list[float] = [sender.stated_ms] if sender.stated_ms and self._is_late(sender.stated_ms) else []
        is_late = sender.is_proxied or self._clock.monotonic_s() - sender.sent_after_s > PROMPT_S
        if is_late and sender.line is not None and sender.line.presence() == "gone":
            times_ms.append(self._given_up_after_ms(sender))
        return min(times_ms, default=math.inf)

    def _is_overtaken(self, sender: Sender, sent_ms: float, context: Context, stamp: Stamp | None) -> bool:
        """Return whether a context has someone else's write that may have come after a time on this node's clock."""
        ignored = {NO_VERSIONS}
        if sender.is_queued_here and stamp is not None:
            ignored.add(node_actor(stamp.actor))
        latest = max((time for actor, time in context.items() if node_actor(actor) not in ignored), default=0)
        if not latest or latest in sender.own_times or latest in sender.earlier_times:
            return False
        return (latest >> COUNTER_BITS) + self._lag.lag_ms > sent_ms

    async def _read(self, key: bytes, policy: QuorumPolicy) -> Context:
        """Return a record's context at a read quorum. Raises WriteQuorumLost with the outcome "not_written"."""

        async def read_by(view: RingView) -> Context:
            # No stamp follows from this read, so the owners need not accept this node's clock.
            reader = QuorumReader(self._cluster, ReadGoal(key, policy, _LONG_AGO_MS), view, SLOW_S, None)
            await reader.run()
            return reduce(join, reader.contexts, {})

        try:
            return await with_current_ring(self._cluster, read_by)
        except ReadQuorumLost as error:
            raise WriteQuorumLost(error.needed, error.answered, error.failures, "not_written") from error


async def _settle(sender: Sender) -> None:
    if sender.line is not None and not sender.is_settled and sender.line.presence() == "unsure":
        await sender.line.settle()
        sender.is_settled = True


def _is_clients_record(key: bytes, *, is_delete: bool) -> bool:
    """Return whether a write sets an object, a part, a bucket, an access key or the targets of events.

    The rest is bookkeeping and cleanup, which a request has to finish with or without its client.
    """
    name = FileName.from_key(key)
    if name.bucket == UPLOADS_BUCKET:
        is_part = "/" in name.path and "\0" not in name.path
        return is_part and not is_delete
    return name.bucket in ("", KEYS_BUCKET, TARGETS_BUCKET) or name.bucket[0].isalnum()
