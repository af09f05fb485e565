#!/usr/bin/env python3
"""Check three real nodes against their own /openapi.json, with requests that schemathesis makes from it.

    tools/dev stress api [--examples 30] [--seed 1] [OPTION ...]

Requests that fit the schema must be accepted, others rejected, and methods that a path does not have answered with 405;
responses must have the documented status, type and structure. Further options go to `schemathesis run`.
It runs in a network namespace without a route, so it needs ip, unshare and permission to create user namespaces.
"""

import argparse
import asyncio
import os
import subprocess
import sys
import tempfile
import venv
from pathlib import Path

from tests.support.processes import ProcessCluster
from tools.bench.minio_cluster import enter_namespaces
from tools.environment import ROOT, VENV

#: Exact, because a seed makes other requests in another version.
REQUIREMENT = "schemathesis==4.32.5"
#: An environment inside of .venv: schemathesis adds a plugin to pytest, which the tests do without.
TOOL = VENV / "schemathesis"
CONFIG = Path(__file__).with_name("schemathesis.toml")


def main() -> int:
    """Install schemathesis if necessary, start a cluster, run the checks; return their exit code."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--examples", type=int, default=30, help="random requests for each route")
    parser.add_argument("--seed", type=int, default=1)
    arguments, options = parser.parse_known_args()
    _install()
    # Generated requests stage nodes at generated addresses, which the members then dial.
    enter_namespaces()
    options += ["--max-examples", str(arguments.examples), "--seed", str(arguments.seed)]
    with tempfile.TemporaryDirectory(prefix="dynafs-api-") as folder:
        return asyncio.run(_check(Path(folder), options))


def _install() -> None:
    stamp = TOOL / "installed"
    if stamp.exists() and stamp.read_text() == REQUIREMENT:
        return
    print(f"installing {REQUIREMENT} into {TOOL} (once)", file=sys.stderr)
    venv.create(TOOL, with_pip=True)
    pip = [TOOL / "bin/python", "-m", "pip", "install", "--quiet", "--disable-pip-version-check", REQUIREMENT]
    subprocess.run(pip, check=True)
    stamp.write_text(REQUIREMENT)


async def _check(folder: Path, options: list[str]) -> int:
    cluster = ProcessCluster(folder)
    try:
        await cluster.start()
        process = await asyncio.create_subprocess_exec(
            TOOL / "bin/schemathesis",
            "--config-file",
            CONFIG,
            "run",
            f"{cluster.url('n1')}/openapi.json",
            *options,
            cwd=folder,
            env={**os.environ, "PYTHONPATH": str(ROOT)},
        )
        return await process.wait()
    finally:
        await cluster.stop()


if __name__ == "__main__":
    sys.exit(main())
