"""Runs client.py beside a check, and judges what it saw."""

import subprocess
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from tools.stress.deploy.processes import WAIT_S, wait_until
from tools.stress.progress import print_step

#: The client makes this many before a step begins, and again after it.
REQUESTS_MIN = 20
READ_BACK_S = 900


class Load:
    """The objects that a store has confirmed."""

    def __init__(self, client: Callable[[str], Sequence[str]]) -> None:
        """client: returns the command that runs client.py with an argument."""
        self._client = client
        self._stored: list[str] = []

    @contextmanager
    def during(self, step: str, *, is_outage: bool = False) -> Iterator[None]:
        """Write and read while the block runs. is_outage: requests may fail, and the client may die with its host."""
        with tempfile.NamedTemporaryFile() as output:

            def lines() -> list[str]:
                return Path(output.name).read_text().split("\n")[:-1]

            def wait_for_requests(what: str) -> None:
                wanted = len(lines()) + REQUESTS_MIN
                wait_until(f"{step}: {what}", lambda: len(lines()) >= wanted or client.poll() is not None)

            client = subprocess.Popen(self._client("write"), stdin=subprocess.PIPE, stdout=output)
            try:
                wait_for_requests("begins")
                yield
                wait_for_requests("has ended")
            finally:
                client.communicate(timeout=WAIT_S)
            requests = lines()
        stored = [line.split()[1] for line in requests if line.startswith("PUT") and line.endswith(" ok")]
        self._stored += stored
        _judge(step, requests, is_outage=is_outage)
        assert stored, f"{step}: the client has stored nothing"
        assert is_outage or client.returncode == 0, f"{step}: the client has crashed"

    def read_back(self) -> None:
        """Read every confirmed object once, and compare it."""
        if self._stored:
            names = "\n".join(self._stored)
            output = subprocess.check_output(self._client("read"), input=names, text=True, timeout=READ_BACK_S)
            _judge("reading everything back", output.splitlines(), is_outage=False)


def _judge(step: str, requests: list[str], *, is_outage: bool) -> None:
    failures = [line for line in requests if not line.endswith(" ok")]
    summary = f"{step}: {len(failures)} of {len(requests)} requests failed"
    if is_outage:
        # Even then, a confirmed object is neither missing nor changed.
        failures = [line for line in failures if line.split()[2] in ("404", "wrong")]
    assert not failures, "\n".join([summary, *failures[:5]])
    print_step(summary)
