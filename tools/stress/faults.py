#!/usr/bin/env python3
"""Break real nodes in every way possible on this machine, and check that nothing is lost and all copies are repaired.

    tools/dev stress faults [--seed S] [--keep DIR] [--files N] [--overwrites N] [NAME ...]

Names: kill wipe refill rot full power clocks slow space. All of them take under 15 minutes. `full` and `power` need
root (they mount their own file systems), `clocks` needs gcc, `refill` needs wrk. A check that cannot run here fails,
unless it was left out by name. --files 10000 --overwrites 100 make `space` long, and need 40 GB of disk.
"""

import argparse
import asyncio
import ctypes
import random
import shutil
import sys
import tempfile
from pathlib import Path

from tests.support.tls_switch import TLS, TLS_HELP
from tools.stress.disk_limits import full, power, space
from tools.stress.disk_losses import refill, rot, wipe
from tools.stress.node_faults import clocks, kill, slow
from tools.stress.progress import print_step
from tools.stress.stage import Stage

CHECKS = {one.__name__: one for one in (kill, wipe, refill, rot, full, power, clocks, slow, space)}


def main() -> None:
    """Run the checks named, or all."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(2**32))
    parser.add_argument("--keep", type=Path, help="leave data and logs in this directory")
    parser.add_argument("--files", type=int, default=1500, help="files that `space` makes and deletes")
    parser.add_argument("--overwrites", type=int, default=12, help="times that `space` overwrites 256 MiB")
    parser.add_argument("names", nargs="*", choices=[*CHECKS, []], metavar="NAME")
    parser.add_argument("--tls", action="store_true", help=TLS_HELP)
    chosen = parser.parse_args()
    TLS.set(is_on=chosen.tls)
    ctypes.CDLL(None).prctl(36, 1)  # PR_SET_CHILD_SUBREAPER: no process of a node outlives this run
    print_step(f"seed {chosen.seed}")
    root = chosen.keep or Path(tempfile.mkdtemp(prefix="dynafs-faults-"))
    for name in chosen.names or CHECKS:
        print_step(f"{name}: {CHECKS[name].__doc__}")
        stage = Stage(root / name, chosen.seed, chosen.files, chosen.overwrites)
        try:
            asyncio.run(CHECKS[name](stage))
        finally:
            for where in list(stage.mounts):
                stage.unmount(where)
            if not chosen.keep:
                shutil.rmtree(stage.path, ignore_errors=True)
    print_step("all checks passed")


if __name__ == "__main__":
    sys.exit(main())
