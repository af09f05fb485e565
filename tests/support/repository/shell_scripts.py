"""Typing the commands of a page of the manual into a shell."""

import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tools.stress.setup.hosts import ISOLATED

SYSTEM_PATH = "/usr/sbin:/usr/bin:/sbin:/bin"
#: What a reader does besides typing: opens a terminal for a node, and sees it arrive before adding it.
READER = """
ip link set lo up
export DYNAFS_STORAGE_SOFT_MARK=1 DYNAFS_STORAGE_HARD_MARK=1 DYNAFS_STORAGE_RESERVE_MARK=1
in_new_terminal() {
    local - log=$(mktemp -p ~); set +x
    "$@" > "$log" 2>&1 &
    until grep -q node.login "$log"; do kill -0 $! || { cat "$log"; return 1; }; sleep 0.05; done
}
once_seen() {
    until dynafs ring status | grep "^${*: -1} waits"; do sleep 0.05; done
    "$@"
}
"""


def run(shell: list[str], script: str, folder: Path, **variables: object) -> str:
    """Return the output of a script in which every command, and every part of a pipe, must succeed."""
    # `set -e` overlooks a failure to the left of `&&`.
    script = re.sub(r"^(.* && .*)$", r"\1 || exit", script, flags=re.MULTILINE)
    done = subprocess.run(
        [*shell, "-exo", "pipefail", "-c", script],
        cwd=folder,
        env={name: str(one) for name, one in variables.items()},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=500,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def follow(script: str, home: Path, *programs: str) -> str:
    """Run the script in a network of its own, where the ports of the page are free. Its nodes end with it."""
    # The programs come first on the PATH, because the folder of curl may hold older releases of them.
    found = [shutil.which(name) for name in (*programs, "ip", "curl")]
    if not all(found) or subprocess.run([*ISOLATED, "true"], check=False).returncode:
        pytest.skip(f"needs {', '.join(('ip', 'curl', *programs))} and network namespaces")
    script = re.sub(r"^(?=dynafs serve [^&\n]*$)", "in_new_terminal ", script, flags=re.MULTILINE)
    script = re.sub(r"^(?=dynafs ring stage join )", "once_seen ", script, flags=re.MULTILINE)
    path = ":".join([*(str(Path(one).parent) for one in (sys.executable, *found)), SYSTEM_PATH])
    return run([*ISOLATED, "bash"], READER + script, home, HOME=home, PATH=path)
