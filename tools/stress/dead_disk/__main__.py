"""Let disks die under S3 clients that never retry, and check that the cluster goes on and heals by itself.

    tools/dev stress dead-disk [--seed S] [--keep DIR] [CASE ...]

nodes, nodes-coded         one of four nodes is killed; settings change, space is freed, the data is rebuilt, a second
                           node is lost, and both return
three, three-coded         the same with three nodes, which cannot rebuild
machine, machine-coded     the same on four disks of one `dynafs serve`; the dead disk is mounted again
replaced, replaced-coded   the same, but it is replaced
two-disks                  one of the two disks of a machine is replaced while a client reads
full, zone, zone-alone     a node dies where there is no room, or no other node in its zone
return, return-coded, return-rebuilt, return-rebuilt-coded
                           the bytes that a return moves after 1 % of the data has changed

Each case takes one to three minutes. Those on one machine and `full` mount file systems, so they need root. With
--keep, operator.txt has the output of `dynafs status` and others at each stage, and webhook.txt what was told.
"""

import argparse
import asyncio
import random
from collections.abc import Callable, Coroutine
from functools import partial
from pathlib import Path

from tests.support.commands import FORK_SERVER
from tools.stress.dead_disk.dead_ends import dead_zone, full_disks
from tools.stress.dead_disk.differences import differences
from tools.stress.dead_disk.outage import REBUILD_AFTER_S, outage
from tools.stress.dead_disk.sites import Box, Nodes
from tools.stress.dead_disk.two_disks import two_disks
from tools.stress.progress import print_step
from tools.stress.stage import Stage
from tools.stress.workplace import workplace

Case = Callable[[Stage], Coroutine[None, None, None]]


def _cases(suffix: str, *, is_coded: bool) -> dict[str, Case]:
    cases: dict[str, Case] = {
        "nodes": lambda stage: outage(Nodes(stage, 4, REBUILD_AFTER_S), is_coded=is_coded),
        "three": lambda stage: outage(Nodes(stage, 3, 5.0), is_coded=is_coded),
        "machine": lambda stage: outage(Box(stage, REBUILD_AFTER_S), is_coded=is_coded),
        "replaced": lambda stage: outage(Box(stage, REBUILD_AFTER_S), is_coded=is_coded, is_replaced=True),
        "return": partial(differences, is_coded=is_coded, is_rebuilt=False),
        "return-rebuilt": partial(differences, is_coded=is_coded, is_rebuilt=True),
    }
    return {name + suffix: case for name, case in cases.items()}


CASES: dict[str, Case] = {
    **_cases("", is_coded=False),
    **_cases("-coded", is_coded=True),
    "two-disks": two_disks,
    "full": full_disks,
    "zone": partial(dead_zone, is_helped=True),
    "zone-alone": partial(dead_zone, is_helped=False),
}


def main() -> None:
    """Run the cases named, or all."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(2**32))
    parser.add_argument("--keep", type=Path, help="leave data and logs in this directory")
    parser.add_argument("names", nargs="*", choices=[*CASES, []], metavar="CASE")
    chosen = parser.parse_args()
    print_step(f"seed {chosen.seed}")
    for name in chosen.names or CASES:
        print_step(f"==== {name}")
        with workplace("dead-disk", chosen.keep and chosen.keep / name) as path, FORK_SERVER.enabled():
            stage = Stage(path, chosen.seed, 0, 0)
            try:
                asyncio.run(CASES[name](stage))
            finally:
                for where in stage.mounts[::-1]:
                    stage.unmount(where)
    print_step("all checks passed")


if __name__ == "__main__":
    main()
