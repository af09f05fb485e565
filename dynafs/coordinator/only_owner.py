"""Reads and writes of records at a node that is a whole cluster.

Problem: its quorums are the node itself, and choosing owners, counting replies and hedging cost more than the reply.

Rule: while the view names this node alone (`RingView.only_node`), it only sends the request to itself. That is the same
request to the same handler, with the version of that view, so the fence, promises and the checks of the disk apply. A
view with a ring change under way never names a node alone.

Tested in the simulator, with a node that grows into a cluster.
"""

import asyncio
from typing import Any

from dynafs.errors import DynafsError, PeerTimeout, failure_code
from dynafs.files.version import Record
from dynafs.jobs.tasks import note_failure
from dynafs.membership.cluster import Cluster
from dynafs.ports import Answer
from dynafs.quorum import WriteFold
from dynafs.wire.messages.records import ReadRecord, StoreRecord, StoreWrites
from dynafs.wire.records import decode_record


async def read_alone(cluster: Cluster, request: ReadRecord) -> Record | None:
    """Return the record, None if the read fails: the general path then says why."""
    try:
        answer = cluster.serve(request)
        if not isinstance(answer, Answer):
            answer.add_done_callback(note_failure)
            answer = await asyncio.shield(answer)
        return decode_record(answer.body).resolved()
    except DynafsError:
        return None


class OwnWrite:
    """One write of records, with the deadline of a quorum write. It goes on if its waiter is cancelled."""

    __slots__ = ("_me", "decided", "is_settled")

    def __init__(self, cluster: Cluster, request: StoreRecord | StoreWrites, body: bytes) -> None:
        self._me, self.is_settled = cluster.me, False
        #: the fold at its verdict, MET or LOST
        self.decided: asyncio.Future[WriteFold] = cluster.loop.create_future()
        cluster.deadlines.add(self)
        cluster.call(cluster.me, request, body).add_done_callback(self._on_reply)

    def _on_reply(self, reply: "asyncio.Future[Any]") -> None:
        if reply.cancelled():
            self._decide("cancelled")
        else:
            self._decide("" if (error := reply.exception()) is None else failure_code(error))

    def expire(self) -> None:
        """Count this node as failed."""
        self._decide(PeerTimeout.code)

    def _decide(self, code: str) -> None:
        """code: of the failure, empty for none."""
        self.is_settled = True
        if self.decided.done():
            return
        fold = WriteFold(1, (self._me,))
        if code:
            fold.add_failure(self._me, code)
        else:
            fold.add_ack(self._me)
        self.decided.set_result(fold)
