"""Runs the programs that a release needs: git, pip, docker and gh."""

import shlex
import subprocess
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


class ReleaseError(Exception):
    """Why a step cannot go on."""


def run(*command: str | Path, cwd: Path = ROOT) -> None:
    """Run a command, and show it with its output."""
    print("$", shlex.join(map(str, command)), flush=True)
    if code := subprocess.run(command, cwd=cwd, check=False).returncode:
        raise ReleaseError(f"{command[0]} has failed with exit code {code}")


def output(*command: str | Path, cwd: Path = ROOT) -> str:
    """Return what a command prints."""
    done = subprocess.run(command, cwd=cwd, capture_output=True, text=True, check=False)
    if done.returncode:
        raise ReleaseError(f"{shlex.join(map(str, command))} has failed:\n{done.stdout}{done.stderr}".strip())
    return done.stdout.strip()


def git(root: Path, *arguments: str) -> str:
    """Return what git prints."""
    return output("git", *arguments, cwd=root)
