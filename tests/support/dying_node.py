"""Stands in for `python -P -m dynafs`: a node that gets SIGKILL as soon as it has stored a certain ring version."""

import os
import runpy
import signal
import sys

from dynafs.cluster.membership import RingRegister

VARIABLE = "TESTS_DIE_AT_RING_VERSION"


def main():
    keep = RingRegister._keep

    async def keep_and_die(register, state):
        await keep(register, state)
        if state.version == int(os.environ[VARIABLE]):
            os.kill(os.getpid(), signal.SIGKILL)

    RingRegister._keep = keep_and_die
    del sys.argv[1:4]
    runpy.run_module("dynafs", run_name="__main__")


if __name__ == "__main__":
    main()
