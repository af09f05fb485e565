"""Starts both stores, and runs a script against them."""

import os
import shutil
import subprocess
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread

from tools.stress.migration.admin.player import Player, Seen
from tools.stress.migration.admin.probes import fill
from tools.stress.migration.admin.script import Line, Script
from tools.stress.migration.seeded.caller import Caller
from tools.stress.migration.seeded.source import Programs
from tools.stress.migration.servers import DYNAFS, Server, dynafs_on, minio_on
from tools.stress.migration.source import ROOT_PASSWORD, ROOT_USER

Transcript = list[tuple[Line, list[Seen], list[Seen]]]


def transcript_of(script: Script, programs: Programs, work: Path) -> Transcript:
    """Return each line that both stores have run, with MinIO's results and those of dynafs. Raises ServerEnded."""
    with _webhook() as url:
        variables = {"WEBHOOK": url, "SOON": str(datetime.now(UTC).date() + timedelta(days=31))}
        theirs, ours = (Player(programs.mc, work / name, variables) for name in ("minio", "dynafs"))
        _prepare(script, programs, theirs)
        return _play_on_both(script, programs, theirs, ours)


def _prepare(script: Script, programs: Programs, theirs: Player) -> None:
    """Have MinIO write what dynafs is to import."""
    volume = theirs.work / "volume"
    volume.mkdir(parents=True)
    with minio_on(programs.minio, theirs.work, str(volume)) as minio:
        theirs.url = minio.url
        _fill(minio)
        _play(theirs, script.lines[: script.imported_count])
        if script.way == "export":
            theirs.play("mc admin cluster iam export root")


def _play_on_both(script: Script, programs: Programs, theirs: Player, ours: Player) -> Transcript:
    shutil.copytree(theirs.work, ours.work, ignore=None if script.way == "volume" else shutil.ignore_patterns("volume"))
    ours.callers, ours.generated = dict(theirs.callers), dict(theirs.generated)
    with ExitStack() as stack:
        minio = stack.enter_context(minio_on(programs.minio, theirs.work, str(theirs.work / "volume")))
        stack.callback(minio.kill)  # while it restarts, it misses SIGTERM
        dynafs = stack.enter_context(dynafs_on(ours.work, str(ours.work / "volume")))
        theirs.url, ours.url = minio.url, dynafs.url
        if script.way != "volume":
            _fill(dynafs)
        if script.way == "export":
            _import_export(dynafs, ours.work / "root-iam-info.zip")
        lines = script.lines[script.imported_count :]
        with ThreadPoolExecutor() as pool:
            expected, found = pool.map(_play, (theirs, ours), (lines, lines))
    return list(zip(lines, expected, found, strict=True))


def _play(player: Player, lines: Sequence[Line]) -> list[list[Seen]]:
    return [player.play(one.text) for one in lines]


def _fill(server: Server) -> None:
    with closing(Caller(server.url, ROOT_USER, ROOT_PASSWORD)) as root:
        fill(root)


def _import_export(dynafs: Server, archive: Path) -> None:
    variables = {"DYNAFS_URL": dynafs.console_url, "DYNAFS_TOKEN": f"{ROOT_USER}.{ROOT_PASSWORD}"}
    subprocess.run(
        [*DYNAFS, "key", "import-minio", str(archive), "--root-user", ROOT_USER],
        env={"PATH": os.environ["PATH"], "HOME": str(archive.parent), **variables},
        stdout=subprocess.DEVNULL,
        check=True,
    )


class _Accepting(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        self.send_response(200)
        self.end_headers()

    def log_message(self, *_: object) -> None:
        pass


@contextmanager
def _webhook() -> Iterator[str]:
    """Yield the URL of a webhook. MinIO accepts only one that it can reach."""
    with ThreadingHTTPServer(("127.0.0.1", 0), _Accepting) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}/events"
        finally:
            server.shutdown()
