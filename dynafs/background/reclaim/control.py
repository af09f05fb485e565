"""An operator's reclaim: starts one on every member, and collects their reports."""

import msgspec

from dynafs.api.operating.reclaim import NodeReclaim, Reclaim
from dynafs.background.reclaim.confirmation import reason_of
from dynafs.background.reclaim.reclaimer import Reclaimer
from dynafs.membership.cluster import Cluster
from dynafs.peers.dispatcher import Dispatcher
from dynafs.ports import Answer
from dynafs.wire.messages.operations import Report, decode_report
from dynafs.wire.messages.reclaim import ControlReclaim


class ReclaimControl:
    """Passes orders to all members, and takes those for this node."""

    def __init__(self, cluster: Cluster, reclaimer: Reclaimer) -> None:
        self._cluster, self._reclaimer = cluster, reclaimer

    def register(self, dispatcher: Dispatcher) -> None:
        """Answer the node that an operator talks to."""
        dispatcher.register(ControlReclaim, lambda _, request, _body: self._serve(request))

    def _serve(self, request: ControlReclaim) -> Answer[Report]:
        if request.starts:
            self._reclaimer.start()
        return Answer(Report(), msgspec.msgpack.encode(self._reclaimer.report()))

    async def ask(self, *, starts: bool) -> Reclaim:
        """Return the latest reclaim of all members. starts: begin one first, which lets them share their scans."""
        asked = await self._cluster.ask_all(sorted(self._cluster.view.required), ControlReclaim(starts))
        nodes = [decode_report(answer.body, NodeReclaim) for answer in asked.replies.values()]
        return Reclaim(nodes, {node: reason_of(error) for node, error in asked.failures.items()})
