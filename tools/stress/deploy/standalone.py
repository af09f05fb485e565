"""Checks that need no host. Each runs in its own network, mount and PID namespaces, so it can use the real ports and
leaves nothing behind."""

import os
import subprocess
import sys
import tempfile
from pathlib import Path
from shutil import which

from tools.checkout import ROOT
from tools.stress.clients.installation import Missing, install_from_conda
from tools.stress.deploy import compose, monitoring, rules
from tools.stress.deploy.processes import CommandFailed, print_logs, run

CHECKS = {"rules": rules.check, "monitoring": monitoring.check, "compose": compose.check}
PROGRAMS = {"rules": "promtool", "monitoring": "prometheus", "compose": "docker-compose"}
UNSHARE = ("unshare", "--net", "--mount", "--pid", "--mount-proc", "--kill-child")


def _install(program: str, work: Path) -> str:
    """Return a search path that has the program. Raises Missing."""
    # Debian's docker-compose is version 1, which cannot print JSON.
    if which(program) and not (program == "docker-compose" and run(program, "version", "--short").startswith("1.")):
        return os.environ["PATH"]
    if program == "promtool":
        raise Missing("install promtool")
    return f"{install_from_conda(work / 'conda', program)}:{os.environ['PATH']}"


def run_check(name: str) -> None:
    """Run a check in new namespaces. Raises Missing and CommandFailed."""
    with tempfile.TemporaryDirectory(prefix="dynafs-") as work:
        # Without the user's variables and home, no program finds a real cluster's address or credentials.
        environment = {"PATH": _install(PROGRAMS[name], Path(work)), "HOME": work, "PYTHONPATH": str(ROOT)}
        command = [*UNSHARE, sys.executable, "-u", "-m", __name__, name]
        if subprocess.run(command, env=environment, cwd=work, check=False).returncode:
            print_logs(Path(work).rglob("*.out"))
            raise CommandFailed(name)


if __name__ == "__main__":
    assert os.getpid() == 1, "not in new namespaces"
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    run("ip", "link", "set", "lo", "up")
    CHECKS[sys.argv[1]](Path.cwd())
