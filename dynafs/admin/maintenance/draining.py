"""Draining: takes a node out of service without client-visible errors.

Any node can carry out this order for any other. It first checks that the remaining nodes can serve all reads and
writes, and so does a restart. A draining node still answers requests, but reports that it is not ready, and its peers
read from it last.
"""

import asyncio
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from functools import partial

from dynafs.admin.replicas.copies import CopyInspector
from dynafs.admin.survey.node_status import NodeReport, StatusSurvey
from dynafs.admin.survey.remedies import named_buckets, recover_without
from dynafs.background.rebalance.policy_survey import PolicySurvey, QuorumsInUse
from dynafs.cluster.jobs.job import JobRegistry
from dynafs.cluster.membership import SelfStatus
from dynafs.cluster.membership.cluster import Cluster
from dynafs.cluster.membership.reports import check_known
from dynafs.cluster.replica.hints import HintBook
from dynafs.core.quorum import majority_of
from dynafs.core.ring.change import Change
from dynafs.core.ring.fragments import DATA_SLOTS
from dynafs.core.ring.names import BYTES_PER_S_MAX, checked_node
from dynafs.core.ring.plan import Plan
from dynafs.core.ring.ring import Ring
from dynafs.core.ring.safety import count_short, reason_of
from dynafs.core.ring.transition import Step
from dynafs.core.wire.features import SAFE_DEFAULTS
from dynafs.core.wire.messages.message import Stored
from dynafs.core.wire.messages.operations import LimitJob, RestartNode, SetDraining
from dynafs.errors import DynafsError, NotFound, NotSafe, RequestInvalid
from dynafs.errors.names import by_name, name_list
from dynafs.local.observe.events import get_logger
from dynafs.local.peers.dispatcher import Dispatcher
from dynafs.local.ports import Answer

log = get_logger()

#: Pause between checks whether hints for other nodes are left, before this node stops.
CHECK_PAUSE_S = 0.05
#: Pause before a restart, so that the reply to the order can still be sent.
RESTART_PAUSE_S = 0.2
CANNOT_RESTART = "this node was not started by `dynafs serve`; restart its host"
IF_FORCED = "force the restart (--force, or force=true in the API) to accept that requests fail meanwhile"


class Maintenance:
    """Carries out operators' orders, for this node and through it for others."""

    def __init__(
        self,
        cluster: Cluster,
        status: SelfStatus,
        surveyor: StatusSurvey,
        policies: PolicySurvey,
        hints: HintBook,
        inspector: CopyInspector,
        jobs: JobRegistry,
    ) -> None:
        self._cluster = cluster
        self._status = status
        self._surveyor = surveyor
        self._policies = policies
        self._hints = hints
        self._inspector = inspector
        self._jobs = jobs

    def register(self, dispatcher: Dispatcher) -> None:
        """Answer peers that pass on an operator's order."""
        dispatcher.register(SetDraining, lambda _, request, _body: self.serve(request))
        dispatcher.register(RestartNode, lambda _, request, _body: self.serve(request))
        dispatcher.register(LimitJob, lambda _, request, _body: self.serve(request))

    @property
    def is_draining(self) -> bool:
        """Whether this node is being drained."""
        return self._status.is_draining

    def serve(self, request: SetDraining | RestartNode | LimitJob) -> Answer[Stored]:
        """Carry out an order that came through another node. Raises DynafsError."""
        match request:
            case SetDraining():
                self._status.set_draining(is_on=request.is_on)
            case RestartNode():
                if self._status.restart is None:
                    raise RequestInvalid("restart", CANNOT_RESTART)
                asyncio.get_running_loop().call_later(RESTART_PAUSE_S, self._status.restart)
            case LimitJob():
                job = self._jobs.by_name.get(request.name)
                if job is None or job.status.bytes_per_s_max is None:
                    raise NotFound("job with a pace", request.name[:100])
                if not 0 <= request.bytes_per_s_max <= BYTES_PER_S_MAX:
                    raise RequestInvalid("bytes_per_s_max", f"use 0 to {BYTES_PER_S_MAX}")
                job.limit(request.bytes_per_s_max or None)
                self._status.job_limits[request.name] = request.bytes_per_s_max
        return Answer(Stored())

    async def drain(self, node: str, *, for_restart: bool) -> None:
        """Take a node out of service.

        for_restart: the node will be back within a minute, with its data.

        Raises NotFound for a node outside the ring, NotSafe if the others cannot do without it, or PeerError.
        """
        check_known(self._cluster, node)
        await self._drain(node, [node], [node], for_restart=for_restart)

    async def drain_machine(self, machine: str, *, for_restart: bool) -> list[str]:
        """Drain all nodes of a machine that are up, or none; return them. Raises like `drain`."""
        nodes = self.running_on(machine)
        await self._drain(machine, nodes_of(self._cluster, machine), nodes, for_restart=for_restart)
        return nodes

    async def _drain(self, name: str, nodes: Sequence[str], ordered: Sequence[str], *, for_restart: bool) -> None:
        """Drain nodes if that is safe.

        nodes: the nodes that the others must do without.
        ordered: those of them that are told to drain.
        """
        what = f"draining {name}"
        reasons = []
        reports = await self._surveyor.ask()
        quorums = await self._policies.in_use_or_default()
        if not for_restart and self._cluster.view.state.step is not Step.STABLE:
            reasons.append("the ring is changing (dynafs ring transfers)")
        reasons.append(self._why_needed(name, nodes, reports, quorums))
        if lacking := await self._hint_targets(nodes):
            reasons.append(f"{name_list(lacking)} lack writes that other nodes store hints for (dynafs hints wait)")
        self._raise(what, reasons)
        async with self._draining(what, name, nodes, ordered, reports):
            pass

    @asynccontextmanager
    async def _draining(
        self, what: str, name: str, nodes: Sequence[str], ordered: Sequence[str], reports: Mapping[str, NodeReport]
    ) -> AsyncIterator[None]:
        """Drain nodes that have passed the check, and undo the new drains on an error, also one in the block."""
        fresh = [node for node in ordered if node not in reports or not reports[node].status.is_draining]
        try:
            for node in ordered:
                await self._cluster.call(node, SetDraining(is_on=True))
            # Another operator may have drained another node since the check. The later of the two sees both.
            if fresh:
                self._raise(what, [await self.why_needed(name, nodes)])
            yield
        except DynafsError:
            for node in fresh:
                with suppress(DynafsError):
                    await self._cluster.call(node, SetDraining(is_on=False))
            raise

    async def why_needed(self, name: str, nodes: Sequence[str]) -> str:
        """Return why the others cannot do without the nodes of this name now, empty if they can."""
        reports = await self._surveyor.ask()
        return self._why_needed(name, nodes, reports, await self._policies.in_use_or_default())

    def _why_needed(
        self, name: str, nodes: Sequence[str], reports: Mapping[str, NodeReport], quorums: QuorumsInUse
    ) -> str:
        """Return why the others cannot do without these nodes, empty if they can."""
        view = self._cluster.view
        serving = {node for node, one in reports.items() if one.is_serving} - set(nodes)
        if set(nodes).issuperset(view.nodes):
            return f"without {name} no node is left to serve requests"
        sets = [owners for p in range(view.partition_count) for owners in view.state.writers(p)]
        for n, ring in {view.n: view.state.ring, view.ring.n: view.ring}.items():
            of_ring = [owners for owners in sets if len(owners) == n]
            if reason := reason_of(f"without {name}", of_ring, serving, quorums.needed(n), _away(reports, but=nodes)):
                is_default = count_short(of_ring, serving, quorums.default.needed_at(n))[0]
                if is_default or not (stopped := quorums.stopped(ring, serving)):
                    return reason
                advice = f"`dynafs quorum {stopped[0]}` shows its quorums, and changes them with --r and --w"
                return f"{reason}; that would stop {named_buckets(stopped)}; {advice}"
        if stopped := quorums.stopped_available(view, serving):
            return f"without {name} too few nodes are left for the quorums of {named_buckets(stopped)}"
        return self._why_fragments_needed(name, nodes, reports)

    async def others_can_decode(self) -> bool:
        """Return whether coded chunks can be read without this node. Only a holder knows that it is refilling."""
        cluster = self._cluster
        if not cluster.view.has_holders:
            return True
        reports = await self._surveyor.ask(among=list(filter(cluster.is_up, cluster.others)))
        return not self._why_fragments_needed(cluster.me, [cluster.me], reports)

    def _why_fragments_needed(self, name: str, nodes: Sequence[str], reports: Mapping[str, NodeReport]) -> str:
        rings = (self._cluster.view.reading_ring, self._cluster.view.ring)
        return next(filter(None, (_lack_of_fragments(f"without {name}", one, reports, nodes) for one in rings)), "")

    async def _hint_targets(self, nodes: Sequence[str]) -> list[str]:
        """Return the other nodes for which any node stores hints."""
        kept = (await self._inspector.hints()).values()
        out = self._cluster.view.out
        return sorted({target for one in kept if not isinstance(one, str) for target in one} - {*nodes, *out})

    async def resume(self, node: str) -> None:
        """Put a node back into service. Raises NotFound, PeerError."""
        check_known(self._cluster, node)
        await self._cluster.call(node, SetDraining(is_on=False))

    async def resume_machine(self, machine: str) -> list[str]:
        """Put the nodes of a machine that are up back into service; return them. Raises NotFound, PeerError."""
        nodes = self.running_on(machine)
        await self._send_to_all(nodes, SetDraining(is_on=False))
        return nodes

    async def restart(self, name: str, nodes: Sequence[str], *, is_forced: bool) -> None:
        """Restart a node, or the running nodes of a machine.

        Raises NotFound, PeerError, or NotSafe if requests would fail meanwhile and the restart is not forced.
        """
        view = self._cluster.view
        for node in nodes:
            check_known(self._cluster, node)
        # The way back from an upgrade is a restart by the previous release's command, which cannot force it.
        may_go_back = set(nodes).issuperset(view.nodes) and not SAFE_DEFAULTS.is_enabled(view.state)
        if is_forced or may_go_back:
            await self._send_to_all(nodes, RestartNode())
            return
        what = f"restarting {name}"
        reports = await self._surveyor.ask()
        if reason := self._why_needed(name, nodes, reports, await self._policies.in_use_or_default()):
            raise NotSafe(what, [reason, IF_FORCED])
        # The drain lasts until the node stops, so that the check of another restart does not count on it.
        async with self._draining(what, name, nodes, nodes, reports):
            await self._send_to_all(nodes, RestartNode())

    async def _send_to_all(self, nodes: Sequence[str], order: SetDraining | RestartNode) -> None:
        # This node last: once it restarts, it passes nothing on.
        for node in sorted(nodes, key=lambda node: node == self._cluster.me):
            await self._cluster.call(node, order)

    def running_on(self, machine: str) -> list[str]:
        """Return the nodes of a machine that are up. Raises NotFound."""
        nodes = nodes_of(self._cluster, machine)
        # With none up, an order fails as for a single node that is down.
        return [node for node in nodes if self._cluster.is_up(node)] or nodes

    async def limit(self, name: str, bytes_per_s_max: int) -> tuple[list[str], dict[str, str]]:
        """Set the pace of a job on all nodes and on those that are staged to join, which fetch the most.

        Returns the nodes that have taken it, and {node where that failed: error message}.
        """
        view = self._cluster.view
        newcomers = [change.newcomer for change in view.state.staged if change.newcomer]
        nodes = tuple(dict.fromkeys((*view.nodes, *newcomers)))
        asked = await self._cluster.ask_all(nodes, LimitJob(name, bytes_per_s_max))
        return sorted(asked.replies), {node: error.message for node, error in asked.failures.items()}

    async def check_changes(self, changes: Iterable[Change], plan: Plan) -> None:
        """Raise NotSafe if a change removes a node that is still needed.

        A node that is up remains a source until others have its data. If a node to be removed is down, the remaining
        owners must have every acknowledged write, a majority of the next ones must be able to copy them, and the
        remaining holders must be enough to rebuild its fragments.
        """
        going = [str(change) for change in changes if change.kind in ("leave", "replace")]
        if not going:
            return
        reports = await self._surveyor.ask()
        quorums = await self._policies.in_use_or_default()
        serving = {name for name, one in reports.items() if one.is_serving}
        newcomers = {member.node for member in plan.after.members} - set(reports)
        present = self._lack_of_sources(plan.before, reports, quorums)
        needed = majority_of(plan.after.n)
        coming = reason_of("of the next ring,", plan.after.owners, serving | newcomers, needed, _away(reports))
        if coded := _lack_of_fragments("of the present ring,", plan.before, reports):
            coded += "; if nodes are permanently gone, see `dynafs ring recover --help`"
        self._raise(name_list(going), [present, coming, coded])

    def _lack_of_sources(self, ring: Ring, reports: Mapping[str, NodeReport], quorums: QuorumsInUse) -> str:
        """Return why a change could not copy all data of a ring, empty if it could."""
        cluster = self._cluster
        serving = {name for name, one in reports.items() if one.is_serving}
        lack = partial(reason_of, "of the present ring,", ring.owners, serving, away=_away(reports))
        if reason := lack(quorums.unmet_sources(ring, serving)):
            if not any(one.problem for one in reports.values()):
                at_risk = quorums.at_risk(ring, serving)
                return f"{reason}; the others may lack objects of {named_buckets(at_risk)}" if at_risk else reason
            return f"{reason}; if nodes are permanently gone, {recover_without(cluster.view.state, serving, quorums)}"
        return ""

    async def finish(self, timeout_s: float) -> None:
        """Before this node stops: mark it as draining, and send its hints to the nodes that are up, for `timeout_s` at
        most."""
        self._status.set_draining(is_on=True)
        self._jobs.run_soon("handoff")
        loop = asyncio.get_running_loop()
        deadline_s = loop.time() + timeout_s
        while await self._hints.has_hints_for(self._cluster.is_up):
            if loop.time() > deadline_s:
                log.warning("node.hints_kept")
                return
            await asyncio.sleep(CHECK_PAUSE_S)

    @staticmethod
    def _raise(what: str, reasons: Iterable[str]) -> None:
        if found := [reason for reason in reasons if reason]:
            raise NotSafe(what, found)


def nodes_of(cluster: Cluster, machine: str) -> list[str]:
    """Return the members on a machine. Raises NotFound."""
    known = cluster.view.machines
    if machine not in known:
        raise NotFound("machine", f"{checked_node(machine, 'machine')}; the ring has {name_list(known) or 'none'}")
    return known[machine]


def _lack_of_fragments(when: str, ring: Ring, reports: Mapping[str, NodeReport], without: Sequence[str] = ()) -> str:
    """Return why some coded chunks could not be read without these nodes, empty if all could."""
    intact = {node for node, one in reports.items() if one.is_serving and one.is_intact} - set(without)
    return reason_of(when, ring.holders, intact, DATA_SLOTS, _away(reports, but=without), "fragments")


def _away(reports: Mapping[str, NodeReport], but: Sequence[str] = ()) -> list[str]:
    """Return the nodes that do not serve or lack fragments, each with the reason."""
    return [
        f"{node} {_why_away(one)}"
        for node, one in by_name(reports)
        if node not in but and not (one.is_serving and one.is_intact)
    ]


def _why_away(report: NodeReport) -> str:
    if report.problem:
        return "is down"
    if report.status.is_draining:
        return "is being drained"
    return "is returning" if report.is_returning else "resyncs its disk"
