"""S3 clients that never retry, and leave the processor to the nodes: they neither make nor hash bodies."""

import http.client
import random
import threading
import time
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from functools import cache
from itertools import count
from typing import NamedTuple

from tools.bench.links.client import ms_since
from tools.bench.machine import MIB
from tools.bench.peers.results import CaseFailed
from tools.bench.peers.stores import Store

SILENCE_S, FOLDERS = 90, 100
FILE_BYTES_MAX = 64 * MIB
#: Between the bodies of two files in the noise. It is odd, so no two chunks are equal and nothing is deduplicated.
STRIDE_BYTES = 41_475_559
_numbers = count()


@cache
def noise() -> bytes:
    """Return the bytes of which every body is a slice."""
    return random.randbytes(2 * FILE_BYTES_MAX)


class File(NamedTuple):
    """target: what follows the bucket in its URL. offset: of its body in the noise."""

    target: str
    offset: int
    size_bytes: int


def new_file(prefix: str, size_bytes: int) -> File:
    number = next(_numbers)
    target = f"/{prefix}/{number % FOLDERS:02}/{random.getrandbits(64):016x}"
    return File(target, number * STRIDE_BYTES % FILE_BYTES_MAX, size_bytes)


class Client:
    """For one thread. It keeps a connection to each node."""

    def __init__(self) -> None:
        self._connections: dict[str, http.client.HTTPConnection] = {}
        self._noise, self._buffer = noise(), memoryview(bytearray(MIB))

    def ask(self, method: str, url: str, file: File | None = None) -> bytes:
        """Return the response's body, or else write the file, or read and verify it. Raises CaseFailed."""
        host, _, target = url.removeprefix("http://").partition("/")
        connection = self._connections.pop(host, None) or http.client.HTTPConnection(host, timeout=SILENCE_S)
        body = memoryview(self._noise)[file.offset :][: file.size_bytes] if file and method == "PUT" else None
        try:
            connection.request(method, f"/{target}", body)
            content = self._read(connection.getresponse(), file if method == "GET" else None)
        except (OSError, http.client.HTTPException, CaseFailed) as error:
            connection.close()
            raise CaseFailed(f"{method} /{target.partition('?')[0]}: {error}") from error
        self._connections[host] = connection
        return content

    def _read(self, response: http.client.HTTPResponse, expected: File | None) -> bytes:
        if response.status > 299:
            raise CaseFailed(f"{response.status} {response.read(300)!r}")
        if expected is None:
            return response.read()
        at = expected.offset
        while size_bytes := response.readinto(self._buffer):
            if not self._noise.startswith(self._buffer[:size_bytes], at):
                raise CaseFailed("other bytes than were stored")
            at += size_bytes
        if at - expected.offset != expected.size_bytes:
            raise CaseFailed(f"{at - expected.offset} of {expected.size_bytes} bytes")
        return b""

    def close(self) -> None:
        for connection in self._connections.values():
            connection.close()


def ask(method: str, url: str, file: File | None = None) -> bytes:
    """Make one request, on a connection of its own."""
    with closing(Client()) as client:
        return client.ask(method, url, file)


@dataclass
class Requests:
    """times_ms: of those that succeeded. failures: the reasons of the others."""

    seconds: float = 0
    times_ms: list[float] = field(default_factory=list)
    failures: list[str] = field(default_factory=list)

    def make(self, client: Client, method: str, url: str, file: File | None = None) -> None:
        began_s = time.perf_counter()
        try:
            client.ask(method, url, file)
        except CaseFailed as error:
            self.failures.append(str(error))
        else:
            self.times_ms.append(ms_since(began_s))

    def check(self) -> None:
        """Raise CaseFailed if a request has failed."""
        if self.failures:
            total = len(self.failures) + len(self.times_ms)
            raise CaseFailed(f"{len(self.failures)} of {total} requests failed, first {self.failures[0]}")


def load(store: Store, method: str, files: Iterable[File], clients: int, seconds: float) -> Requests:
    """Start requests, to all nodes in turn, until the time or the files are used up; wait for all of them.

    The clients begin together, and each makes a request even if it gets the processor late.
    """
    requests, left, lock, is_over = Requests(), iter(files), threading.Lock(), threading.Event()
    began_s = 0.0

    def begin() -> None:
        nonlocal began_s
        began_s = time.monotonic()

    def take() -> File | None:
        with lock:
            return next(left, None)

    def work(number: int, client: Client) -> None:
        ready.wait()
        with closing(client):
            for turn, file in enumerate(iter(take, None), number):
                requests.make(client, method, store.url(method, file.target, turn % len(store.urls)), file)
                if is_over.is_set() or time.monotonic() > began_s + seconds:
                    return

    ready = threading.Barrier(clients, begin)
    with ThreadPoolExecutor(clients) as pool:
        try:
            list(pool.map(work, count(), [Client() for _ in range(clients)]))
        finally:
            is_over.set()
            ready.abort()
    requests.seconds = time.monotonic() - began_s
    return requests


@contextmanager
def probing(urls: Sequence[str], per_s: int) -> Iterator[Requests]:
    """GET each URL at this rate, one request at a time, until the block ends. Raises CaseFailed if one failed."""
    requests, is_over = Requests(), threading.Event()

    def probe(url: str) -> None:
        with closing(Client()) as client:
            while True:
                next_s = time.monotonic() + 1 / per_s
                requests.make(client, "GET", url)
                if is_over.wait(next_s - time.monotonic()):
                    return

    with ThreadPoolExecutor() as pool:
        probes = pool.map(probe, urls)
        try:
            yield requests
        finally:
            is_over.set()
        list(probes)
    requests.check()
