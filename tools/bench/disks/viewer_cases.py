"""Viewers who play different, uncached films from one node, and small PUTs beside them."""

import socket
import statistics
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from http.client import HTTPException, HTTPResponse
from typing import NamedTuple
from urllib.parse import urlsplit

from tools.bench.disks.bench import Bench
from tools.bench.disks.client import SILENCE_S, Client, File, Requests, new_file, noise
from tools.bench.disks.request_cases import SMALL, cost
from tools.bench.machine import KIB, MIB
from tools.bench.peers.results import CaseFailed, Sample

VIEWERS = 30
MBIT_PER_S = 12
FILM_BYTES = 16 * MIB
#: These viewers pause first. Beside them, a node paces new downloads from the start, as it would later in a long film.
PAUSED_VIEWERS = 12
#: The time that a node gets to notice the pauses.
NOTICE_S = 2
#: The time between the arrivals of two viewers.
ARRIVAL_S = 0.1
#: The number is fixed, because their seeks count too.
PUTS = 11
PUT_PAUSE_S = 0.8
#: The size of a read and of a viewer's receive buffer. With a default buffer, loopback would take much of a film.
BLOCK_BYTES = 128 * KIB


class Viewing(NamedTuple):
    """How long a viewer waited for the response, and how far it then fell behind the film."""

    start_s: float
    lag_s: float


def viewers(bench: Bench) -> Sample:
    """Play all films to their end, and return the work of the disks and the waits of the clients."""
    films = bench.files("films", {FILM_BYTES: VIEWERS})
    paused_film = bench.files("paused", {FILM_BYTES: 1})[0]
    bench.make_cold()
    puts = Requests()
    with ExitStack() as paused, ThreadPoolExecutor(len(films)) as pool, closing(Client()) as writer:
        for _ in range(PAUSED_VIEWERS):
            paused.enter_context(_opened(bench, paused_film))
        time.sleep(NOTICE_S)
        before = bench.work
        playing = [pool.submit(_play, bench, film, number * ARRIVAL_S) for number, film in enumerate(films)]
        for _ in range(PUTS):
            time.sleep(PUT_PAUSE_S)
            file = new_file("beside", SMALL)
            puts.make(writer, "PUT", bench.store.url("PUT", file.target), file)
        viewings = [future.result() for future in playing]
        work = bench.work.since(before)
    puts.check()
    return {
        **cost(work),
        "start_s": max(viewing.start_s for viewing in viewings),
        "lag_s": max(viewing.lag_s for viewing in viewings),
        "put_ms": statistics.median(puts.times_ms),
    }


def _play(bench: Bench, film: File, delay_s: float) -> Viewing:
    """Read and verify a film at its rate, after a delay. Raises CaseFailed."""
    time.sleep(delay_s)
    asked_s = time.monotonic()
    lag_s = 0.0
    with _opened(bench, film) as response:
        began_s = time.monotonic()
        for offset in range(0, film.size_bytes, BLOCK_BYTES):
            due_s = began_s + 8 * offset / (MBIT_PER_S * 1e6)
            time.sleep(max(due_s - time.monotonic(), 0))
            block = response.read(BLOCK_BYTES)
            if len(block) < BLOCK_BYTES or not noise().startswith(block, film.offset + offset):
                raise CaseFailed(f"GET {film.target}: other bytes than were stored")
            lag_s = max(lag_s, time.monotonic() - due_s)
    return Viewing(began_s - asked_s, lag_s)


@contextmanager
def _opened(bench: Bench, film: File) -> Iterator[HTTPResponse]:
    """Request a film from the first node, and yield the response before its body is read. Raises CaseFailed."""
    url = urlsplit(bench.store.url("GET", film.target))
    try:
        with socket.socket() as connection, HTTPResponse(connection) as response:
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, BLOCK_BYTES)
            connection.settimeout(SILENCE_S)
            connection.connect((url.hostname, url.port))
            connection.sendall(f"GET {url.path}?{url.query} HTTP/1.1\r\nHost: {url.netloc}\r\n\r\n".encode())
            response.begin()
            if response.status != 200:
                raise CaseFailed(f"GET {film.target}: {response.status} {response.read(300)!r}")
            yield response
    except (OSError, HTTPException) as error:
        raise CaseFailed(f"GET {film.target}: {error!r}") from error
