"""What the return of a member costs that was out while a few objects changed: three nodes, default settings.

    tools/dev bench return link                    at 20 Mbit/s and a round trip of 30 ms
    tools/dev bench return disk --against HEAD~1   on emulated hard disks with an empty page cache; needs root

The figures count from when the member listens until it is in again. That includes a fixed wait for copies in flight,
which the review runs beside. The other nodes' walk and anti-entropy are paused. Needs what `bench links` or `bench
disks` needs, and a revision whose directory format is that of this checkout.

The nodes hold 100,000 objects, of which 100 are overwritten. The figures are sums over all nodes.
"""

import argparse
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from itertools import product
from pathlib import Path

from dynafs.client import DynafsClient
from tools.bench.disks.bench import Options, running
from tools.bench.disks.client import File, ask
from tools.bench.disks.watching import loopback_bytes
from tools.bench.links.client import Client
from tools.bench.links.stores import Contender, contenders_of
from tools.bench.machine import KIB, cpu_s, heading
from tools.bench.minio_cluster import LOOPBACK_SETUP
from tools.bench.s3_requests import BUCKET, Signer
from tools.bench.scale.fill import fill
from tools.bench.scale.rows import path_of
from tools.checkout import ROOT, checked_out, git
from tools.stress.disks import isolation
from tools.stress.disks.disk import Disk
from tools.stress.links import network
from tools.stress.links.cluster import S3_URL, Cluster, data_folder
from tools.stress.links.profiles import PROFILES
from tools.stress.workplace import workplace

FILE_BYTES, POLL_S, RETURN_S_MAX = 64, 0.05, 3600.0
#: Of the first host, whose network this process is in.
NATIVE_URL = "http://127.0.0.1:8080"
PAUSED_JOBS = ("walk", "anti-entropy")

#: {measure: figure}
Figures = dict[str, float]


def main() -> int:
    """Measure and print a table; return the exit code."""
    chosen = _arguments()
    if chosen.isolated:
        measure = _over_link if chosen.setting == "link" else _on_disks
        contenders = contenders_of(["dynafs"], [], chosen.against, chosen.isolated / "source")
        _print_table(chosen, {one.name: measure(one, chosen) for one in contenders})
        return 0
    if chosen.setting == "disk" and (reason := isolation.obstacle()):
        sys.exit(reason)
    with workplace("return", None) as work:
        for source in (ROOT, *([checked_out(chosen.against, work / "source")] if chosen.against else [])):
            subprocess.run([sys.executable, "-m", "compileall", "-q", source / "dynafs"], check=True)
        run_isolated = network.run_isolated if chosen.setting == "link" else isolation.run_isolated
        return run_isolated(work, "--isolated", str(work))


def _over_link(contender: Contender, chosen: argparse.Namespace) -> Figures:
    assert contender.source
    folder = chosen.isolated / ("now" if contender.source == ROOT else "before")
    links = network.Network(chosen.isolated, folder, PROFILES["home"], 3)
    cluster, (*others, member) = Cluster(links, contender.source), links.hosts
    cluster.start()
    cluster.run(f"dynafs mb {BUCKET}")
    for host in links.hosts:
        host.stop()
    fill([data_folder(host) for host in links.hosts], [BUCKET], 0, chosen.objects, FILE_BYTES)
    for host in links.hosts:
        cluster.launch(host)
    cluster.wait_for("dynafs ring check")
    member.stop()
    for host, job in product(others, PAUSED_JOBS):
        ask("POST", f"{NATIVE_URL}/v1/jobs/{job}/pause?node={host.name}")
    cluster.wait_for(f"dynafs ring out {member.name}")
    client = Client(S3_URL, Signer(cluster.key_id, cluster.secret))
    for path in _changed_paths(chosen):
        client.put(KIB, f"/{BUCKET}/{path}")
    cluster.launch(member)
    pids = [host.servers[-1].pid for host in links.hosts]
    figures = _until_in(member.home / f"server{len(member.servers) - 1}.log", pids, lambda: links.sent_bytes, [])
    links.close()
    return figures


def _on_disks(contender: Contender, chosen: argparse.Namespace) -> Figures:
    if contender.source == ROOT:
        isolation.interrupt_once()
        subprocess.run(["sh", "-c", LOOPBACK_SETUP], check=True)
    with running(contender, chosen.isolated, Options(0, 0, 0, 1)) as bench:
        store, cluster = bench.dynafs, bench.dynafs.cluster
        member = cluster.names[-1]
        bench.run(store.stop())
        fill([disk.path for disk in bench.disks], [BUCKET], 0, chosen.objects, FILE_BYTES)
        bench.restart()
        bench.run(cluster.stop(member))
        bench.run(_put_out(store.native_urls[0], member))
        for number, path in enumerate(_changed_paths(chosen)):
            file = File(f"/{path}", number, KIB)
            ask("PUT", store.url("PUT", file.target), file)
        # The others restart, so that their own caches are empty too.
        bench.stop_cold()
        bench.run(cluster.start(*cluster.names[:-1], source=store.source))
        for url, job in product(store.native_urls[:-1], PAUSED_JOBS):
            ask("POST", f"{url}/v1/jobs/{job}/pause")
        bench.evict()
        log = cluster.log(member)
        log.write_bytes(b"")
        bench.run(cluster.launch(member, source=store.source))
        _wait_for_event(log, "node.started")
        return _until_in(log, store.pids(), loopback_bytes, bench.disks)


async def _put_out(url: str, member: str) -> None:
    async with DynafsClient(url) as client:
        await client.put_node_out(member)


def _changed_paths(chosen: argparse.Namespace) -> list[str]:
    return [path_of(number * chosen.objects // chosen.changes) for number in range(chosen.changes)]


def _until_in(log: Path, pids: Sequence[int], sent_bytes: Callable[[], int], disks: Sequence[Disk]) -> Figures:
    """Wait for the return of the member that writes this log; return what all nodes have spent meanwhile."""

    def counters() -> Figures:
        found = {"time, s": time.monotonic(), "processor time, s": cpu_s(pids), "sent, kB": sent_bytes() / 1e3}
        if disks:
            found["disk time, s"] = sum(disk.work.busy_ns for disk in disks) / 1e9
            found["seeks"] = sum(disk.work.seeks for disk in disks)
            found["read, MB"] = sum(disk.work.read_bytes for disk in disks) / 1e6
        return found

    before = counters()
    _wait_for_event(log, "node.returned")
    return {name: figure - before[name] for name, figure in counters().items()}


def _wait_for_event(log: Path, event: str) -> None:
    deadline_s = time.monotonic() + RETURN_S_MAX
    while event not in (text := log.read_text()):
        if time.monotonic() > deadline_s:
            sys.exit(f"no {event} within {RETURN_S_MAX:.0f} s:\n{text[-2000:]}")
        time.sleep(POLL_S)


def _print_table(chosen: argparse.Namespace, found: dict[str, Figures]) -> None:
    commit = git("describe", "--always", "--dirty")
    print(f"{chosen.setting}, {chosen.objects} objects, {chosen.changes} changes, at commit {commit}; {heading()}\n")
    print(f"| all three nodes | {' | '.join(found)} |\n| --- |{' ---: |' * len(found)}")
    for measure in next(iter(found.values())):
        cells = (f"{figures[measure]:.1f}" for figures in found.values())
        print(f"| {measure} | {' | '.join(cells)} |")


def _arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        "tools/dev bench return", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add = parser.add_argument
    add("setting", choices=("link", "disk"), help="what is slow")
    add("--objects", type=int, default=100_000, metavar="N", help="in the store (default: 100000)")
    add("--changes", type=int, default=100, metavar="N", help="objects overwritten meanwhile (default: 100)")
    add("--against", metavar="REV", help="also measure this commit")
    add("--isolated", type=Path, help=argparse.SUPPRESS)
    chosen = parser.parse_args()
    if not 0 <= chosen.changes <= chosen.objects or not chosen.objects:
        parser.error("use at least one object, and no more changes than objects")
    if chosen.against and not git("rev-parse", "--verify", f"{chosen.against}^{{commit}}"):
        parser.error(f"--against: this repository has no commit {chosen.against}")
    return chosen


if __name__ == "__main__":
    sys.exit(main())
