"""Carries out the plan of a fork."""

import asyncio
from collections.abc import Callable, Iterable

from dynafs.sim.checks.checkers import Converged, NoErrors, check_limits
from dynafs.sim.checks.history import History
from dynafs.sim.environment.medium import Platter
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.environment.world import World
from dynafs.sim.errors import PromiseBroken
from dynafs.sim.majorities.lock_acts import LockActors
from dynafs.sim.majorities.plan import GUARDED, VERSIONED, Act, ForkPlan, Step, draw_fork
from dynafs.sim.majorities.restorable import StaysRestorable
from dynafs.sim.majorities.reunion import Reunion
from dynafs.sim.run import CONVERGE_MAX_S, Outcome, run_world, wait_for, wait_quiet

#: Virtual seconds in which empty nodes found a cluster.
FOUND_S = 10.0
#: Virtual seconds in which writes reach their last copy.
SPREAD_S = 2.0
#: Virtual seconds in which collection removes the chunks that it takes for unused.
COLLECT_S = 120.0


def run_random_fork(seed: int, show: Callable[[str], None] | None = None) -> Outcome:
    """Run the fork of a seed."""
    return run_fork(*draw_fork(seed), show)


def run_fork(options: WorldOptions, plan: ForkPlan, show: Callable[[str], None] | None = None) -> Outcome:
    """Run a plan in a new world."""
    return run_world(options, lambda world, history: Fork(world, history, plan).run(), show)


class Fork:
    """One run, in a world whose nodes have not started yet."""

    def __init__(self, world: World, history: History, plan: ForkPlan) -> None:
        self._world = world
        self._history = history
        self._plan = plan
        self._kept = StaysRestorable(world)
        self._actors = LockActors(world, history, plan, self._kept)
        self._reunion = Reunion(world, history, plan, self._kept, self._actors)
        #: {node: its real disk}, until it is remounted
        self._real: dict[str, Platter] = {}
        #: the members that a majority on empty disks has never met
        self._unmet: list[str] = []

    async def run(self) -> None:
        """Run the plan, and check the invariant once a second. Raises SimulationError."""
        tasks = [asyncio.create_task(self._play()), asyncio.create_task(self._watch())]
        try:
            await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            next(task for task in tasks if task.done()).result()
        finally:
            for task in tasks:
                task.cancel()

    async def _watch(self) -> None:
        while True:
            self._kept.check()
            self._check_unmet()
            check_limits(self._world)
            await asyncio.sleep(1.0)

    def _check_unmet(self) -> None:
        state = self._world.ring_state
        for name in self._unmet:
            if name in state.away and name not in self._actors.ordered_out:
                raise PromiseBroken("guess", f"{name} was put out for the time in which the cluster had never met it")
            if name in state.newest.vacated and name not in self._world.running:
                raise PromiseBroken("guess", f"{name} was rebuilt around by a cluster that has never met it")

    async def _play(self) -> None:
        world = self._world
        plan = self._plan
        world.trace.note("world", "plan", plan)
        world.start()
        await world.wait_connected()
        for bucket in (GUARDED, VERSIONED):
            await self._actors.make_bucket(bucket)
        await self._act(plan.before)
        self._fork()
        await asyncio.sleep(FOUND_S)
        await self._act(plan.meanwhile)
        self._reunion.expect([self._real.get(name, node.platter) for name, node in world.nodes.items()])
        for step in plan.steps:
            await self._take(step)
        await self._check_end()

    async def _act(self, acts: Iterable[Act]) -> None:
        for act in acts:
            await getattr(self._actors, act)()
        await asyncio.sleep(SPREAD_S)

    def _fork(self) -> None:
        """Stop all nodes, and start the majority on other disks."""
        world = self._world
        plan = self._plan
        world.kill(*world.names)
        self._kept.check()
        self._real = {name: world.nodes[name].platter for name in plan.remounted}
        for name in plan.majority:
            world.nodes[name].replace_disk()
            if plan.is_rollback:
                snapshot = world.nodes[name].platter = self._actors.snapshots[name]
                snapshot.generation = snapshot.generation or "g1"
        self._kept.unmounted += self._real.values()
        self._kept.note_loss()
        if not plan.is_rollback:
            self._unmet = [name for name in world.names if name not in plan.majority]
        who = "whole clusters" if len(plan.majority) == len(world.names) else "majorities"
        self._history.count(f"{who} rolled back" if plan.is_rollback else f"{who} emptied")
        world.start(*plan.majority)

    async def _take(self, step: Step) -> None:
        world = self._world
        running = [name for name in step.nodes if name in world.running]
        world.trace.note("world", step.move, step.nodes)
        # From then on the real ring may be in force, by which a member that is off does go out. One that runs does not.
        self._unmet = [name for name in self._unmet if step.move == "start" and name in step.nodes]
        match step.move:
            case "start":
                world.start(*step.nodes)
            case "remount":
                world.kill(*step.nodes)
                for name in step.nodes:
                    self._remount(name)
                world.start(*step.nodes)
            case "kill" | "cut_power" if running:
                getattr(world, step.move)(*running)
                await asyncio.sleep(1.0)
                world.start(*running)
            case "write" if running:
                await self._actors.write(nodes=running)
            case "reap" | "write_locked" | "overwrite" | "purge":
                await getattr(self._actors, step.move)()
        self._kept.check()
        await asyncio.sleep(step.pause_s)

    def _remount(self, name: str) -> None:
        """What the node has written meanwhile stays below the mount point."""
        node = self._world.nodes[name]
        real = self._real.pop(name)
        self._kept.unmounted.remove(real)
        self._kept.unmounted.append(node.platter)
        node.platter = real

    async def _check_end(self) -> None:
        world = self._world
        history = self._history
        reunion = self._reunion
        reunion.expect([node.platter for node in world.nodes.values()])
        await reunion.wait()
        for bucket in reunion.lost_buckets:
            await self._actors.make_bucket(bucket)
        await reunion.check()
        world.accept_losses()
        await self._actors.overwrite(share=1.0)
        await asyncio.sleep(COLLECT_S)
        await reunion.wait()
        await reunion.check()
        await wait_for(Converged(), CONVERGE_MAX_S, world, history)
        await wait_quiet(world)
        self._kept.check()
        NoErrors(()).check(world, history)
