"""`tools/dev stress deploy [PART ...]`: check the files in configs/ with the real programs.

rules        promtool fires every alert on synthetic series
monitoring   Prometheus evaluates all queries against a cluster whose nodes are then killed
systemd      systemd-analyze checks the units, and their command lines run with a notify socket
compose      docker-compose reads both files, and a node runs with the settings of the one-node file
helm         helm and the Kubernetes schemas check the chart, and its pods run as processes

Needs root, and Debian's prometheus, systemd, iproute2, curl and openssl. helm and docker-compose come from conda-forge
if they are missing. Each part runs in its own network, mount and PID namespaces, so it can use the real ports and
leaves nothing behind. No systemd manager, Docker engine or Kubernetes cluster is contacted.
"""

import argparse
import os
import subprocess
import sys
import tempfile
from pathlib import Path
from shutil import which

from tools.clients.installation import Missing, install_from_conda
from tools.deploy import chart, compose, monitoring, rules, units
from tools.deploy.processes import run

#: {name: (its check, the program that it needs)}
PARTS = {
    "rules": (rules.check, "promtool"),
    "monitoring": (monitoring.check, "prometheus"),
    "systemd": (units.check, "systemd-analyze"),
    "compose": (compose.check, "docker-compose"),
    "helm": (chart.check, "helm"),
}
CONDA_PACKAGES = {"helm": "kubernetes-helm", "docker-compose": "docker-compose", "prometheus": "prometheus"}
UNSHARE = ("unshare", "--net", "--mount", "--pid", "--mount-proc", "--kill-child")


def install(program: str, work: Path) -> str:
    """Return a search path that has the program. Raises Missing."""
    if program == "helm":
        target = ("--python", sys.executable, "--target", work / chart.LIBRARIES)
        run(sys.executable, "-m", "uv", "pip", "install", *target, "kubernetes-validate")
    # Debian's docker-compose is version 1, which cannot print JSON.
    if which(program) and not (program == "docker-compose" and run(program, "version", "--short").startswith("1.")):
        return os.environ["PATH"]
    if program not in CONDA_PACKAGES:
        raise Missing(f"install {program}")
    return f"{install_from_conda(work / 'conda', CONDA_PACKAGES[program])}:{os.environ['PATH']}"


def passes(part: str) -> bool:
    """Run a part in new namespaces; show the end of its logs if it fails."""
    print(f"== {part}", flush=True)
    with tempfile.TemporaryDirectory(prefix="dynafs-") as work:
        try:
            path = install(PARTS[part][1], Path(work))
        except Missing as error:
            print(error)
            return False
        # Without the user's variables and home, no program finds a real cluster's address or credentials.
        environment = {"PATH": path, "HOME": work, "PYTHONPATH": str(Path(__file__).resolve().parents[2])}
        command = [*UNSHARE, sys.executable, "-u", __file__, "--inside", work, part]
        if subprocess.run(command, env=environment, check=False).returncode == 0:
            return True
        for log in sorted(Path(work).rglob("*.out")):
            print(f"-- {log.stem}", *log.read_text().splitlines()[-8:], sep="\n")
        return False


def main() -> None:
    """Run the named parts, or all."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("parts", nargs="*", metavar="PART", default=list(PARTS))
    parser.add_argument("--inside", type=Path, help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if unknown := set(arguments.parts) - PARTS.keys():
        parser.error(f"no part {', '.join(unknown)}; choose from {', '.join(PARTS)}")
    if os.geteuid():
        parser.error("creating namespaces needs root")
    if arguments.inside:
        assert os.getpid() == 1, "not in new namespaces"
        run("mount", "-t", "tmpfs", "tmpfs", "/run")
        run("ip", "link", "set", "lo", "up")
        os.chdir(arguments.inside)
        PARTS[arguments.parts[0]][0](arguments.inside)
    elif failed := [part for part in arguments.parts if not passes(part)]:
        sys.exit(f"failed: {', '.join(failed)}")
    else:
        print("all passed")


if __name__ == "__main__":
    main()
