"""The listings of `bench scale`: all objects through three entry nodes, and single pages."""

import json
import statistics
import time
import urllib.parse
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import NamedTuple

from tools.bench.machine import cpu_s
from tools.bench.peers.results import CaseFailed
from tools.bench.scale.cluster import BUCKETS, send
from tools.bench.scale.rows import PREFIXES
from tools.bench.scale.watch import SHARE, Figures

PAGE_ROWS = 1000
#: Requests per single page, and the share of a step's time that they may take.
PAGE_ROUNDS, PAGE_SHARE = 100, 0.05


class _Page(NamedTuple):
    """The parts of a page that are read without parsing all of it."""

    rows: int
    cursor: str | None


class _Walk(NamedTuple):
    """rows: on all pages. cursors: of each request."""

    rows: int
    cursors: list[str | None]
    is_complete: bool


def listing(urls: list[str], pids: list[int], size: int, limit_s: float) -> Figures:
    """List everything, one bucket per entry node; then single pages of what was listed, one at a time."""
    before_s, began_s = cpu_s(pids), time.monotonic()
    with ThreadPoolExecutor(len(BUCKETS)) as pool:
        walks = list(pool.map(partial(_walk, until_s=began_s + limit_s), urls, BUCKETS))
    took_s, spent_s = time.monotonic() - began_s, cpu_s(pids) - before_s
    keys = sum(one.rows for one in walks)
    if keys != size and all(one.is_complete for one in walks):
        raise CaseFailed(f"{size} keys were written, {keys} are listed")
    figures = {"list s": took_s * size / keys, f"list {SHARE}": keys / size}
    figures |= {"list keys/s": keys / took_s, "list CPU us/key": 1e6 * spent_s / keys}
    cursors, page_ms = walks[0].cursors, partial(_page_ms, urls[0], limit_s=PAGE_SHARE * limit_s)
    for name, cursor in (("begin", cursors[0]), ("middle", cursors[len(cursors) // 2]), ("end", cursors[-1])):
        figures |= page_ms(f"page {name}", {"cursor": cursor} if cursor else {})
    figures |= page_ms("prefix page", {"prefix": f"{PREFIXES // 2:02}/"})
    return figures | page_ms("delimiter page", {"delimiter": "/"})


def _walk(url: str, bucket: str, until_s: float) -> _Walk:
    rows, cursors, cursor = 0, list[str | None](), None
    while not cursors or (cursor is not None and time.monotonic() < until_s):
        cursors.append(cursor)
        page = _page(url, bucket, {"cursor": cursor} if cursor else {})
        rows, cursor = rows + page.rows, page.cursor
    return _Walk(rows, cursors, is_complete=cursor is None)


def _page(url: str, bucket: str, query: dict[str, str]) -> _Page:
    asked = urllib.parse.urlencode({"limit": PAGE_ROWS, **query})
    body = send(f"{url}/v1/files/{bucket}?{asked}")
    cursor = json.loads(b"{" + body[body.rindex(b'"cursor"') :])["cursor"]
    return _Page(body.count(b'"path":'), cursor)


def _page_ms(url: str, name: str, query: dict[str, str], limit_s: float) -> Figures:
    took_ms = list[float]()
    while len(took_ms) < 2 or (len(took_ms) < PAGE_ROUNDS and sum(took_ms) < 1000 * limit_s):
        began_s = time.perf_counter()
        _page(url, BUCKETS[0], query)
        took_ms.append(1000 * (time.perf_counter() - began_s))
    p99_ms = statistics.quantiles(took_ms, n=100, method="inclusive")[98]
    return {f"{name} p50 ms": statistics.median(took_ms), f"{name} p99 ms": p99_ms}
