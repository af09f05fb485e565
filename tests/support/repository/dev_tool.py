"""Running `tools/dev`, and reading its help."""

import os
import re
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).parents[3]
DEV = ROOT / "tools/dev"


def run(*arguments: str, **variables: str) -> subprocess.CompletedProcess[str]:
    """Run tools/dev as a user does."""
    command, environment = [sys.executable, DEV, *arguments], {**os.environ, **variables}
    return subprocess.run(command, capture_output=True, text=True, check=False, env=environment)


def listed_commands() -> set[str]:
    """Return what the help offers, such as `test`, `lock audit` and `stress faults`."""
    commands = set(re.findall(r"^    tools/dev ([a-z]+(?: [a-z]+)?)", run("--help").stdout, re.MULTILINE))
    for group in ("stress", "bench"):
        commands |= {f"{group} {name}" for name in re.findall(r"^    ([\w-]+) +\w", run(group).stdout, re.MULTILINE)}
    return commands
