"""The ring: its members, staging changes, committing a plan, and how far a change is."""

from aiohttp import web

from dynafs.admin.maintenance.draining import nodes_of
from dynafs.admin.ring_changes.code_status import code_status
from dynafs.admin.ring_changes.data_sizes import partition_size
from dynafs.admin.ring_changes.more_copies import as_requested, planned_quorums
from dynafs.admin.ring_changes.outcome import last_change
from dynafs.admin.ring_changes.plan_report import loss_warnings, plan_report
from dynafs.admin.ring_changes.ring_report import transfer_progress
from dynafs.admin.ring_changes.staging import plan_of
from dynafs.api.operating.ring import (
    PastRing,
    Ring,
    RingHistory,
    RingMember,
    RingPlan,
    RingTransfers,
)
from dynafs.api.operating.ring_changes import Leave, RingChange, RingCommit, SetWeights
from dynafs.core.ring.change import Change
from dynafs.core.ring.history import Past
from dynafs.core.ring.plan import Plan
from dynafs.core.ring.shares import fair_shares
from dynafs.core.ring.transition import RingState, Step
from dynafs.errors import DynafsError, RingChanged
from dynafs.errors.names import in_order
from dynafs.http.native.operating.changes import change_of
from dynafs.http.responses import json_response
from dynafs.http.routing.parameters import NoQuery
from dynafs.http.routing.route import Call, PlainCall
from dynafs.services import Services

#: How often a change is staged or committed again when another one was decided meanwhile.
STAGE_ATTEMPTS_MAX = 8


class RingRoutes:
    """Describes the ring and changes it."""

    def __init__(self, services: Services) -> None:
        self._services = services
        self._me = services.settings.node.name

    async def show(self, _: PlainCall) -> web.StreamResponse:
        """Return the members with their shares."""
        ring = self._services.ring
        cluster = self._services.cluster
        shares = fair_shares(ring.members, ring.partition_count, ring.n)
        members = [
            RingMember(
                one.node,
                one.zone,
                one.weight,
                cluster.membership.is_up(one.node),
                ring.loads[one.node],
                round(shares[one.node], 2),
            )
            for one in ring.members
        ]
        return json_response(
            Ring(
                ring.epoch,
                ring.n,
                ring.partition_count,
                ring.digest.hex(),
                self._me,
                members,
                cluster.view.state.step,
                self._services.newcomers.waiting,
            )
        )

    async def plan(self, _: PlainCall) -> web.StreamResponse:
        """Return what the staged changes would take."""
        return json_response(await self._planned(await self._state()))

    async def clear(self, _: PlainCall) -> web.StreamResponse:
        """Drop all staged changes; return the plan that is left."""
        return json_response(await self._planned(await self._services.consensus.amend(RingState.cleared)))

    async def stage(self, call: Call[None, NoQuery, RingChange]) -> web.StreamResponse:
        """Stage one more change; return the plan. A change that no ring can be planned for is rejected."""
        services = self._services
        body = call.body
        consensus = self._services.consensus
        if isinstance(body, Leave) and body.is_machine:
            changes = [Change("leave", node) for node in nodes_of(services.cluster, body.node)]
        elif isinstance(body, SetWeights):
            changes = await services.ring_changes.weigher.by_size(await self._state())
        else:
            state = await self._state()
            change = as_requested(change_of(body), state, services.status.first_copies)
            changes = await services.ring_changes.weigher.weighed(state, services.ring_changes.completed(change))
        for _ in range(STAGE_ATTEMPTS_MAX):
            staged, plan = await services.ring_changes.staging(await self._state(), changes)
            report = await self._report(staged, plan)
            try:
                await consensus.propose(staged)
            except RingChanged:
                continue
            return json_response(report)
        raise RingChanged(consensus.state.version)

    async def commit(self, call: Call[None, NoQuery, RingCommit]) -> web.StreamResponse:
        """Begin to move to the ring of a plan; return how far that is."""
        state = await self._state()
        for _ in range(STAGE_ATTEMPTS_MAX):
            try:
                await self._services.ring_changes.commit(state, call.body.hash, is_forced=call.body.force)
            except RingChanged:
                # Nodes raise the version by themselves, as after a disk is replaced. That need not void the plan.
                staged = state.staged
                state = await self._state()
                if not staged or state.staged != staged:
                    raise
            else:
                return json_response(await self._transfers(is_after_change=True))
        raise RingChanged(state.version)

    async def cancel(self, _: PlainCall) -> web.StreamResponse:
        """Stay with the present ring; return the transfers."""
        await self._services.consensus.amend(RingState.cancelled)
        return json_response(await self._transfers(is_after_change=True))

    async def transfers(self, _: PlainCall) -> web.StreamResponse:
        """Return how many of its partitions each new owner has, or how the last change has ended."""
        if self._services.cluster.view.is_stable:
            await self._services.former_members.catch_up()
        return json_response(await self._transfers())

    async def _transfers(self, *, is_after_change: bool = False) -> RingTransfers:
        view = self._services.cluster.view
        done = {}
        try:
            if view.state.step is Step.MOVING:
                done = await self._services.rebalancer.progress(view)
        except DynafsError:
            # The change is made, so an error would mislead. Its progress is reported as unknown.
            if not is_after_change:
                raise
        reports = await self._services.surveyor.ask(among=None if view.has_holders else list(done))
        gaining = filter(view.state.gains, in_order(view.nodes))
        nodes = [transfer_progress(view.state, node, done.get(node), reports) for node in gaining]
        return RingTransfers(
            self._me,
            view.version,
            view.state.step,
            view.state.ring.epoch,
            view.ring.epoch,
            nodes,
            code_status(view, reports),
            [str(change) for change in view.state.staged],
            last_change(view.state, self._services.register.history),
            [] if is_after_change else await self._services.former_members.assess(view),
        )

    async def history(self, _: PlainCall) -> web.StreamResponse:
        """Return the rings that this node has seen."""
        register = self._services.register
        rings = [
            PastRing(past.epoch, past.outcome, list(past.changes), past.began_ms, past.ended_ms)
            for past in register.history or (Past(register.state.ring.epoch, "founded"),)
        ]
        return json_response(RingHistory(self._me, rings))

    async def _state(self) -> RingState:
        """Return the ring state. Only members are told of each staged change, so a newcomer asks them."""
        cluster = self._services.cluster
        if not cluster.is_member:
            await cluster.catch_up(cluster.others)
        return cluster.view.state

    async def _planned(self, state: RingState) -> RingPlan:
        state.check_staged()
        return await self._report(state, await plan_of(state))

    async def _report(self, state: RingState, plan: Plan) -> RingPlan:
        services = self._services
        needs_forms = bool(plan.after.holders)
        w, quorums = await planned_quorums(plan, services.policies)
        # One node is no sample of the rest: a few large chunks spread unevenly.
        reports = await (services.ring_changes.survey(plan) if needs_forms else services.surveyor.ask_briefly())
        if newcomers := [node for node in plan.after.zones if node not in reports and services.cluster.is_up(node)]:
            reports |= await services.surveyor.ask(among=newcomers)
        size = partition_size(state.ring, reports, needs_forms=needs_forms)
        losses = await loss_warnings(plan, services.cluster, services.policies)
        losses += services.newcomers.warnings(plan.changes)
        return plan_report(state, plan, reports, seen_by=self._me, w=w, size=size, quorums=quorums, losses=losses)
