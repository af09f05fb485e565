"""One node fails without dying, and no request through another one waits for it (`sim.failing`)."""

import asyncio
import random
from collections.abc import Sequence
from itertools import count

from dynafs.core.files import FileName
from dynafs.sim.environment.disk import DiskConditions
from dynafs.sim.environment.network import NetworkConditions
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.errors import PromiseBroken
from dynafs.sim.failing.faults import FAULTS, Fault, stutters
from dynafs.sim.failing.prompt import PromptClient
from dynafs.sim.failing.requests import KINDS, Requests, make_buckets
from dynafs.sim.scenarios.coded_stage import set_code
from dynafs.sim.scenarios.stage import Stage, scenario

#: When clients start, in seconds from the beginning of the fault. The first ones are in flight at that instant.
STARTS_S = (-0.03, -0.01, 0.0, 0.2, 0.89, 0.98, 3.5)
SPREAD_S = 0.02


class _Traffic:
    """The clients of one run."""

    def __init__(self, stage: Stage, fault: Fault) -> None:
        self._stage = stage
        self._fault = fault
        self._rng = random.Random(f"{stage.world.options.seed} failing")  # noqa: S311
        self._victim = self._rng.choice(stage.world.names)
        self._healthy = [name for name in stage.world.names if name != self._victim]
        self._numbers = count()
        self._failures: list[str] = []

    async def run(self) -> None:
        """Let the victim fail among clients of all kinds. Raises PromiseBroken."""
        clients = [
            self._client(requests, bucket, start_s + self._rng.uniform(0, SPREAD_S))
            for start_s in STARTS_S
            for requests, buckets in KINDS.items()
            for bucket in buckets
        ]
        await asyncio.gather(self._strike(), *clients)
        if self._failures:
            raise PromiseBroken("prompt", f"while {self._victim} fails, " + "; ".join(self._failures))

    async def _strike(self) -> None:
        await asyncio.sleep(-STARTS_S[0])
        await self._fault(self._stage.world, self._victim)

    async def _client(self, requests: Requests, bucket: str, start_s: float) -> None:
        await asyncio.sleep(start_s - STARTS_S[0])
        # A forwarded write depends on its owner once that has answered, so none may be in flight when the node stops.
        # Writes of siblings are forwarded, and so are decisions about an object that another node has just decided.
        may_forward = start_s >= 0 and self._fault is not stutters
        if bucket == "siblings" and not may_forward:
            return
        nodes: Sequence[str] = self._rng.sample(self._healthy, self._rng.choice([1, 2]) if may_forward else 1)
        name = FileName(bucket, f"{next(self._numbers)}-{requests.__name__}")
        try:
            await requests(PromptClient(self._stage.world, self._stage.history, str(name), nodes), name)
        except PromiseBroken as error:
            self._failures.append(error.message)


def _add(cluster: str, fault: Fault, nodes: int, zones: str = "") -> None:
    async def script(stage: Stage) -> None:
        if zones:
            await set_code(stage)
        await stage.client.ask("n1", make_buckets)
        await asyncio.sleep(1.0)
        await _Traffic(stage, fault).run()

    script.__name__ = f"one_of_{cluster}_{fault.__name__}"
    script.__doc__ = fault.__doc__
    network = NetworkConditions(delay_s=0.001, jitter_s=0.0005)
    disk = DiskConditions(sync_s=0.001, cached_rows=0.9, rows_kept_s=0.02)
    scenario(WorldOptions(nodes=nodes, zones=zones, network=network, disk=disk, has_busy_files=True))(script)


for _fault in FAULTS:
    _add("three", _fault, 3)
    _add("six", _fault, 6)
    _add("four_coded", _fault, 4, "abcd")
