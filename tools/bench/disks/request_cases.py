"""The cases that every store runs: PUTs, and from cold disks a start, GETs and a listing."""

import time
from collections.abc import Iterable
from itertools import count

from tools.bench.disks.bench import Bench
from tools.bench.disks.client import File, ask, load, new_file
from tools.bench.machine import KIB, MIB, cpu_s
from tools.bench.peers.results import CaseFailed, Sample
from tools.stress.disks.disk import Work

SMALL, PAGE_FILES = 4 * KIB, 1000
#: {size: how many files there are to read}
STOCK = {SMALL: 2000, MIB: 192, 16 * MIB: 60, 64 * MIB: 4}
#: How long the copies that follow the last acknowledgement still count as the work of the requests.
LAST_COPIES_S = 2


def cost(work: Work, requests: int = 1) -> Sample:
    """Return the figures of a disk per request."""
    totals = {
        "disk_ms": work.busy_ns / 1e6,
        "seeks": work.seeks,
        "flushes": work.flushes,
        "read_kib": work.read_bytes / KIB,
        "written_kib": work.written_bytes / KIB,
    }
    return {name: total / requests for name, total in totals.items()}


def measure_load(bench: Bench, method: str, files: Iterable[File], clients: int) -> Sample:
    before, before_s = bench.work, cpu_s(bench.store.pids())
    requests = load(bench.store, method, files, clients, bench.options.seconds)
    requests.check()
    bench.wait_until_quiet(LAST_COPIES_S)
    done = len(requests.times_ms)
    return {
        "rate": done / requests.seconds,
        **cost(bench.work.since(before), done),
        "requests": done,
        "worst_ms": max(requests.times_ms),
        "cpu_ms": 1e3 * (cpu_s(bench.store.pids()) - before_s) / done,
    }


def put(bench: Bench, size_bytes: int, clients: int, prefix: str = "put") -> Sample:
    bench.settle()
    return measure_load(bench, "PUT", (new_file(prefix, size_bytes) for _ in count()), clients)


def stock(bench: Bench, size_bytes: int) -> list[File]:
    return bench.files(str(size_bytes), {size_bytes: STOCK[size_bytes]})


def share_of(files: list[File], clients: int) -> list[File]:
    """Return the files for the case with one client, or for that with 16, so that none is read twice."""
    cut = max(1, len(files) * 3 // 11)
    return {1: files[:cut], 16: files[cut:]}.get(clients, files)


def get(bench: Bench, size_bytes: int, clients: int) -> Sample:
    files = share_of(stock(bench, size_bytes), clients)
    bench.make_cold()
    return measure_load(bench, "GET", files, clients)


def start(bench: Bench) -> Sample:
    bench.stop_cold()
    bench.set_delays(are_on=True)
    before, began_s = bench.work, time.monotonic()
    with bench.real_starts():
        bench.restart()
    return {"seconds": time.monotonic() - began_s, **cost(bench.work.since(before))}


def measure_listing(bench: Bench, query: str, element: bytes, expected: int) -> Sample:
    """List one page, which must have so many of this XML element."""
    before, began_s = bench.work, time.monotonic()
    found = ask("GET", bench.store.url("GET", f"?list-type=2&{query}")).count(element)
    if found != expected:
        raise CaseFailed(f"the page has {found} entries instead of {expected}")
    return {"seconds": time.monotonic() - began_s, **cost(bench.work.since(before))}


def page(bench: Bench) -> Sample:
    files = stock(bench, SMALL)
    bench.make_cold()
    # A listing caches small files, and MinIO goes on listing after the page.
    bench.is_cold = False
    return measure_listing(bench, f"prefix={SMALL}/", b"<Contents>", min(len(files), PAGE_FILES))
