"""Commands and servers of a check. Servers need no cleanup: they end with the check's PID namespace."""

import os
import subprocess
import sys
import time
from collections.abc import Callable, Mapping
from pathlib import Path

CONFIGS = Path(__file__).resolve().parents[2] / "configs"
DYNAFS = (sys.executable, "-P", "-m", "dynafs")
WAIT_S = 90


class CommandFailed(Exception):
    """A command exited with an error. The message has its output."""


def run(*command: str | Path, env: Mapping[str, str] | None = None, is_silent: bool = False) -> str:
    """Return a command's output. is_silent: warnings are failures, too. Raises CommandFailed."""
    done = subprocess.run(
        command, env={**os.environ, **(env or {})}, capture_output=True, text=True, check=False, timeout=5 * WAIT_S
    )
    if done.returncode or (is_silent and done.stderr):
        raise CommandFailed(f"{' '.join(map(str, command))}\n{done.stdout}{done.stderr}")
    return done.stdout.strip()


def start(name: str, *command: str | Path, env: Mapping[str, str] | None = None) -> subprocess.Popen[bytes]:
    """Start a server that logs to NAME.out in the working directory."""
    with Path(f"{name}.out").open("ab") as log:
        return subprocess.Popen(command, env={**os.environ, **(env or {})}, stdout=log, stderr=log)


def stop(server: subprocess.Popen[bytes]) -> None:
    """Stop a server as a supervisor does, and expect a clean exit."""
    server.terminate()
    assert server.wait(WAIT_S) == 0


def curl(url: str, *options: str | Path, token: str = "") -> str:
    """Return the body of a successful response. Raises CommandFailed."""
    bearer = ("--oauth2-bearer", token) if token else ()
    return run("curl", "--silent", "--show-error", "--fail-with-body", "--max-time", "20", *bearer, *options, url)


def wait_until(what: str, condition: Callable[[], object]) -> None:
    """Wait until a condition is true and its commands succeed, then report it."""
    deadline, failure = time.monotonic() + WAIT_S, None
    while time.monotonic() < deadline:
        try:
            if condition():
                print(what)
                return
        except CommandFailed as error:
            failure = error
        time.sleep(1)
    raise TimeoutError(what) from failure
