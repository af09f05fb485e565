"""Repair: clients fill a new cluster, then one of its three nodes loses its disk.

dynafs is filled through its native API. That is the faster one, so the write rate is harder to beat.
"""

import asyncio
import statistics
import time
from collections.abc import Sequence
from contextlib import AsyncExitStack
from itertools import permutations
from typing import NamedTuple

from tests.support.proxy import Proxy
from tools.bench.machine import KIB, MIB
from tools.bench.peers.load import Load, Served, run_for, send, write_once
from tools.bench.peers.options import Options
from tools.bench.peers.refill import WIPED, Refill, census, is_whole, refilling, steady_bytes_per_s
from tools.bench.peers.results import CaseFailed, Results, Sample
from tools.bench.peers.stores import DynafsStore, PeerStore, Systems, running, stats_below
from tools.bench.s3_requests import BUCKET

LARGE, MEDIUM, SMALL = Load("PUT", MIB, 2), Load("PUT", 128 * KIB, 6), Load("PUT", KIB, 16)
REPAIR_CASES = ("refill_1m", "refill_delayed", "refill_128k", "census", "refill_1k", "heal_1m", "refill_load")
#: The clients of refill_load, at each of the two other nodes. They overwrite a few files: new ones would add as many
#: records to the refill as the machine can write, and its size would differ from run to run.
CLIENT_GETS, CLIENT_PUTS, CLIENT_FILES = Load("GET", 4 * KIB, 2), Load("PUT", 4 * KIB, 2), 100
#: Latency is measured in windows, of which the median counts. The usual one has this many before and after the refill.
WINDOW_S, USUAL_WINDOWS = 2, 4
SETTLE_S_MAX = 5
#: Files of a peer that are smaller than this hold metadata.
SHARD_BYTES_MIN = 256 * KIB


async def measure_repair(cases: Sequence[str], systems: Systems, options: Options, results: Results) -> None:
    """Add the figures of these cases."""
    # Cases that change the network or add files come last on their cluster.
    clusters = (
        (LARGE, options.refill_mib, {"refill_1m": _refill, "refill_delayed": _refill_delayed}),
        (MEDIUM, options.refill_mib * MIB // 3 // MEDIUM.size_bytes, {"refill_128k": _refill}),
        (SMALL, options.small_files, {"census": _census, "refill_1k": _refill}),
        (LARGE, options.heal_mib, {"heal_1m": _refill, "refill_load": _refill_under_load}),
    )
    for load, files, measures in clusters:
        chosen = [case for case in measures if case in cases]
        for name in systems.sources if chosen else ():
            with results.attempt(name, *chosen):
                async with running(systems.dynafs(name)) as store:
                    filled = await _fill(store, load, files, options)
                    for case in chosen:
                        with results.attempt(name, case):
                            await store.settle(SETTLE_S_MAX)
                            results.add(case, name, await measures[case](filled))
    for name in systems.plain_peers if "heal_1m" in cases else ():
        with results.attempt(name, "heal_1m"):
            async with running(systems.peer(name)) as peer:
                results.add("heal_1m", name, await _heal_peer(peer, options))


class _Filled(NamedTuple):
    """A dynafs cluster, and how clients have filled it."""

    store: DynafsStore
    files: int
    file_bytes: int
    write_s: float
    options: Options

    @property
    def chunk_bytes(self) -> int:
        return 0 if self.file_bytes == SMALL.size_bytes else self.files * self.file_bytes


def _urls(store: DynafsStore, node: str, folder: str, numbers: range) -> list[str]:
    return [f"{store.cluster.url(node)}/v1/files/{BUCKET}/{folder}/{number}" for number in numbers]


async def _fill(store: DynafsStore, load: Load, files: int, options: Options) -> _Filled:
    nodes = store.cluster.names
    urls = [_urls(store, node, "repair", range(first, files, len(nodes))) for first, node in enumerate(nodes)]
    await store.settle(SETTLE_S_MAX)
    return _Filled(store, files, load.size_bytes, await write_once(load, urls, options.limit_seconds), options)


async def _census(filled: _Filled) -> Sample:
    report = await census(filled.store, filled.options.limit_seconds, is_deep=False)
    if not is_whole(report, filled.files):
        raise CaseFailed(f"{filled.files} files were written; files by copies: {report['files']}")
    return {"seconds": (report["finished_unix_ms"] - report["started_unix_ms"]) / 1000, "files": filled.files}


async def _refill(filled: _Filled) -> Sample:
    """Refill a node of an idle cluster. Rates are in MiB a second, or in files if they have no chunks."""
    async with refilling(filled.store, filled.files, filled.chunk_bytes) as refill:
        took_s = await refill.complete(filled.options.limit_seconds)
    amount = filled.chunk_bytes / MIB or filled.files
    sample = {"rate": amount / took_s, "write_rate": amount / filled.write_s, "seconds": took_s, "files": filled.files}
    steady_rate = steady_bytes_per_s(refill.marks) / MIB
    return sample | ({"steady_rate": steady_rate} if steady_rate else {})


async def _refill_delayed(filled: _Filled) -> Sample:
    """Refill through relays that hold back every byte. The write rate is that without them."""
    store, cluster, delay_s = filled.store, filled.store.cluster, filled.options.delay_ms / 1000
    await store.stop()
    async with AsyncExitStack() as stack:
        for node, peer in permutations(cluster.names, 2):
            relay = Proxy(cluster.peer_port(peer))
            relay.delay_s = delay_s / 2
            cluster.set_peer_address(node, peer, await relay.start())
            stack.push_async_callback(relay.close)
        await store.start()
        await store.settle(SETTLE_S_MAX)
        sample = await _refill(filled)
        for node in cluster.names * 3:
            began_s = time.monotonic()
            await send("HEAD", _urls(store, node, "repair", range(1))[0])
            # The relay's timers may fire a millisecond early.
            if time.monotonic() - began_s < delay_s - 0.002:
                raise CaseFailed(f"{node} reaches a peer without the delay")
    return sample | {"delay_ms": filled.options.delay_ms}


async def _refill_under_load(filled: _Filled) -> Sample:
    """Compare the latency of small requests while chunks are copied with that before and afterwards."""
    store, options = filled.store, filled.options
    await write_once(CLIENT_PUTS, [_urls(store, "n1", "read", range(CLIENT_FILES))], options.limit_seconds)
    usual = [await _window(store) for _ in range(USUAL_WINDOWS)]
    async with refilling(store, filled.files, filled.chunk_bytes) as refill:
        during, rate = await _windows_during(refill, store, options)
        await refill.complete(options.limit_seconds)
    await store.settle(SETTLE_S_MAX)
    usual += [await _window(store) for _ in range(USUAL_WINDOWS)]
    sample = {"refill_rate": rate, "failed": sum(one.failed for window in usual + during for one in window)}
    for prefix, windows in (("usual_", usual), ("", during)):
        for method, served in zip(("get", "put"), zip(*windows, strict=True), strict=True):
            sample[f"{prefix}{method}_p99_ms"] = statistics.median(one.p99_ms for one in served)
        sample[f"{prefix}client_rate"] = statistics.median(gets.rate + puts.rate for gets, puts in windows)
    return sample


async def _windows_during(
    refill: Refill, store: DynafsStore, options: Options
) -> tuple[list[tuple[Served, Served]], float]:
    """Keep up the load; return the windows in which chunks arrived or requests failed, and the chunks' MiB a second."""
    windows, began_s, until_s = list[tuple[Served, Served]](), 0.0, 2.0 * options.watch_seconds
    while not refill.has_chunks and refill.elapsed_s < until_s:
        before, before_s = refill.marks[-1], refill.elapsed_s
        window = await _window(store)
        if refill.marks[-1] != before or any(one.failed for one in window):
            if not windows:
                began_s, until_s = before_s, before_s + options.watch_seconds
            windows.append(window)
    if not (last := refill.marks[-1]).size_bytes:
        raise CaseFailed(f"no chunk arrived within {refill.elapsed_s:.0f} s of load")
    return windows, last.size_bytes / MIB / ((last.at_s if refill.has_chunks else refill.elapsed_s) - began_s)


async def _window(store: DynafsStore) -> tuple[Served, Served]:
    """Send GETs and PUTs at the same time, as fast as they are answered."""
    nodes = [node for node in store.cluster.names if node != WIPED]
    gets = [_urls(store, node, "read", range(CLIENT_FILES)) for node in nodes]
    puts = [_urls(store, node, f"written-{node}", range(CLIENT_FILES)) for node in nodes]
    return await asyncio.gather(run_for(WINDOW_S, CLIENT_GETS, gets), run_for(WINDOW_S, CLIENT_PUTS, puts))


async def _heal_peer(peer: PeerStore, options: Options) -> Sample:
    """Watch a peer's repair for a limited time. The rate counts the files' bytes, of which MinIO rewrites half."""

    def held_bytes() -> int:
        return sum(one.st_size for one in stats_below(peer.cluster.last_contents) if one.st_size >= SHARD_BYTES_MIN)

    files = options.heal_mib
    await peer.fill(LARGE, [f"repair/{number}" for number in range(files)], options.limit_seconds)
    await peer.settle(SETTLE_S_MAX)
    lost_bytes = held_bytes()
    peer.cluster.wipe_last()
    await peer.settle(0)
    began_s = time.monotonic()
    peer.cluster.repair_last()
    while (share := min(held_bytes() / lost_bytes, 1)) < 1 and time.monotonic() - began_s < options.watch_seconds:  # noqa: ASYNC110
        await asyncio.sleep(0.5)
    took_s = time.monotonic() - began_s
    if not share:
        raise CaseFailed(f"nothing was repaired within {options.watch_seconds} s")
    return {"rate": share * files / took_s, "seconds": took_s, "repaired_share": share, "files": files}
