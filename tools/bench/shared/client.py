"""The client whose requests are measured."""

import os
import ssl
import time
from contextlib import closing
from functools import partial
from http import HTTPStatus
from http.client import HTTPConnection, HTTPSConnection
from pathlib import Path

from tools.bench.deployed.programs import retried, run
from tools.bench.deployed.store import HOSTS, REQUEST_S_MAX, Store
from tools.bench.machine import KIB, MIB
from tools.bench.peers.results import CaseFailed
from tools.bench.s3_requests import Signer
from tools.bench.shared.results import Transfer

SMALL_BYTES, TRANSFER_BYTES = 4 * KIB, 64 * MIB
TRANSFER_S_MAX, CURL_TIMED_OUT = 8, 28
#: Between small requests, so that the client is no busy neighbour itself.
PAUSE_S = 0.005
REQUESTS_MIN = 5
OWN_KEY = Signer("client", "another-secret-for-benchmarks-only")


class Client:
    """files: the folder with the file `up`. is_same: whether it has the neighbour's key and address."""

    def __init__(self, store: Store, files: Path, *, is_same: bool) -> None:
        self.store, self._files = store, files
        self.signer, self.address = (store.signer, HOSTS[0]) if is_same else (OWN_KEY, HOSTS[1])

    def prepare(self) -> None:
        """Create the key and the objects, and read these once, so that the first turn is like the others."""
        store = self.store
        if self.signer != store.signer:
            store.add_key(self.signer)
        for target, body in {"/mine": os.urandom(SMALL_BYTES), "/down": (self._files / "up").read_bytes()}.items():
            retried(partial(store.request, "PUT", store.signed("PUT", target, self.signer), body), store.check_running)
            read = partial(store.request, "GET", store.signed("GET", target, self.signer))
            for _ in range(store.site.nodes if store.is_proxied else 1):
                if retried(read, store.check_running) != body:
                    raise CaseFailed("an object came back with other bytes")

    def path(self, method: str, target: str) -> str:
        """Return the path and query of a presigned URL."""
        return self.store.signed(method, target, self.signer).removeprefix(self.store.url)

    def connection(self) -> HTTPSConnection:
        """Return a connection from the client's address, which is not open yet."""
        return HTTPSConnection(
            self.store.url.removeprefix("https://"),
            timeout=REQUEST_S_MAX,
            source_address=(self.address, 0),
            context=ssl.create_default_context(cafile=self.store.authority),
        )

    def download_ms(self, target: str, size_bytes: int) -> float:
        """Download an object over a new connection. The handshake is not timed."""
        path = self.path("GET", target)
        with closing(self.connection()) as connection:
            connection.connect()
            began_s = time.monotonic()
            connection.request("GET", path)
            if len(body_of(connection)) != size_bytes:
                raise CaseFailed("an object came back with another size")
            return 1000 * (time.monotonic() - began_s)

    def latencies_ms(self, method: str, duration_s: float) -> list[float]:
        """Make small requests one at a time. The handshake is not timed."""
        path = self.path(method, "/mine")
        times_ms: list[float] = []
        with closing(self.connection()) as connection:
            connection.connect()
            end_s = time.monotonic() + duration_s
            while time.monotonic() < end_s or len(times_ms) < REQUESTS_MIN:
                body = os.urandom(SMALL_BYTES) if method == "PUT" else None
                began_s = time.monotonic()
                connection.request(method, path, body)
                body_of(connection)
                times_ms.append(1000 * (time.monotonic() - began_s))
                time.sleep(PAUSE_S)
        return times_ms

    def download(self) -> Transfer:
        return self._curl("size_download", self.store.signed("GET", "/down", self.signer))

    def upload(self) -> Transfer:
        return self._curl("size_upload", "-T", "up", self.store.signed("PUT", "/up", self.signer))

    def _curl(self, size: str, *words: str) -> Transfer:
        line = (
            f"curl -sS --http1.1 -m {TRANSFER_S_MAX} --interface {self.address} -o /dev/null "
            f'-w "%{{exitcode}} %{{http_code}} %{{time_total}} %{{{size}}}" "$@" || test $? = {CURL_TIMED_OUT}'
        )
        command = ["sh", "-c", line, "-", "--cacert", str(self.store.authority), *words]
        return transfer_of(run(command, self.store.environment, self._files))


def transfer_of(output: str) -> Transfer:
    """Read curl's exit code, status, seconds and bytes. Raises CaseFailed."""
    code, status, time_s, size_bytes = map(float, output.split())
    is_cut_off = code == CURL_TIMED_OUT
    if status > HTTPStatus.OK or not size_bytes or (size_bytes != TRANSFER_BYTES and not is_cut_off):
        raise CaseFailed(f"a transfer ended with status {status:.0f} after {size_bytes:.0f} bytes and {time_s:.1f} s")
    return Transfer(time_s * TRANSFER_BYTES / size_bytes, is_cut_off)


def body_of(connection: HTTPConnection) -> bytes:
    """Read the next response. Raises CaseFailed unless it is a success."""
    response = connection.getresponse()
    body = response.read()
    if response.status != HTTPStatus.OK:
        raise CaseFailed(f"a request got status {response.status}: {body[:300]!r}")
    return body
