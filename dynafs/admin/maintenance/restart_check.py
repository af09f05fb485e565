"""Asks any node whether it would come back from a restart."""

from collections.abc import Sequence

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

    async def ask(self, name: str, nodes: Sequence[str]) -> RestartCheck:
        """Return the check of a node, or of a machine's running nodes. Raises NotFound, PeerError.

        The nodes of a machine share their installation, so only the first is asked.
        """
        node = nodes[0]
        check_known(self._cluster, node)
        answer = await self._cluster.call(node, CheckRestart(), timeout_s=CHECK_TIMEOUT_S + self._cluster.timeout_s)
        found = decode_report(answer.body, RestartCheck)
        return msgspec.structs.replace(found, why_needed=await self._maintenance.why_needed(name, nodes))

    async def _serve(self) -> Answer[Report]:
        if self._status.check_restart is None:
            found = RestartCheck(self._cluster.me, problems=[CANNOT_RESTART])
        else:
            # A member that is down answers at no address. Whether it is needed is the question of `why_needed`.
            found = await self._status.check_restart(list(filter(self._cluster.is_up, self._cluster.view.nodes)))
        return report_answer(found)
