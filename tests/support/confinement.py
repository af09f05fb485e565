"""Variables that make a forked command run without root's privileges, or among the mounts of another process."""

import subprocess
from contextlib import contextmanager
from pathlib import Path

import pytest

#: The command keeps its user id, so it can still import this checkout, but owners and modes apply to it.
UNPRIVILEGED = {"TEST_UNPRIVILEGED": "1"}


@contextmanager
def mounted(script, point):
    """Run a script that mounts something at a point, in a new mount namespace; skip the test if that is not possible.

    Yield the variables for commands that are to see the mount, and the path at which the test sees it.
    """
    line = ["unshare", "--mount", "sh", "-c", f"({script}) >&2 && echo mounted && {{ read _; umount -l {point}; }}"]
    point.mkdir(exist_ok=True)
    with subprocess.Popen(line, stdin=subprocess.PIPE, stdout=subprocess.PIPE, cwd=point.parent) as holder:
        if not holder.stdout.readline():
            pytest.skip(f"needs the programs and the rights for: {script}")
        yield {"TEST_NAMESPACES_OF": str(holder.pid)}, Path(f"/proc/{holder.pid}/root{point}")
