"""An operator who reads the next step of `dynafs status`, and carries out the commands in it."""

import asyncio
import re
from functools import partial

from dynafs.core.ring.change import Change
from dynafs.core.ring.plan import make_plan
from dynafs.errors import DynafsError
from dynafs.services import Services
from dynafs.sim.client import SimClient
from dynafs.sim.environment.world import World
from dynafs.sim.errors import PromiseBroken

STEPS_MAX = 40
PAUSE_S = 4.0
_IF_GONE = "if it is permanently gone"


class Operator:
    """Works through the first node, which never fails."""

    def __init__(self, world: World, client: SimClient) -> None:
        self._world = world
        self._client = client
        self._staged: list[Change] = []
        #: the commands that were carried out, without "dynafs"
        self.commands: list[str] = []

    async def follow(self, gone: str = "") -> None:
        """Follow the next steps until the cluster is healthy.

        gone: a node that cannot be started.

        Raises PromiseBroken if a step is refused or leads nowhere.
        """
        for _ in range(STEPS_MAX):
            status = await self._client.ask(self._world.names[0], lambda services: services.verdict())
            if status.verdict == "healthy" and self._world.ring_state.next_ring is None:
                return
            await self._take(status.next_step, gone)
            await asyncio.sleep(PAUSE_S)
        raise PromiseBroken("advice", f"the cluster stays {status.verdict}: {status.problems}; {status.next_step}")

    async def _take(self, step: str, gone: str) -> None:
        self._world.trace.note("operator", "next", step)
        if (start := re.match(r"start (n\d+)", step)) and start[1] != gone:
            self._world.start(start[1])
        elif start:
            await self.paste(step.partition(_IF_GONE)[2])
        elif not step.startswith("wait"):
            await self.paste(step)

    async def paste(self, advice: str) -> None:
        """Carry out the commands in a text. Raises PromiseBroken if one is refused."""
        for command in re.findall("`dynafs (.+?)`", advice):
            self.commands.append(command)
            try:
                await self._client.ask(self._world.names[0], partial(self._run, command))
            except DynafsError as error:
                raise PromiseBroken("advice", f"`dynafs {command}` is refused: {error.message}") from error

    async def _run(self, command: str, services: Services) -> None:
        match command.replace("NEW_NODE", self._world.names[-1]).split():
            case ["ring", "stage", "join", node]:
                self._staged.append(Change("join", node))
            case ["ring", "stage", "leave", node]:
                self._staged.append(Change("leave", node))
            case ["ring", "stage", "replace", node, by]:
                self._staged.append(Change("replace", node, by=by))
            case ["ring", "commit"]:
                await self._commit(services)
            case ["ring", "recover", *new]:
                nodes = {node: f"{node}:1" for node in new}
                await services.recovery.commit(nodes, (await services.recovery.plan(nodes)).hash)
            case ["quorum", bucket, *options]:
                numbers = dict(zip(options[::2], map(int, options[1::2]), strict=True))
                await services.bucket_quorums.change(bucket, numbers.get("--r"), numbers.get("--w"))
            case ["jobs", "--node", node, "--start", job]:
                self._world.nodes[node].services.jobs.run_soon(job)
            case ["ring", "transfers", "--wait"]:
                pass
            case _:
                raise PromiseBroken("advice", "the simulated operator does not know this command")

    async def _commit(self, services: Services) -> None:
        changes = self._staged
        self._staged = []
        state = services.consensus.state
        plan = make_plan(state.ring, changes, state.epoch_max + 1)
        await services.maintenance.check_changes(changes, plan)
        await services.consensus.propose(state.moving_to(plan.after))
