"""Rebuilds: the ring changes that vacate members which have been out for long, and that give them their share back."""

import math
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace

from dynafs.admin.maintenance.draining import Maintenance
from dynafs.admin.maintenance.job_limits import pass_on_limits
from dynafs.admin.ring_changes.room import is_negligible, shortages
from dynafs.admin.survey.node_status import StatusSurvey
from dynafs.cluster.membership import RingConsensus
from dynafs.cluster.membership.cluster import Cluster
from dynafs.cluster.timing.ages import Ages
from dynafs.config import HealingSettings
from dynafs.core.ring.absence import can_vacate, healing_to, is_healing_change, is_overtaken, plan_vacating
from dynafs.core.ring.change import Change
from dynafs.core.ring.plan import Plan
from dynafs.core.ring.transition import RingState, Step
from dynafs.errors import DynafsError, NotSafe
from dynafs.errors.names import name_list
from dynafs.local.observe.events import get_logger
from dynafs.local.ports import Clock

log = get_logger()

#: Longest pause before a rebuild is tried or checked again; a tenth of `rebuild_after_s` if that is less.
RETRY_S_MAX = 300.0


class Rebuilds:
    """Proposes those changes, on the one node that looks after absences."""

    def __init__(
        self,
        cluster: Cluster,
        consensus: RingConsensus,
        surveyor: StatusSurvey,
        maintenance: Maintenance,
        clock: Clock,
        settings: HealingSettings,
        run_apart: Callable[..., Awaitable[Plan]],
    ) -> None:
        """Begin with no rebuild due.

        run_apart: runs the planning, which takes seconds for a large cluster; see `Dependencies`.
        """
        self._run_apart = run_apart
        self._cluster = cluster
        self._consensus = consensus
        self._surveyor = surveyor
        self._maintenance = maintenance
        self._clock = clock
        self._after_s = settings.rebuild_after_s
        self._ages = Ages(clock)
        self._not_before_s = -math.inf
        self._retry_s = min(RETRY_S_MAX, settings.rebuild_after_s / 10)
        #: since when the current rebuild has been waiting for room
        self._stalled_s: float | None = None
        #: why the last rebuild that was due has not begun, else empty
        self.obstacle = ""
        #: the members whose rebuild is due and not safe, which is then what `obstacle` says
        self.blocked: list[str] = []

    def on_ring_learned(self, before: RingState, state: RingState) -> None:
        """Do not repeat a cancelled change at once: an operator may want another one, or it has run out of room."""
        self.obstacle = ""
        self._stalled_s = None
        self.blocked = []
        is_cancelled = state.step is Step.STABLE and state.ring.epoch == before.ring.epoch
        if is_cancelled and is_healing_change(before) and not is_overtaken(before):
            self._not_before_s = self._clock.monotonic_s() + self._after_s
        elif state.away != before.away or state.ring.epoch != before.ring.epoch:
            self._not_before_s = -math.inf

    def due_at_ms(self) -> int:
        """Return when the data of the members that are out is due to be rebuilt, 0 if none waits for that."""
        state = self._consensus.state
        now_ms = self._clock.wall_ms()
        out_ms = [state.away[node].since_ms for node in state.out if node not in state.ring.vacated]
        if not out_ms:
            return 0
        not_before_ms = now_ms + 1000 * (self._not_before_s - self._clock.monotonic_s())
        return int(max(min(now_ms, *out_ms) + 1000 * self._after_s, not_before_ms))

    async def step(self, *, is_on: bool) -> None:
        """Begin or cancel a ring change if that is due.

        is_on: whether members may be vacated.

        Raises DynafsError.
        """
        state = self._consensus.state
        now_s = self._clock.monotonic_s()
        if is_overtaken(state):
            await self._consensus.propose(state.cancelled())
        elif now_s < self._not_before_s:
            return
        elif state.step is Step.STABLE:
            due = self._due(state) if is_on else []
            try:
                await self._begin(state, due)
            except DynafsError as error:
                self.obstacle = error.message
                self._not_before_s = now_s + self._retry_s
                self.blocked = due if isinstance(error, NotSafe) else []
                raise
        elif state.step is Step.MOVING and is_healing_change(state):
            self._not_before_s = now_s + self._retry_s
            await self._cancel_if_stalled(state, now_s)

    async def _cancel_if_stalled(self, state: RingState, now_s: float) -> None:
        """Give clients back the space that a rebuild has taken in vain."""
        reports = await self._surveyor.ask(among=self._cluster.view.required)
        if not any(one.status.waits_for_room for one in reports.values()):
            self._stalled_s = None
        elif self._stalled_s is None:
            self._stalled_s = now_s
        elif now_s - self._stalled_s >= self._after_s:
            await self._consensus.propose(state.cancelled())

    async def _begin(self, state: RingState, due: Sequence[str]) -> None:
        """Propose the change that is due, a change back first. Raises DynafsError if none can be made."""
        if back := _back(state):
            try:
                await self._propose(state, back=back)
            except NotSafe:
                if not due:
                    raise
            else:
                return
        if due:
            await self._propose(state, due=due)

    async def _propose(self, state: RingState, *, due: Sequence[str] = (), back: Sequence[str] = ()) -> None:
        """Vacate members, or give them their share back. Raises NotSafe if that cannot end."""
        plan = await self._run_apart(plan_vacating, state, {*state.ring.vacated, *due}.difference(back))
        doing = f"rebuilding the data of {name_list(due)}" if due else f"moving data back to {name_list(back)}"
        reports = await self._surveyor.ask(needs_forms=bool(state.ring.holders))
        gaining = {move.to for move in (*plan.moves, *plan.slot_moves)}
        if down := sorted(node for node in gaining if reports[node].problem or node in state.away):
            raise NotSafe(doing, [f"it needs {name_list(down)}"])
        if found := shortages(plan, reports):
            lower = "lower a weight with `dynafs ring stage weight NODE WEIGHT`, then `dynafs ring commit`"
            raise NotSafe(doing, [*found, f"free space, add disks, or {lower}"])
        try:
            await self._maintenance.check_changes([Change("leave", node) for node in due], plan)
        except NotSafe as error:
            raise NotSafe(doing, error.reasons) from None
        await pass_on_limits(self._cluster, reports)
        await self._consensus.propose(replace(healing_to(state, plan.after), is_forced=is_negligible(plan, reports)))
        log.info("ring.healing", vacated=list(plan.after.vacated), epoch=plan.after.epoch)

    def _due(self, state: RingState) -> list[str]:
        """Return the members to vacate now: all that are out or none, since none of them can take another's data."""
        nodes = [node for node in state.out if node not in state.ring.vacated]
        if not set(nodes).isdisjoint(self._cluster.unmet):
            return []
        absences = [(node, state.away[node].since_ms) for node in nodes]
        is_due = any(self._ages.age_ms((node, at_ms), at_ms) >= 1000 * self._after_s for node, at_ms in absences)
        return nodes if is_due and can_vacate(state.ring, [*state.ring.vacated, *nodes]) else []


def _back(state: RingState) -> list[str]:
    """Return the vacated members that get their share back now. They wait for others that are returning, as the nodes
    of a disk or machine do together: a change for some alone would deal out the share of the rest anew."""
    if any(node in state.away and node not in state.out for node in state.ring.vacated):
        return []
    return [node for node in state.ring.vacated if node not in state.away]
