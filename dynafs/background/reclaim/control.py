"""An operator's reclaim: starts one on every member, and collects their reports."""

from dynafs.api.operating.reclaim import NodeReclaim, Reclaim
from dynafs.background.reclaim.confirmation import reason_of
from dynafs.background.reclaim.reclaimer import Reclaimer
from dynafs.membership.cluster import Cluster
from dynafs.membership.reports import ask_reports, report_answer
from dynafs.peers.dispatcher import Dispatcher
from dynafs.ports import Answer
from dynafs.wire.messages.operations import Report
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
        return report_answer(self._reclaimer.report())

    async def ask(self, *, starts: bool) -> Reclaim:
        """Return the latest reclaim of all members. starts: begin one first, which lets them share their scans."""
        members = sorted(self._cluster.view.required)
        asked = await ask_reports(self._cluster, members, ControlReclaim(starts), NodeReclaim)
        return Reclaim(list(asked.replies.values()), {node: reason_of(error) for node, error in asked.failures.items()})
