"""What dynafs writes beyond the bytes of files: with them, and when it is idle."""

import threading
import time

from tools.bench.disks.bench import Bench
from tools.bench.disks.client import ask
from tools.bench.peers.results import CaseFailed, Sample

#: Before idle disks are watched, this share of that time passes, for what follows the last request.
REST_SHARE = 0.2


def amplification(bench: Bench, size_bytes: int, count: int) -> Sample:
    """Without delays. The run is short: a large index has more levels, and rewrites its rows more often."""
    bench.settle()
    before = bench.work
    files = bench.files(f"wear{size_bytes}", {size_bytes: count})
    bench.settle()
    return {"written_per_byte": bench.work.since(before).written_bytes / (len(files) * size_bytes)}


def idle(bench: Bench, is_cancelled: threading.Event | None = None) -> Sample:
    seconds, wait = bench.options.idle_seconds, (is_cancelled or threading.Event()).wait
    wait(REST_SHARE * seconds)
    # The kernel would write the pages of the last requests half a minute later.
    bench.settle()
    before = latest = bench.work
    began_s = used_s = now_s = time.monotonic()
    rest_s = 0.0
    while now_s < began_s + seconds:
        if wait(min(0.5, seconds)):
            raise CaseFailed("interrupted")
        now_s = time.monotonic()
        if latest != (latest := bench.work):
            used_s = now_s
        rest_s = max(rest_s, now_s - used_s)
    # Dead nodes write nothing either.
    for url in bench.dynafs.native_urls:
        ask("GET", f"{url}/readyz")
    work = latest.since(before)
    return {
        "seconds": seconds,
        "writes": work.writes,
        "flushes": work.flushes,
        "reads": work.reads,
        "rest_s": min(rest_s, seconds),
    }
