"""Check that no attempt which a client has given up undoes a later write.

    tools/dev stress retries [FAULT ...] [--clock-error SECONDS] [--against REVISION|FOLDER] [--keep DIR]

boto3 and our client use three nodes, directly and through each proxy of the manual. Each runs with its defaults, and
as an impatient program that soon turns to another node. While one node fails, all of them at once write or delete some
keys, and then write them again. Afterwards every key must have its last value.

In link-5 all nodes are healthy, and the clients' own link fails, which has a round trip of 100 ms. In queue-4 a program
gives up an upload at a frozen single node, and waits for its next write or delete of that key.

Needs haproxy, nginx, caddy, ip, unshare, /dev/net/tun and permission to create user namespaces.
"""

import argparse
import asyncio
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, AsyncExitStack
from pathlib import Path
from urllib.parse import urlsplit
from zlib import crc32

import boto3
from botocore.config import Config
from botocore.handlers import add_expect_header

from dynafs.client import DynafsClient
from dynafs.errors import ServerRefused
from dynafs.sim.checks.whole_calls import WholeCalls
from tests.support.commands import ROOT
from tests.support.ports import free_port
from tests.support.processes import ProcessCluster
from tests.support.reverse_proxies import PROXIES, printed, running
from tools.checkout import checked_out
from tools.stress.retries.applications import (
    BUCKET,
    FAILURES,
    TIMEOUT_S,
    Write,
    with_boto3,
    with_dynafs,
    with_failover,
    with_giving_up,
    wrong_clock,
)
from tools.stress.retries.distant_link import DISTANT, DistantLink
from tools.stress.retries.packet_loss import dropped, prepare_network
from tools.stress.workplace import workplace

#: {name: seconds}
FAULTS = {"link-5": 5, "queue-4": 4, "loss-4": 4, "freeze-3": 3, "freeze-20": 20, "freeze-70": 70}
#: Of the distant programs: their retry gets through before TCP retransmits their first attempt.
DISTANT_TIMEOUT_S = 4
#: The size of an abandoned upload decides at which step the next request passes it.
QUEUED_SIZES_BYTES = (10, 5000, 30_000, 60_000, 100_000)
#: That is a race, so more programs try it.
QUEUEING_PROGRAMS = 8
FAILING = "n1"
#: Of each program: enough for a proxy to send a write and a delete to every node.
KEYS = 6
#: For TCP to retransmit, the node to work off its queue, and the proxies to take it back.
AFTERMATH_S = 12
_UNSHARE = (
    "setpriv",
    "--pdeathsig",
    "KILL",
    "unshare",
    "--map-root-user",
    "--net",
    "--pid",
    "--mount-proc",
    "--kill-child",
)


def _port(url: str) -> int:
    return urlsplit(url).port or 0


async def _start_routes(stack: AsyncExitStack, cluster: ProcessCluster, folder: Path) -> dict[str, list[str]]:
    """Start the proxies; return {way to the cluster: its S3 URL and its native URL}."""
    routes = {"direct": [cluster.s3_url(FAILING), cluster.url(FAILING)]}
    nodes = (3 * cluster.names)[:3]  # each recipe names three
    s3_ports = [_port(cluster.s3_url(node)) for node in nodes]
    http_ports = [_port(cluster.url(node)) for node in nodes]
    for name in PROXIES:
        own = [free_port(), free_port()]
        text = printed(name, [own[0], *s3_ports], [own[1], *http_ports])
        await stack.enter_async_context(running(name, text, folder / name, own))
        routes[name] = [f"http://127.0.0.1:{port}" for port in own]
    return routes


async def _start_programs(
    stack: AsyncExitStack, cluster: ProcessCluster, operator: DynafsClient, folder: Path
) -> dict[str, dict[str, Write]]:
    """Return {kind of fault: {name: program}}."""
    await operator.make_bucket(BUCKET)
    made = await operator.make_key("app", grants={BUCKET: ("read", "write")})
    session = boto3.Session(made.key.id, made.secret, region_name="us-east-1")
    impatient = Config(read_timeout=TIMEOUT_S, connect_timeout=TIMEOUT_S, retries={"total_max_attempts": 1})
    for value in ("first", "old", "new"):
        (folder / value).write_text(value)
    other_s3 = with_boto3(session.client("s3", endpoint_url=cluster.s3_url(cluster.names[-1])))
    other_native = with_dynafs(operator, folder)
    programs: dict[str, Write] = {}
    distant: dict[str, Write] = {}
    queueing: dict[str, Write] = {}
    for route, (s3_url, url) in (await _start_routes(stack, cluster, folder)).items():
        programs[f"{route}/boto3"] = with_boto3(session.client("s3", endpoint_url=s3_url))
        hasty = with_boto3(session.client("s3", endpoint_url=s3_url, config=impatient))
        programs[f"{route}/boto3-impatient"] = with_failover(hasty, other_s3)
        client = await stack.enter_async_context(DynafsClient(url, is_ring_aware=route == "direct"))
        programs[f"{route}/dynafs"] = with_dynafs(client, folder)
        client = await stack.enter_async_context(DynafsClient(url, is_ring_aware=False))
        programs[f"{route}/dynafs-impatient"] = with_failover(with_dynafs(client, folder, TIMEOUT_S), other_native)
        queueing[f"{route}/boto3"] = with_giving_up(hasty, programs[f"{route}/boto3"])
        config = Config(read_timeout=DISTANT_TIMEOUT_S)
        distant_s3 = session.client("s3", endpoint_url=f"http://{DISTANT}:{_port(s3_url)}", config=config)
        distant[f"{route}/boto3"] = with_boto3(distant_s3)
        client = await stack.enter_async_context(DynafsClient(f"http://{DISTANT}:{_port(url)}", is_ring_aware=False))
        first = with_dynafs(client, folder, DISTANT_TIMEOUT_S)
        distant[f"{route}/dynafs"] = with_failover(first, with_dynafs(client, folder))
    for number in range(QUEUEING_PROGRAMS):
        hasty_s3 = session.client("s3", endpoint_url=cluster.s3_url(FAILING), config=impatient)
        # Like most other SDKs. A 100 Continue to a closed connection can end the upload before it is read.
        hasty_s3.meta.events.unregister("before-call.s3", add_expect_header)
        patient_s3 = session.client("s3", endpoint_url=cluster.s3_url(FAILING))
        queueing[f"direct/boto3-{number}"] = with_giving_up(with_boto3(hasty_s3), with_boto3(patient_s3))
    return {"loss": programs, "freeze": programs, "link": distant, "queue": queueing}


def _fault(cluster: ProcessCluster, link: DistantLink, name: str) -> AbstractContextManager[None]:
    if name.startswith("link"):
        return link.cut()
    if name.startswith(("freeze", "queue")):
        return cluster.frozen(FAILING)
    return dropped([_port(cluster.url(FAILING)), _port(cluster.s3_url(FAILING)), cluster.peer_port(FAILING)])


def _values(fault: str, key: str) -> tuple[str | None, str | None]:
    is_deleted = key.endswith("deleted")
    if fault.startswith("queue"):
        return "old".ljust(
            QUEUED_SIZES_BYTES[crc32(key.encode()) % len(QUEUED_SIZES_BYTES)]
        ), None if is_deleted else "new"
    return None if is_deleted else "old", "new"


async def _write_twice(calls: WholeCalls, write: Write, fault: str, key: str) -> bool:
    """Return whether both calls have succeeded."""
    try:
        for value in _values(fault, key):
            with calls.write(key, value):
                await write(key, value)
    except FAILURES as error:
        print(f"  a call failed for {key}: {error!r}")
        return False
    return True


async def _read(calls: WholeCalls, operator: DynafsClient, key: str) -> None:
    called_s = time.monotonic()
    try:
        calls.read(key, (await operator.get(BUCKET, key)).decode(), called_s)
    except ServerRefused as error:
        if error.status != 404:
            raise
        calls.read(key, None, called_s)


async def _try(
    fault: str, cluster: ProcessCluster, link: DistantLink, operator: DynafsClient, programs: dict[str, Write]
) -> bool:
    """Put all programs through one fault; return whether all calls succeeded, and none was undone."""
    calls = WholeCalls(time.monotonic)
    keys = {
        f"{name}/{fault}/{number}-{'deleted' if number % 2 else 'written'}": write
        for name, write in programs.items()
        for number in range(KEYS)
    }
    for key in keys:
        with calls.write(key, "first"):
            await operator.put(BUCKET, key, b"first")
    # The fault must meet open connections. The direct programs come last: after a pause, our client would probe first.
    for name, write in reversed(programs.items()):
        await asyncio.gather(*(write(f"{name}/{fault}/warm-{number}", "first") for number in range(KEYS)))
    with _fault(cluster, link, fault):
        writing = asyncio.gather(*(_write_twice(calls, write, fault, key) for key, write in keys.items()))
        await asyncio.sleep(FAULTS[fault])
    failed = (await writing).count(False)
    await cluster.wait_ready()
    await asyncio.sleep(AFTERMATH_S)
    for key in keys:
        await _read(calls, operator, key)
    undone = calls.undone()
    print(f"{fault}: {len(undone)} of {len(keys)} objects vanished or reverted, {failed} calls failed", flush=True)
    for name in programs:
        if lost := [key.rpartition("/")[2] for key in undone if key.startswith(f"{name}/")]:
            print(f"  {name}: {', '.join(lost)}", flush=True)
    return not undone and not failed


async def _run(faults: list[str], clock_error_s: float, source: Path, folder: Path) -> bool:
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(100))
    link = DistantLink()
    results = []
    # Among three nodes, the reads of a late write take so long that its rival is rarely still in flight.
    queueing = [fault for fault in faults if fault.startswith("queue")]
    for count, chosen in ((1, queueing), (3, [fault for fault in faults if fault not in queueing])):
        if not chosen:
            continue
        place = folder / f"cluster-of-{count}"
        place.mkdir(parents=True)
        async with AsyncExitStack() as stack:
            cluster = ProcessCluster(place / "nodes", count, has_s3=True)
            stack.push_async_callback(cluster.stop)
            await cluster.start(source=source)
            stack.enter_context(wrong_clock(clock_error_s))
            operator = DynafsClient(cluster.url(cluster.names[-1]), is_ring_aware=False)
            await stack.enter_async_context(operator)
            programs = await _start_programs(stack, cluster, operator, place)
            for fault in chosen:
                kind = fault.partition("-")[0]
                results.append(await _try(fault, cluster, link, operator, programs[kind]))
    return all(results)


def main() -> int:
    """Run the faults in new namespaces, and return the exit code."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("faults", nargs="*", metavar="FAULT", help=f"{', '.join(FAULTS)}; by default all")
    parser.add_argument("--clock-error", type=float, default=0, metavar="SECONDS", help="of all clients, as 20 or -20")
    parser.add_argument("--against", help="the nodes run this commit or checkout")
    parser.add_argument("--keep", type=Path, help="a new directory in which data and logs stay")
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if unknown := set(options.faults) - set(FAULTS):
        parser.error(f"unknown fault {min(unknown)}; choose from {', '.join(FAULTS)}")
    if not options.inside:
        return subprocess.call([*_UNSHARE, sys.executable, "-m", "tools.stress.retries", "--inside", *sys.argv[1:]])
    prepare_network()
    with workplace("retries", options.keep and options.keep.resolve()) as folder:
        source = Path(options.against or ROOT).resolve()
        if not source.is_dir():
            source = checked_out(options.against, folder / "source")
        return 0 if asyncio.run(_run(options.faults or list(FAULTS), options.clock_error, source, folder)) else 1


if __name__ == "__main__":
    sys.exit(main())
