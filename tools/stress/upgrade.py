#!/usr/bin/env python3
"""Upgrade a real cluster under load, node by node, from an older commit to this checkout.

    tools/dev stress upgrade [REV] [--seed S] [--seconds S] [--failures-max N] [--keep DIR]

REV is any commit whose wire version works together with this checkout's. By default it is the latest tag before HEAD;
without tags, the commit at which this branch left main; on main, the commit before HEAD.

Three nodes run the code of REV, extracted into a temporary folder, with the libraries of this environment. All the time
clients PUT, GET, DELETE and list files of known contents, with fsync on. One node after the other is drained, stopped
and started with the code of this checkout on the same data. Afterwards every node must return every file and listing as
confirmed, and a deep census must find all copies. Peer connections are sealed and change their keys every few records;
they must cross a key change from an old node to a new one, and back.

After the upgrade, versioning is enabled in a bucket under load, and in one that the old code filled, whose files must
survive overwrites and deletes as null versions.

Exit code 1: a confirmed write is lost, a response is wrong, more than --failures-max requests fail, a node does not
start, or copies stay missing. Exit code 2: REV is unknown or cannot run beside this checkout.
"""

import argparse
import asyncio
import random
import shutil
import sys
import tempfile
from pathlib import Path

from tests.support.one_shot import one_shot_session
from tests.support.processes import ROOT, NodeEnded, ProcessCluster
from tools.checkout import UnknownRevision, checked_out, default_revision, git
from tools.stress.client import CLIENT_TIMEOUT, Client
from tools.stress.code_versions import CodeVersions, Incompatible, check_compatible, versions_of
from tools.stress.progress import check, print_step
from tools.stress.stage import drain, until, until_whole
from tools.stress.status_watch import WatchedCluster
from tools.stress.upgrade_history import check_history, enable_versioning
from tools.stress.upgrade_load import Load

CLIENTS, ARCHIVE_FILES = 4, 40
DRAINED_S_MAX, WHOLE_S_MAX = 120.0, 180.0
QUICK_REKEY = Path(__file__).with_name("quick_rekey")


class Upgrade:
    """One rolling upgrade of a running cluster."""

    def __init__(self, cluster: ProcessCluster, client: Client, load: Load, pause_s: float) -> None:
        """pause_s: time in which nodes of both versions serve together, after each restart."""
        self._cluster, self._client, self._load, self._pause_s = cluster, client, load, pause_s

    async def run(self) -> None:
        """Restart every node with the code of this checkout, then version a bucket that is being written."""
        await asyncio.sleep(self._pause_s)
        for name in self._cluster.names:
            await drain(self._client, name, DRAINED_S_MAX)
            self._load.serving.remove(name)
            codes = await self._cluster.stop(name)
            try:
                await _start(self._cluster, ROOT, name)
            except (NodeEnded, TimeoutError) as error:
                raise SystemExit(f"FAILED: {name} does not start with new code on its old data: {error}") from None
            self._load.serving.append(name)
            await self._load.verify_archive(name)
            if name == self._cluster.names[-1]:
                await self._enable_versioning(name)
            await asyncio.sleep(self._pause_s)
            print_step(f"{name} is upgraded; the old process ended with code {codes[name]}. {self._load.found()}")

    async def _enable_versioning(self, name: str) -> None:
        """Ask a node that was just upgraded, once it is connected to all others."""

        async def is_connected() -> bool:
            return all((await self._client.json(name, "/v1/cluster"))["is_up"].values())

        await until(is_connected, DRAINED_S_MAX, f"{name} is connected")
        refusal = await enable_versioning(self._client.session, self._cluster.url(name), "client0")
        check(f"a bucket is versioned under load {refusal}", not refusal)


async def _start(cluster: ProcessCluster, source: Path, *names: str) -> None:
    for name in names:
        cluster.environment[name] = {"PYTHONPATH": f"{source}:{QUICK_REKEY}"}
    await cluster.start(*names)


def _check_key_changes(cluster: ProcessCluster, old: CodeVersions, new: CodeVersions) -> None:
    logs = "".join(cluster.log(name).read_text() for name in cluster.names)
    for sender, receiver in ((old.wire, new.wire), (new.wire_seen_by(old), old.wire), (new.wire, new.wire)):
        line = f"crossed a key change from wire {sender} to {receiver}"
        check(f"{logs.count(line)} connections {line}", line in logs)
    check("no record failed its authentication", "fails its authentication" not in logs)


async def _start_old(cluster: ProcessCluster, source: Path) -> None:
    try:
        await _start(cluster, source, *cluster.names)
    except (NodeEnded, TimeoutError) as error:
        raise Incompatible(f"the old code does not start in this environment: {error}") from None


async def test(cluster: ProcessCluster, source: Path, chosen: argparse.Namespace) -> None:
    """Start the old nodes, upgrade them, and check all files."""
    async with one_shot_session(CLIENT_TIMEOUT) as session:
        client, load = Client(cluster, session, chosen.seed), Load(cluster, session, chosen.seed, CLIENTS)
        try:
            await _start_old(cluster, source)
            await load.fill(ARCHIVE_FILES)
            async with load.running():
                await Upgrade(cluster, client, load, chosen.seconds).run()
            print_step(f"all nodes are upgraded; {dict(load.requests)} requests. {load.found()}")
            check(f"all copies exist after {await until_whole(client, WHOLE_S_MAX, deep=True):.1f} s", fact=True)
            count = await load.verify()
            await check_history(cluster, session, load)
            await until_whole(client, WHOLE_S_MAX, deep=True)
        finally:
            await cluster.stop()
    for problem in load.wrong[:20]:
        print_step(f"wrong: {problem}")
    check(f"every response is right, and every node returns all {count} files", not load.wrong)
    failed = load.failures.total()
    check(f"{failed} of {load.requests.total()} requests failed", failed <= chosen.failures_max)


def main() -> int:
    """Run the test."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("revision", nargs="?", metavar="REV")
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(2**32))
    parser.add_argument("--seconds", type=float, default=4.0, help="seconds of load before and after every restart")
    parser.add_argument("--failures-max", type=int, default=0, help="requests without a result that are allowed")
    parser.add_argument("--keep", type=Path, help="leave data and logs in this directory")
    chosen = parser.parse_args()
    revision = chosen.revision or default_revision()
    print_step(f"seed {chosen.seed}; from {revision} ({git('log', '-1', '--format=%h %s', revision)})")
    path = chosen.keep or Path(tempfile.mkdtemp(prefix="dynafs-upgrade-"))
    try:
        source = checked_out(revision, path / "source")
        old, new = versions_of(source), versions_of(ROOT)
        check_compatible(old, new)
        print_step(f"wire version {old.wire} to {new.wire}")
        cluster = WatchedCluster(path / "cluster", storage={"durability": '"fsync"'}, peers={"seal": '"always"'})
        asyncio.run(test(cluster, source, chosen))
        _check_key_changes(cluster, old, new)
    except (Incompatible, UnknownRevision) as error:
        print(f"stress upgrade: {error}", file=sys.stderr)
        return 2
    finally:
        if not chosen.keep:
            shutil.rmtree(path, ignore_errors=True)
    print_step("all checks passed")
    return 0


if __name__ == "__main__":
    sys.exit(main())
