"""Asks any node whether it would come back from a restart."""

import msgspec

from dynafs.admin.maintenance.draining import CANNOT_RESTART, Maintenance
from dynafs.api.operating.nodes import RestartCheck
from dynafs.cluster.membership import SelfStatus
from dynafs.cluster.membership.cluster import Cluster
from dynafs.cluster.membership.reports import check_known, report_answer
from dynafs.core.wire.messages.operations import CheckRestart, Report, decode_report
from dynafs.local.peers.dispatcher import Dispatcher
from dynafs.local.ports import Answer

#: Time for the installed version to answer; less than clients wait for a response.
CHECK_TIMEOUT_S = 40.0


class RestartChecks:
    """Runs the check on this node, and forwards it to others."""

    def __init__(self, cluster: Cluster, status: SelfStatus, maintenance: Maintenance) -> None:
        self._cluster = cluster
        self._status = status
        self._maintenance = maintenance

    def register(self, dispatcher: Dispatcher) -> None:
        """Answer peers that forward an operator's request."""
        dispatcher.register(CheckRestart, lambda *_: self._serve())

    async def ask(self, node: str) -> RestartCheck:
        """Return the result of a node's check. Raises NotFound, PeerError."""
        check_known(self._cluster, node)
        answer = await self._cluster.call(node, CheckRestart(), timeout_s=CHECK_TIMEOUT_S + self._cluster.timeout_s)
        found = decode_report(answer.body, RestartCheck)
        return msgspec.structs.replace(found, why_needed=await self._maintenance.why_needed(node))

    async def _serve(self) -> Answer[Report]:
        if self._status.check_restart is None:
            found = RestartCheck(self._cluster.me, problems=[CANNOT_RESTART])
        else:
            view = self._cluster.view
            needed = [node for node in view.nodes if node not in view.vacated or self._cluster.is_up(node)]
            found = await self._status.check_restart(needed)
        return report_answer(found)
