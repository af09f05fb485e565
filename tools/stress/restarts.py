#!/usr/bin/env python3
"""Stop and start real nodes in every planned way, while clients that never retry use the other nodes.

    tools/dev stress restarts [--stops 20] [--seed S] [--keep DIR]

Half of the stops are in a cluster of three nodes, half in one of five. A node is drained and gets SIGTERM, gets SIGTERM
alone, or is restarted by `dynafs cluster restart --rolling`. The next one stops as soon as the one before is ready.
Clients write, copy, upload in parts, delete, read and list through the native API and S3, in plain and in versioned
buckets; several of them compete for the same files, with conditions and without.

Exit code 1: a request fails, a response is wrong, an acknowledged write cannot be read, or a node ends with an error.
"""

import argparse
import asyncio
import random
import re
import sys
from collections.abc import Sequence
from itertools import chain
from pathlib import Path

from botocore.credentials import Credentials

from dynafs.launch.dev_s3 import KEY_ID, s3_lines
from dynafs.launch.dev_settings import read_plan
from tests.support.one_shot import one_shot_session
from tests.support.processes import ProcessCluster
from tools.stress.client import CLIENT_TIMEOUT, Client
from tools.stress.mixed_load import mixed_load
from tools.stress.progress import check, print_step
from tools.stress.stage import drain
from tools.stress.status_watch import WatchedCluster
from tools.stress.upgrade_load import Load
from tools.stress.workplace import workplace

#: Requests between the start of the load and the first stop.
WARM_UP_REQUESTS = 200
DRAINED_S_MAX = 120.0


class Restarts:
    """The planned stops of one cluster."""

    def __init__(self, cluster: ProcessCluster, client: Client, load: Load) -> None:
        self._cluster, self._client, self._load = cluster, client, load

    async def run(self, stops: int) -> None:
        """Stop nodes so many times; the last ones in a rolling restart, if that leaves two stops of other kinds."""
        names = self._cluster.names
        is_rolling = stops >= len(names) + 2
        order = [names[number % len(names)] for number in range(stops - is_rolling * len(names))]
        for number, name in enumerate(order):
            await self._restart(name, names[(number + 1) % len(names)], is_drained=number % 2 == 1)
        if is_rolling:
            await restart_rolling(self._cluster, self._load, [[name] for name in names])

    async def _restart(self, name: str, following: str, *, is_drained: bool) -> None:
        await self._load.withdraw(name)
        if is_drained:
            await drain(self._client, name, DRAINED_S_MAX)
        code = (await self._cluster.stop(name))[name]
        check(f"{name} ends with code {code} after {'a drain and ' * is_drained}SIGTERM", code == 0)
        await self._cluster.launch(name)
        # So that nothing delays the next stop.
        await self._load.withdraw(name, following)
        await self._cluster.wait_ready(name)
        print_step(f"{name} is back. {self._load.found()}")


async def restart_rolling(cluster: ProcessCluster, load: Load, machines: Sequence[Sequence[str]]) -> None:
    """Run the command. Clients leave the nodes of a machine one restart ahead, since it does not wait for them."""
    await load.withdraw(*chain(*machines[:2]))
    command = ("cluster", "restart", "--rolling", "--yes", "--url", cluster.url(machines[-1][-1]))
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-m", "dynafs", *command, stderr=asyncio.subprocess.PIPE
    )
    assert process.stderr is not None
    async for line in process.stderr:
        print_step(line.decode().strip())
        if found := re.match(rb"restarting \S+ \((\d+) of", line):
            await load.withdraw(*chain(*machines[int(found[1]) - 1 :][:2]))
    check("the rolling restart succeeds", await process.wait() == 0)


async def test(cluster: ProcessCluster, stops: int, seed: int) -> None:
    """Restart the nodes of a new cluster under load, then read everything through every node."""
    async with one_shot_session(CLIENT_TIMEOUT) as session:
        try:
            await cluster.start()
            await s3_lines(cluster.path, None)  # makes the key
            load = await mixed_load(cluster, session, seed, Credentials(KEY_ID, read_plan(cluster.path).s3_secret))
            async with load.running():
                await load.wait_for_requests(WARM_UP_REQUESTS)
                await Restarts(cluster, Client(cluster, session, seed), load).run(stops)
            count = await load.verify()
        finally:
            await cluster.stop()
    for problem in [*load.failures, *load.wrong][:20]:
        print_step(problem)
    check(f"{load.failures.total()} of {load.requests.total()} requests failed in {stops} stops", not load.failures)
    check(f"every response is right, and every node returns all {count} files", not load.wrong)


def main() -> int:
    """Run the test."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--stops", type=int, default=20, help="stops of both clusters together")
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(2**32))
    parser.add_argument("--keep", type=Path, help="leave data and logs in this directory")
    chosen = parser.parse_args()
    if chosen.stops < 1:
        parser.error("--stops: use at least 1")
    with workplace("restarts", chosen.keep) as path:
        for count, stops in ((3, chosen.stops - chosen.stops // 2), (5, chosen.stops // 2)):
            if stops:
                print_step(f"seed {chosen.seed}: {stops} stops among {count} nodes")
                asyncio.run(test(WatchedCluster(path / f"{count}-nodes", count, has_s3=True), stops, chosen.seed))
    print_step("all checks passed")
    return 0


if __name__ == "__main__":
    sys.exit(main())
