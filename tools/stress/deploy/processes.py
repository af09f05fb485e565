"""Commands and servers of a check. Servers need no cleanup: they end with the check's PID namespace."""

import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path

from tools.stress.progress import print_step

CONFIGS = Path(__file__).resolve().parents[3] / "configs"
DYNAFS = (sys.executable, "-P", "-m", "dynafs")
WAIT_S = 90


class CommandFailed(Exception):
    """A command exited with an error. The message has its output."""

    def __init__(self, command: str, output: str = "") -> None:
        super().__init__(f"{command}\n{output}")
        self.output = output


def run(
    *command: str | Path, env: Mapping[str, str] | None = None, is_silent: bool = False, timeout_s: float = 5 * WAIT_S
) -> str:
    """Return a command's output. is_silent: warnings are failures, too. Raises CommandFailed."""
    done = subprocess.run(
        command,
        env={**os.environ, **(env or {})},
        capture_output=True,
        text=True,
        check=False,
        timeout=timeout_s,
        stdin=subprocess.DEVNULL,
    )
    if done.returncode or (is_silent and done.stderr):
        raise CommandFailed(" ".join(map(str, command)), done.stdout + done.stderr)
    return done.stdout.strip()


def refusal(attempt: Callable[[str], object], argument: str) -> str:
    """Return the output of an attempt that must raise CommandFailed."""
    try:
        attempt(argument)
    except CommandFailed as error:
        return error.output
    raise AssertionError(f"not refused: {argument}")


def print_logs(logs: Iterable[Path]) -> None:
    """Print the end of each file."""
    for log in sorted(logs):
        print(f"-- {log}", *log.read_text().splitlines()[-8:], sep="\n")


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


def wait_until(what: str, condition: Callable[[], object], timeout_s: float = WAIT_S) -> None:
    """Wait until a condition is true and its commands succeed, then report it."""
    deadline, failure = time.monotonic() + timeout_s, None
    while time.monotonic() < deadline:
        try:
            if condition():
                print_step(what)
                return
        except CommandFailed as error:
            failure = error
        time.sleep(1)
    raise TimeoutError(f"not within {timeout_s} s: {what}\n{failure or ''}") from failure
