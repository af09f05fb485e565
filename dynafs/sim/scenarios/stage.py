"""The parts of a scenario: a world with one client, and functions that state what must hold."""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from dynafs.config import HealingSettings
from dynafs.core.files import FileName
from dynafs.core.ring import file_hash
from dynafs.errors import DynafsError
from dynafs.sim.checks.history import History
from dynafs.sim.client import SimClient, Target
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.environment.world import World
from dynafs.sim.errors import PromiseBroken, SimulationError
from dynafs.sim.run import Outcome, run_script, run_world

SMALL = 200
MIDDLE = 4_000
LARGE = 12_000
POLLS_MAX = 20_000


@dataclass
class Stage:
    """A world with one client, and short forms of its operations on the bucket demo."""

    world: World
    history: History
    client: SimClient = field(init=False)

    def __post_init__(self) -> None:
        """Create the client."""
        self.client = SimClient(self.world, self.history)

    async def put(self, node: str, path: str, value: str, size_bytes: int = SMALL) -> bool:
        """Write demo/path through a node; return whether it was acknowledged."""
        return await self.client.put(node, Target("demo", path), value, size_bytes, piece_bytes=1024)

    async def get(self, node: str, path: str) -> bool:
        """Read demo/path through a node; return whether the read succeeded, with or without a file."""
        return await self.client.get(node, Target("demo", path))

    def last(self, path: str) -> str | None:
        """Return the value of the last successful operation on demo/path."""
        return self.history.files[f"demo/{path}"][-1].value

    def owners(self, path: str) -> tuple[str, ...]:
        """Return the owners of demo/path in preference order."""
        return self.world.owners(file_hash(FileName("demo", path).key))

    def non_owner(self, path: str) -> str:
        """Return a node that is no owner of demo/path."""
        return next(name for name in self.world.names if name not in self.owners(path))


def expect(condition: object, message: str) -> None:
    """Raise PromiseBroken unless the condition holds."""
    if not condition:
        raise PromiseBroken("scenario", message)


async def until(condition: Callable[[], object], poll_s: float = 0.0005) -> None:
    """Wait for a condition. Raises PromiseBroken if it takes too long."""
    for _ in range(POLLS_MAX):
        if condition():
            return
        await asyncio.sleep(poll_s)
    expect(condition=False, message="the moment that the scenario waits for never came")


class _Scenario(NamedTuple):
    script: Callable[[Stage], Awaitable[None]]
    options: WorldOptions
    faults: tuple[str, ...]
    is_forked: bool
    needs_operator: bool


SCENARIOS: dict[str, _Scenario] = {}
Script = Callable[[Stage], Awaitable[None]]


def scenario(
    options: WorldOptions | None = None,
    faults: tuple[str, ...] = (),
    *,
    is_forked: bool = False,
    needs_operator: bool = False,
) -> Callable[[Script], Script]:
    """Return a decorator that registers a script under its name.

    faults: the kinds of faults (`plan.FaultKind`) that explain error events.
    is_forked: whether the script starts the nodes, and has the checks of `sim.majorities` instead of the usual ones.
    needs_operator: whether the script does more harm than ordinary life does, so that `Unattended` does not apply.
    """

    def register(script: Script) -> Script:
        name = script.__name__.replace("_", "-")
        SCENARIOS[name] = _Scenario(script, options or WorldOptions(), faults, is_forked, needs_operator)
        return script

    return register


def run_scenario(name: str, seed: int, show: Callable[[str], None] | None = None) -> Outcome:
    """Run one scenario with one seed."""
    found = SCENARIOS[name]

    async def script(world: World, history: History) -> None:
        try:
            await found.script(Stage(world, history))
        except SimulationError:
            raise
        except DynafsError as error:
            raise PromiseBroken("scenario", f"a step failed with {error.code}: {error.message}") from error

    options = replace(found.options, seed=seed)
    if found.is_forked:
        return run_world(options, script, show)
    return run_script(options, script, list(found.faults), show, needs_operator=found.needs_operator)


def chunk_count(stage: Stage) -> int:
    """Return the total number of chunks on all nodes."""
    return sum(len(node.platter.index.tables["chunks"]) for node in stage.world.nodes.values())


def rot_all(stage: Stage, node: str) -> list[bytes]:
    """Flip a bit in every chunk on a node's disk; return their ids."""
    platter = stage.world.nodes[node].platter
    chunk_ids = sorted(platter.index.tables["chunks"])
    for chunk_id in chunk_ids:
        platter.rot(stage.world.nodes[node].disk.rng, chunk_id)
    return chunk_ids


def stop_jobs(stage: Stage, *names: str) -> None:
    """Pause these background jobs on all running nodes."""
    for node in stage.world.running:
        for name in names:
            stage.world.nodes[node].services.jobs[name].pause()


def resume_jobs(stage: Stage) -> None:
    """Resume all background jobs on all running nodes."""
    for node in stage.world.running:
        for job in stage.world.nodes[node].services.jobs.by_name.values():
            job.resume()


async def restart_with(stage: Stage, healing: HealingSettings) -> None:
    """Restart all nodes with other settings."""
    stage.world.healing = healing
    for name in stage.world.running:
        stage.world.kill(name)
    stage.world.start()
    await stage.world.wait_connected()
