#!/usr/bin/env python3
"""Peak resident memory of each of three nodes, under many large uploads and under transfers that fail.

    tools/dev stress memory [CASE ...] [--failed-mib 2048] [--limit-mib 400]

Each case has new nodes with default budgets, and sends all requests to n1. Exits with 1 if a node's peak is above the
limit, or a request ends otherwise than its case intends.
"""

import argparse
import asyncio
import http.client
import os
import ssl
import sys
import tempfile
import time
from base64 import b64encode
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from functools import partial
from pathlib import Path
from typing import NamedTuple
from urllib.parse import urlsplit

from dynafs.core.access.signature_v4 import UNSIGNED
from tests.support.tls_switch import TLS, TLS_HELP
from tools.bench.machine import peak_resident_bytes
from tools.bench.peers.stores import DynafsStore, running
from tools.bench.s3_requests import BUCKET
from tools.checkout import ROOT

MIB = 1 << 20
ATTEMPTS_MAX = 100
#: In place of a status: the client has left, or the node has closed the connection without a response.
LEFT, CLOSED = 0, -1
STORED = (200, 201)
FULL = "\n[storage]\nsoft_mark = 1e-9\nhard_mark = 1e-9\n"


class Case(NamedTuple):
    """Transfers of one size, through both APIs in turn. statuses: how they have to end. full, dead: nodes."""

    size_mib: int
    statuses: tuple[int, ...]
    method: str = "PUT"
    full: tuple[str, ...] = ()
    dead: tuple[str, ...] = ()
    has_wrong_checksum: bool = False


FAILURES = {
    "full-peer": Case(32, STORED, full=("n3",)),
    "full-coordinator": Case(32, STORED, full=("n1",)),
    "full-cluster": Case(24, (507,), full=("n1", "n2", "n3")),
    "lost-quorum": Case(32, (503,), dead=("n2", "n3")),
    "wrong-checksums": Case(4, (400, 422), has_wrong_checksum=True),
    "aborted-uploads": Case(8, (LEFT,)),
    "aborted-downloads": Case(4, (LEFT,), "GET"),
}
CASES = ("uploads", *FAILURES)


def _transfer(store: DynafsStore, case: Case, number: int) -> int:
    """Return the status of one transfer. Like an SDK, retry if a node is overloaded."""
    for _ in range(ATTEMPTS_MAX):
        status = _attempt(store, case, number)
        if case.statuses != STORED or status not in (503, CLOSED):
            break
        time.sleep(1)
    return status


def _attempt(store: DynafsStore, case: Case, number: int) -> int:
    path = f"/{BUCKET}/{number if case.method == 'PUT' else 0}"
    headers = {"content-md5": b64encode(bytes(16)).decode()} if case.has_wrong_checksum else {}
    url = f"{store.native_urls[0]}/v1/files{path}"
    if number % 2:
        url, _ = store.signer.sign(case.method, store.urls[0] + path, UNSIGNED, headers)
    if case.method == "PUT":
        headers["content-length"] = str(case.size_mib * MIB)
    host, leaves = urlsplit(url).netloc, LEFT in case.statuses
    with closing(http.client.HTTPConnection(host, timeout=300)) as connection, suppress(OSError):
        connection.connect()
        connection.sock = TLS.wrap(connection.sock)
        connection.request(case.method, url.removeprefix(f"{TLS.scheme}://{host}"), headers=headers)
        if case.method == "GET":
            response = connection.getresponse()
            return LEFT if len(response.read(case.size_mib * MIB)) == case.size_mib * MIB else response.status
        with suppress(ConnectionError, ssl.SSLEOFError):  # a refusal may come before the end of the body
            _send_body(connection, case.size_mib * MIB - (1 if leaves else 0))
            if leaves:
                return LEFT
        return connection.getresponse().status
    return CLOSED


def _send_body(connection: http.client.HTTPConnection, size_bytes: int) -> None:
    """Send contents of which no two chunks are equal."""
    block = memoryview(bytearray(os.urandom(MIB)))
    for start in range(0, size_bytes, MIB):
        block[:8] = start.to_bytes(8)
        connection.send(block[: size_bytes - start])


def _transfer_all(store: DynafsStore, case: Case, count: int, clients: int) -> Counter[int]:
    with ThreadPoolExecutor(clients) as threads:
        return Counter(threads.map(partial(_transfer, store, case), range(count)))


async def _prepare(store: DynafsStore, case: Case) -> None:
    # Downloads need an object of which much is left when they end, and n1 has to know the bucket and the access key.
    first = Case(8 * case.size_mib if case.method == "GET" else 1, STORED)
    await asyncio.to_thread(_transfer_all, store, first, 2, 1)
    await store.cluster.kill(*case.dead)
    for name in case.full:
        await store.cluster.stop(name)
        config = store.cluster.configs[name]
        config.write_text(config.read_text() + FULL)
        await store.cluster.start(name, source=store.source)


async def _passes(name: str, work: Path, chosen: argparse.Namespace) -> bool:
    """Run a case, and print its row."""
    case, count, clients = Case(chosen.size_mib, STORED), chosen.uploads, chosen.uploads
    if name in FAILURES:
        case, clients = FAILURES[name], chosen.clients
        count = -(-chosen.failed_mib // case.size_mib)
    async with running(DynafsStore("dynafs", work / "cluster", chosen.source.resolve())) as store:
        await _prepare(store, case)
        began_s = time.monotonic()
        statuses = await asyncio.to_thread(_transfer_all, store, case, count, clients)
        took_s = time.monotonic() - began_s
        peaks = {node: peak_resident_bytes(one.pid) // MIB for node, one in sorted(store.cluster.processes.items())}
    problems = [f"{node} is above {chosen.limit_mib} MiB" for node, peak in peaks.items() if peak > chosen.limit_mib]
    problems += [
        f"{times} requests got {'no response' if status == CLOSED else status}"
        for status, times in statuses.items()
        if status not in case.statuses
    ]
    shown = ", ".join(f"{node} {peak}" for node, peak in peaks.items())
    print(f"{name:<18}{count:>4} x {case.size_mib:>3} MiB in {took_s:>3.0f} s; peak resident MiB: {shown}", flush=True)
    for problem in problems:
        print(f"{name}: {problem}", file=sys.stderr)
    return not problems


def main() -> int:
    """Run."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("cases", nargs="*", metavar="CASE", help=f"{', '.join(CASES)}; default: all")
    parser.add_argument("--uploads", type=int, default=64, help="at once, in the case `uploads`")
    parser.add_argument("--size-mib", type=int, default=256, help="of each of these")
    parser.add_argument("--failed-mib", type=int, default=2048, help="what each other case transfers")
    parser.add_argument("--clients", type=int, default=4, help="at once, in these cases")
    parser.add_argument("--limit-mib", type=int, default=400)
    parser.add_argument("--source", type=Path, default=ROOT, help="the checkout that the nodes run")
    parser.add_argument("--data", type=Path, default=ROOT / ".dynafs")
    parser.add_argument("--tls", action="store_true", help=TLS_HELP)
    chosen = parser.parse_args()
    TLS.set(is_on=chosen.tls)
    if unknown := [name for name in chosen.cases if name not in CASES]:
        parser.error(f"no case is named {unknown[0]}; choose from {', '.join(CASES)}")
    if min(chosen.uploads, chosen.size_mib, chosen.failed_mib, chosen.clients) < 1:
        parser.error("counts and sizes must be at least 1")
    chosen.data.mkdir(parents=True, exist_ok=True)
    passed = []
    for name in chosen.cases or CASES:
        with tempfile.TemporaryDirectory(dir=chosen.data) as work:
            passed.append(asyncio.run(_passes(name, Path(work), chosen)))
    return 0 if all(passed) else 1


if __name__ == "__main__":
    sys.exit(main())
