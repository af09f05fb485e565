"""One turn beside a crowd, or beside a light neighbour."""

import multiprocessing
import os
import re
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from http.client import HTTPException
from multiprocessing.pool import AsyncResult
from pathlib import Path

from tools.bench.deployed.store import Store
from tools.bench.machine import KIB, MIB, cpu_s, peak_resident_bytes
from tools.bench.peers.results import CaseFailed
from tools.bench.shared.client import Client
from tools.bench.shared.crowd_results import CrowdTurn, LightTurn
from tools.bench.shared.crowds import CLIP_BYTES, CLIPS, Crowd
from tools.bench.shared.load import Load
from tools.bench.shared.neighbours import reader
from tools.bench.shared.paced import Outcome, play_all, sleep_until

#: A video player's buffer. A client that is later than this has fallen behind.
LAG_S_MAX = 2
#: The time in which a crowd's URLs are signed and its threads start.
START_S = 0.5
SAMPLE_INTERVAL_S = 2
UNSENT_BYTES_MAX = 128 * KIB


def beside_crowd(store: Store, files: Path, crowd: Crowd, duration_s: float) -> CrowdTurn:
    """Measure a client's requests at even intervals, and what happens to the crowd and the nodes."""
    client = Client(store, files, is_same=crowd.is_same_client)
    turn = CrowdTurn()
    _drop_page_cache(store.folder)
    in_sockets = Counter[int]()
    used_s = cpu_s(store.pids())
    with _short_send_queues(), _playing(crowd, Client(store, files, is_same=True), duration_s) as playing:
        began_s = time.monotonic()
        for number, clip in enumerate(CLIPS, 1):
            in_sockets |= socket_bytes()  # keeps the maximum
            _probe(client, clip, turn)
            sleep_until(began_s + duration_s * number / len(CLIPS))
            if playing.ready() or time.monotonic() > began_s + duration_s:
                break
        while not playing.ready():
            in_sockets |= socket_bytes()
            playing.wait(SAMPLE_INTERVAL_S)
        outcomes = playing.get()
    store.check_running()
    turn.cpu_s = cpu_s(store.pids()) - used_s
    peaks = {pid: peak_resident_bytes(pid) + in_sockets[pid] for pid in store.pids()}
    largest = max(peaks, key=lambda pid: peaks[pid])
    turn.peak_mib = peaks[largest] // MIB
    turn.sockets_mib = in_sockets[largest] // MIB
    turn.lag_s = max(one.lag_s for one in outcomes)
    turn.behind = sum(one.lag_s > LAG_S_MAX for one in outcomes)
    turn.errors += [one.error for one in outcomes if one.error]
    if turn.errors:
        print(f"the first error at {store.name}: {turn.errors[0]}", file=sys.stderr)
    return turn


def socket_bytes() -> Counter[int]:
    """Return {process: the kernel's memory for its TCP connections}, which counts towards a container's limit."""
    command = ["ss", "--tcp", "--numeric", "--memory", "--processes", "--oneline"]
    listing = subprocess.run(command, capture_output=True, text=True, check=True).stdout
    held = Counter[int]()
    # The sizes are those of the receive queue, of memory that is allocated ahead, and of the send queue.
    for pid, *sizes in re.findall(r"pid=(\d+).*skmem:\(r(\d+),.*,f(\d+),w(\d+)", listing):
        held[int(pid)] += sum(map(int, sizes))
    return held


def beside_light(store: Store, files: Path, light: Crowd, duration_s: float) -> LightTurn:
    """Measure a busy reader's rate. It is alone before and afterwards, because the machine's speed drifts."""
    with closing(Load(reader(store), store.environment, files)) as load:
        before = _rate(load, duration_s / 2, pause_s=START_S)
        with _playing(light, Client(store, files, is_same=False), duration_s) as playing:
            beside = _rate(load, duration_s)
            (outcome,) = playing.get()
        after = _rate(load, duration_s / 2, pause_s=START_S)
        if load.finish() or outcome.error:
            raise CaseFailed(outcome.error or "some of the reader's requests failed")
    return LightTurn((before + after) / 2, beside, outcome.lag_s)


def _rate(load: Load, duration_s: float, pause_s: float = 0) -> float:
    began = load.mark(pause_s)
    return load.mark(duration_s).rate_since(began)


@contextmanager
def _playing(crowd: Crowd, owner: Client, duration_s: float) -> Iterator[AsyncResult[list[Outcome]]]:
    """Start a crowd, and wait until it is warm. It has its own process, so its threads delay no measurement."""
    with multiprocessing.get_context("fork").Pool(1) as pool:
        start_s = time.monotonic() + START_S
        plans = crowd.plans(owner, start_s, duration_s)
        playing = pool.apply_async(play_all, (crowd.role, plans, owner.store.authority))
        sleep_until(start_s + crowd.lead_s)
        yield playing


@contextmanager
def _short_send_queues() -> Iterator[None]:
    """Limit the unsent bytes of every socket in the benchmark's network namespace.

    A store with large send buffers would otherwise not feel a crowd's pace, and could exhaust the kernel's TCP memory.
    """
    setting = Path("/proc/sys/net/ipv4/tcp_notsent_lowat")
    before = setting.read_text()
    setting.write_text(str(UNSENT_BYTES_MAX))
    try:
        yield
    finally:
        setting.write_text(before)


def _probe(client: Client, clip: str, turn: CrowdTurn) -> None:
    try:
        turn.downs_ms.append(client.download_ms(clip, CLIP_BYTES))
        turn.gets_ms += client.latencies_ms("GET", 0)
        turn.puts_ms += client.latencies_ms("PUT", 0)
    except (CaseFailed, OSError, HTTPException) as error:
        turn.errors.append(f"the measured client: {error!r}")


def _drop_page_cache(folder: Path) -> None:
    for parent, _, names in os.walk(folder):
        for path in filter(Path.is_file, (Path(parent, name) for name in names)):
            with suppress(FileNotFoundError), path.open("rb") as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
