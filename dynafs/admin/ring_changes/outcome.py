"""How the last change of the ring has ended, and which former members can be erased.

Problem: "no change in progress" also holds after a commit that was declined, refused or cancelled. A change can end
while a new replica is missing, and a census cannot miss an object whose only record is on the node that has left.

Rule: the all-clear is the word of the former member itself, read from its index now (`survey.handover`). It counts
only if that node runs on the disk that it had as a member, if its directory holds no other node, and while every member
is intact. A node that does not answer never gets it. The members only remember whether it had one when it last
answered, so that stopping it raises no alarm. They name no directory then, since that may have another use by now.
"""

from collections.abc import Mapping, Sequence
from pathlib import PurePath

from dynafs.admin.joining.newcomers import Newcomers
from dynafs.admin.survey.handover import Handover
from dynafs.admin.survey.node_health import HealthSurvey, NodeHealth
from dynafs.admin.survey.node_status import NodeReport, StatusSurvey
from dynafs.api.operating.ring import FormerMember, LastChange
from dynafs.cluster.membership import RingConsensus, RingRegister
from dynafs.cluster.membership.cluster import Cluster
from dynafs.core.ring.history import Past
from dynafs.core.ring.transition import RingState
from dynafs.core.ring.view import RingView
from dynafs.core.wire.messages.message import Stored
from dynafs.core.wire.messages.operations import NoteAllClears
from dynafs.errors.names import in_order, name_list
from dynafs.local.peers.dispatcher import Dispatcher
from dynafs.local.ports import Answer, Store

#: How long a member that has restarted may take to connect to a former one.
REACH_S = 2.0
CHECK_OTHERS = "`dynafs census --deep` verifies the objects that the members know of"
#: Followed by a node's name. It holds the highest epoch at that node's all-clear, or nothing after a withdrawal.
ALL_CLEAR_FACT = "all_clear "


def last_change(state: RingState, history: Sequence[Past]) -> LastChange:
    """Return the outcome by the state, on which all nodes agree. A node may have missed what the change was."""
    if state.next_ring is not None:
        outcome = "running"
    elif state.epoch_max > state.ring.epoch:
        outcome = "cancelled"
    else:
        outcome = "finished" if state.ring.epoch > 1 else "none"
    return LastChange(outcome, [text for past in history if past.epoch == state.epoch_max for text in past.changes])


class FormerMembers:
    """Asks the nodes that have left the ring what they still hold."""

    def __init__(
        self,
        cluster: Cluster,
        register: RingRegister,
        consensus: RingConsensus,
        newcomers: Newcomers,
        surveyor: StatusSurvey,
        health: HealthSurvey,
        store: Store,
    ) -> None:
        self._store = store
        self._cluster = cluster
        self._register = register
        self._consensus = consensus
        self._newcomers = newcomers
        self._surveyor = surveyor
        self._health = health

    def register(self, dispatcher: Dispatcher) -> None:
        """Answer the peers that have assessed former members."""
        dispatcher.register(NoteAllClears, lambda _, request, _body: self._note(request))

    async def _note(self, request: NoteAllClears) -> Answer[Stored]:
        for node in self._newcomers.former.intersection(request.nodes):
            value = b"%d" % request.epoch if request.nodes[node] else b""
            if value != (self._store.fact(ALL_CLEAR_FACT + node) or b""):
                await self._store.put_fact(ALL_CLEAR_FACT + node, value)
        return Answer(Stored())

    async def catch_up(self) -> None:
        """Fetch the ring if a member has a newer one."""
        reports = await self._surveyor.ask_briefly()
        if ahead := [node for node, one in reports.items() if one.status.version > self._cluster.view.version]:
            await self._cluster.catch_up_to_serve(ahead[:1])

    async def assess(self, view: RingView) -> list[FormerMember]:
        """Assess those that run, and those that the last change has removed; none during a change."""
        if not view.is_stable:
            return []
        former = self._newcomers.former
        announced = [node for node in former if node in self._newcomers.announced and not self._cluster.is_up(node)]
        await self._newcomers.reach({node: self._newcomers.waiting[node] for node in announced}, REACH_S)
        running = in_order(filter(self._cluster.is_up, former))
        latest = former.intersection(self._register.history[-1].leavers if self._register.history else ())
        silent = [self._silent(view.state, node) for node in in_order(latest.union(announced).difference(running))]
        assessed = await self._ask(view, running) if running else []
        if known := {one.node: one.can_be_erased for one in assessed if one.state not in ("unknown", "stopped")}:
            members = list(filter(self._cluster.is_up, view.nodes))
            await self._cluster.ask_all(members, NoteAllClears(view.state.epoch_max, known))
        return [*assessed, *silent]

    async def _ask(self, view: RingView, nodes: list[str]) -> list[FormerMember]:
        reports = await self._surveyor.ask(among=[*view.nodes, *nodes])
        answering = [node for node in nodes if not reports[node].problem]
        # With an older ring, a node takes itself for a member, or asks the wrong owners.
        behind = [node for node in answering if reports[node].status.version < view.version]
        untold = set(behind).difference(await self._consensus.tell(behind))
        informed = [node for node in answering if node not in untold]
        healths = await self._health.of([*informed, *(node for node in view.nodes if not reports[node].problem)])
        found = {node: _assess_node(view, node, reports, healths) for node in informed if not healths[node].error}
        return [
            _with_neighbours(found[node], healths[node], found) if node in found else self._silent(view.state, node)
            for node in nodes
        ]

    def _silent(self, state: RingState, node: str) -> FormerMember:
        if self._store.fact(ALL_CLEAR_FACT + node) == b"%d" % state.epoch_max:
            return FormerMember(node, "stopped", "it had handed over all its data before it stopped")
        if state.keys.is_expelled(node):
            reason = "it was expelled, and may hold the only replica of a write; see `dynafs storage export --help`"
        else:
            reason = "it does not answer, so what it still holds is unknown; if it has its data, start it and ask again"
        return FormerMember(node, "unknown", f"{reason}; {CHECK_OTHERS}")


def _assess_node(
    view: RingView, node: str, reports: Mapping[str, NodeReport], healths: Mapping[str, NodeHealth]
) -> FormerMember:
    health = healths[node]
    if health.handover is None:
        reason = "it has not reported what it still holds; ask again"
        return FormerMember(node, "unknown", f"{reason}; {CHECK_OTHERS}")
    if reason := _member_obstacle(view, reports, healths) or _own_obstacle(view, node, reports[node], health):
        return FormerMember(node, "needed", reason)
    if not health.handover.is_done:
        return FormerMember(node, "handing_over", "it is still handing data over; `dynafs ring transfers --wait` waits")
    if damaged := name_list([member for member in view.nodes if reports[member].status.disk.quarantined]):
        return FormerMember(node, "needed", f"some replicas on {damaged} are damaged; see `dynafs status`")
    if any(change.newcomer == node for change in view.state.staged):
        return FormerMember(node, "needed", "it is staged to join again")
    if any(one.status.version > view.version for one in reports.values()):
        return FormerMember(node, "unknown", "other nodes have a newer ring; ask again")
    return _assess_directory(node, health.handover)


def _assess_directory(node: str, handover: Handover) -> FormerMember:
    """Assess a node whose own data is no longer needed."""
    if handover.obstacle:
        return FormerMember(node, "needed", f"on host {handover.host}, {handover.obstacle}, and ask again")
    return FormerMember(
        node, "handed_over", can_be_erased=True, path=handover.path, host=handover.host, address=handover.address
    )


def _member_obstacle(view: RingView, reports: Mapping[str, NodeReport], healths: Mapping[str, NodeHealth]) -> str:
    """Return which members may lack what they have confirmed, or cannot take the rest."""
    owners = {node: reports[node] for node in view.nodes if node not in view.vacated}
    lacking = [node for node, one in owners.items() if not one.is_intact or _may_lack_writes(healths[node])]
    return f"the replicas on {name_list(lacking)} cannot be confirmed; see `dynafs status`" if lacking else ""


def _may_lack_writes(health: NodeHealth) -> bool:
    """Without the records of lost writes, a former member takes the chunks of those objects for unused."""
    return health.has_lost_writes or bool(health.error)


def _own_obstacle(view: RingView, node: str, report: NodeReport, health: NodeHealth) -> str:
    """Return why a former member cannot finish, or why its empty index proves nothing."""
    assert health.handover is not None
    if health.handover.obstacle and not health.handover.is_done:
        return f"it still holds data, and {health.handover.obstacle}; see `dynafs jobs` at {node}, and ask again"
    if not health.handover.is_done:
        return ""
    if health.is_failed or report.status.disk.index or health.has_lost_writes:
        return f"its disk or index may hold more than it can read; see its log; {CHECK_OTHERS}"
    if health.aside:
        return (
            f"it has set data aside in {health.aside}, which the members may lack; "
            "see `dynafs storage export --help`, move the folder to another disk, and ask again"
        )
    if not (view.state.keys.is_approved(node) and health.handover.is_members_disk):
        return f"the ring cannot tell whether it runs on the disk that it had as a member; {CHECK_OTHERS}"
    return ""


def _with_neighbours(own: FormerMember, health: NodeHealth, found: Mapping[str, FormerMember]) -> FormerMember:
    """Withdraw an all-clear while another node of the machine needs its directory, which contains their folders."""
    if not own.can_be_erased:
        return own
    disk = health.directories[own.node]
    if PurePath(own.path).parent == PurePath(disk.path):
        return own
    if disk.is_starting and len(health.directories) == 1:
        return FormerMember(own.node, "unknown", "its machine is still starting; ask again")
    sharing = [node for node, one in health.directories.items() if one.path == disk.path]
    needing = [node for node in sharing if node not in found or not found[node].can_be_erased]
    if not needing:
        return own
    return FormerMember(own.node, "needed", f"it shares {own.path} with {name_list(needing)}")
