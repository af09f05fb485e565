"""The time according to a majority of a file's owners."""

import asyncio
from collections.abc import Mapping
from statistics import median_high

from dynafs.errors import ClocksDisagree
from dynafs.files.history.times import AgreedTime, agreed_time
from dynafs.jobs.tasks import note_failure
from dynafs.membership.cluster import Cluster
from dynafs.membership.stragglers import has_replied, wait_for_enough
from dynafs.peers.dispatcher import Dispatcher
from dynafs.ports import Answer, Clock
from dynafs.ring import file_hash
from dynafs.wire.messages.records import ClockReply, ReadClock

#: How long `median_ms` waits for the other members if the clocks of a majority are further apart than AGREED_MS.
MEDIAN_WAIT_S, AGREED_MS = 1.0, 10


class OwnerClocks:
    """Compares the clocks of owners, and tells peers this node's."""

    def __init__(self, cluster: Cluster, clock: Clock, max_clock_skew_ms: int) -> None:
        self._cluster, self._clock, self._skew_ms = cluster, clock, max_clock_skew_ms

    def register(self, dispatcher: Dispatcher) -> None:
        """Register the handler that returns this node's clock."""
        dispatcher.register(ReadClock, lambda _peer, _request, _body: Answer(ClockReply(self._clock.wall_ms())))

    async def median_ms(self) -> int:
        """Return the median clock of the members that answer. Unlike this node's own, it is comparable with the numbers
        of versions even if one clock is wrong."""
        cluster, own_ms = self._cluster, self._clock.wall_ms()
        calls = [cluster.call(node, ReadClock()) for node in cluster.others if cluster.is_up(node)]
        majority, began_s = (len(calls) + 1) // 2 + 1, cluster.loop.time()

        def clocks_ms() -> list[int]:
            return [own_ms, *(call.result().message.wall_ms for call in calls if has_replied(call))]

        await wait_for_enough(calls, lambda: len(clocks_ms()) >= majority)
        # The median of all lies among the clocks of any majority. These cannot be told apart within a round trip.
        if max(clocks_ms()) - min(clocks_ms()) > AGREED_MS + 1000 * (cluster.loop.time() - began_s):
            await wait_for_enough(calls, lambda: True, MEDIAN_WAIT_S)
        return median_high(clocks_ms())

    async def agree(self, key: bytes, known: Mapping[str, int]) -> AgreedTime:
        """Return the time of a majority. known: {owner: its clock}; the others are asked only if these are too few or
        disagree. Raises ClocksDisagree."""
        sets = self._cluster.view.writers(file_hash(key))
        count, clocks = max(map(len, sets)), dict(known)
        if (now := agreed_time(clocks.values(), count, self._skew_ms)) is not None:
            return now
        others = sorted({node for owners in sets for node in owners} - clocks.keys())
        calls = {node: self._cluster.call(node, ReadClock()) for node in others}
        for call in calls.values():
            call.add_done_callback(note_failure)
        while calls:
            await asyncio.wait(calls.values(), return_when=asyncio.FIRST_COMPLETED)
            for node in [node for node, call in calls.items() if call.done()]:
                call = calls.pop(node)
                if not call.cancelled() and call.exception() is None:
                    clocks[node] = call.result().message.wall_ms
            if (now := agreed_time(clocks.values(), count, self._skew_ms)) is not None:
                return now
        raise ClocksDisagree(clocks)
