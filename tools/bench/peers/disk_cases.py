"""Disk use: the blocks that a new cluster allocates for each byte of its files, once background work has ended."""

import asyncio
import os
import random
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import AsyncExitStack
from itertools import count

from tools.bench.machine import MIB
from tools.bench.peers.load import send
from tools.bench.peers.options import Options
from tools.bench.peers.results import CaseFailed, Results, Sample
from tools.bench.peers.stores import Store, Systems, running, stats_below

FILE_BYTES = 8 * MIB
POLL_S = 0.5
#: Changes below this share of the data do not count: logs and indexes always move a little.
NOISE_SHARE = 0.005


def random_bodies() -> Iterator[bytes]:
    """Yield files that cannot be compressed."""
    while True:
        yield os.urandom(FILE_BYTES)


def log_bodies() -> Iterator[bytes]:
    """Yield consecutive parts of a web server's log in JSON lines. No two lines have the same time."""
    draw, numbers = random.Random(0).random, count()
    while True:
        body = bytearray()
        while len(body) < FILE_BYTES:
            at, item, took_ms = 1.7e9 + next(numbers) / 7, int(9999 * draw()), int(300 * draw())
            body += b'{"at": %r, "level": "info", "path": "/api/items/%d", "ms": %d}\n' % (at, item, took_ms)
        yield bytes(body[:FILE_BYTES])


DISK_CASES: dict[str, Callable[[], Iterator[bytes]]] = {"disk_random": random_bodies, "disk_logs": log_bodies}


async def measure_disk(cases: Sequence[str], systems: Systems, options: Options, results: Results) -> None:
    """Add the figures of these cases. The clusters are filled one after another, dynafs last, and watched together."""
    for case in cases:
        source = DISK_CASES[case]()
        bodies = [next(source) for _ in range(max(1, options.disk_mib * MIB // FILE_BYTES))]
        async with AsyncExitStack() as stack, asyncio.TaskGroup() as watchers:
            for name in (*systems.plain_peers, *reversed(systems.sources)):
                with results.attempt(name, case):
                    store = await stack.enter_async_context(running(systems.any(name)))
                    empty_bytes = await _allocated_bytes(store)
                    await asyncio.gather(*(_write(store, node, bodies) for node in range(len(store.urls))))
                    watchers.create_task(_watch(case, store, empty_bytes, len(bodies) * FILE_BYTES, options, results))


async def _write(store: Store, node: int, bodies: list[bytes]) -> None:
    for number in range(node, len(bodies), len(store.urls)):
        await send("PUT", store.url("PUT", f"/disk/{number}", node), bodies[number])


async def _watch(case: str, store: Store, empty_bytes: int, data_bytes: int, options: Options, found: Results) -> None:
    with found.attempt(store.name, case):
        found.add(case, store.name, await _at_rest(store, empty_bytes, data_bytes, options))


async def _at_rest(store: Store, empty_bytes: int, data_bytes: int, options: Options) -> Sample:
    """Wait until disk use stays the same. rest_s: from the last write to the last change."""
    began_s = changed_s = time.monotonic()
    first_bytes = level_bytes = used_bytes = await _allocated_bytes(store)
    while time.monotonic() - changed_s < options.rest_seconds:
        if changed_s - began_s > options.limit_seconds:
            raise CaseFailed(f"disk use still changes after {options.limit_seconds} s")
        await asyncio.sleep(POLL_S)
        used_bytes = await _allocated_bytes(store)
        if abs(used_bytes - level_bytes) > NOISE_SHARE * data_bytes:
            level_bytes, changed_s = used_bytes, time.monotonic()
    return {
        "bytes_per_byte": (used_bytes - empty_bytes) / data_bytes,
        "at_first": (first_bytes - empty_bytes) / data_bytes,
        "rest_s": changed_s - began_s,
    }


async def _allocated_bytes(store: Store) -> int:
    """Return the disk use of all nodes. A file with several links counts once."""
    blocks = await asyncio.to_thread(lambda: {one.st_ino: one.st_blocks for one in stats_below(store.folder)})
    return 512 * sum(blocks.values())
