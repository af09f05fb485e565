"""The MinIO that runs a history: its process, its drives, and the names that it has been given."""

import os
import signal
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple, Protocol

from tools.stress.migration.seeded.caller import NONE, Caller, Fields, Response, listed_versions
from tools.stress.migration.servers import Server, minio_on
from tools.stress.migration.source import ROOT_PASSWORD, ROOT_USER

MC_TIMEOUT_S = 60


class Pool(NamedTuple):
    """The drives LETTER1, LETTER2 and so on."""

    letter: str
    drive_count: int

    @property
    def drives(self) -> list[str]:
        """The names of its drives."""
        return [f"{self.letter}{number}" for number in range(1, self.drive_count + 1)]

    def word(self, volume: Path) -> str:
        """Return how a command line names it."""
        return f"{volume}/{self.letter}" + ("1" if self.drive_count == 1 else f"{{1...{self.drive_count}}}")


class Programs(NamedTuple):
    """The paths of MinIO and mc."""

    minio: str
    mc: str


class Source:
    """A MinIO on the drives in work/volume. It starts when it is needed, so a history can end with a stopped one.

    names: each bucket, key and version id that a response has mentioned; the id is empty for the key itself.
    secrets: of each user and service account, also of the removed ones.
    refusals: the requests that MinIO has refused. A history goes on after them, as clients do.
    """

    def __init__(self, programs: Programs, work: Path, pools: list[Pool], variables: Mapping[str, str]) -> None:
        self.work = work
        self.volume = work / "volume"
        self.pools = list(pools)
        self.names: set[tuple[str, str, str]] = set()
        self.secrets: dict[str, str] = {}
        self.refusals: list[str] = []
        self._programs = programs
        self._variables = variables
        self._stack = ExitStack()
        self._running: tuple[Server, Caller] | None = None

    @property
    def root(self) -> Caller:
        """The root user's client."""
        return self._started()[1]

    def _started(self) -> tuple[Server, Caller]:
        if self._running is None:
            words = [pool.word(self.volume) for pool in self.pools]
            server = self._stack.enter_context(minio_on(self._programs.minio, self.work, *words, **self._variables))
            self._running = server, Caller(server.url, ROOT_USER, ROOT_PASSWORD)
            self._stack.callback(self._running[1].close)
        return self._running

    def stop(self) -> None:
        """Stop MinIO if it runs."""
        self._stack.close()
        self._running = None

    def kill(self) -> None:
        """End MinIO with SIGKILL."""
        self._started()[0].kill()
        self.stop()

    @contextmanager
    def paused(self) -> Iterator[None]:
        """Freeze MinIO during the block."""
        process = self._started()[0].process
        process.send_signal(signal.SIGSTOP)
        try:
            # The kernel reports the stop when the last thread has left its system call.
            os.waitid(os.P_PID, process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
            yield
        finally:
            process.send_signal(signal.SIGCONT)

    def send(self, method: str, path: str, query: Fields = NONE, headers: Fields = NONE, body: bytes = b"") -> Response:
        """Send a request as the root user, and remember the names in it."""
        response = self.root.send(method, path, query, headers, body)
        bucket, _, key = path.partition("/")
        if key:
            self.names |= {(bucket, key, ""), (bucket, key, response.headers.get("x-amz-version-id", ""))}
        if not response.is_ok:
            self.refusals.append(f"{method} {path}: {response.status} {response.body[:250]!r}")
        return response

    def version(self, path: str, place: int | None) -> dict[str, str]:
        """Return the query for the version at a place in an object's listing, counted round; None means no version."""
        if place is None:
            return {}
        bucket, _, key = path.partition("/")
        listed = listed_versions(self.root, bucket, key)
        ids = [one.findtext("VersionId") or "null" for one in listed if one.findtext("Key") == key]
        return {"versionId": ids[place % len(ids)]} if ids else {}

    def mc(self, *words: str, document: str = "") -> str:
        """Run mc, in which this MinIO is `source`, and return its output. The file `document` has that text."""
        (self.work / "document").write_text(document)
        alias = self.root.url.replace("//", f"//{ROOT_USER}:{ROOT_PASSWORD}@")
        done = subprocess.run(
            [self._programs.mc, "--config-dir", str(self.work / "mc"), "--json", *words],
            cwd=self.work,
            env={"MC_HOST_source": alias, "HOME": str(self.work)},
            capture_output=True,
            text=True,
            timeout=MC_TIMEOUT_S,
            check=False,
        )
        if done.returncode:
            self.refusals.append(f"mc {' '.join(words)}: {' '.join((done.stdout + done.stderr).split())[:300]}")
        return done.stdout


class Step(Protocol):
    """A part of a history. Its `repr` says all about it."""

    def run(self, minio: Source) -> None:
        """Do it."""


#: Steps, and later ones that undo or change their effect.
Reversal = tuple[list[Step], list[Step]]
