"""Clients: wrk with `unique.lua`, one process for each node, and single requests."""

import asyncio
import json
import random
import ssl
import tempfile
import time
import urllib.error
import urllib.request
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from tools.bench.peers.results import CaseFailed

SCRIPT = Path(__file__).with_name("unique.lua")
REQUEST_TIMEOUT_S = 120
#: With TLS, each client sends PUTs of this size over a single connection.
KEPT_SIZE_BYTES_MIN = 1 << 20
#: Like wrk, it accepts any certificate: all servers are the benchmark's own, on loopback.
_TLS = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
_TLS.check_hostname = False
_TLS.verify_mode = ssl.CERT_NONE


class Load(NamedTuple):
    """Requests of one kind. size_bytes: of a file, from 64 bytes to 1 MiB or a number of MiB. connections: to each
    node. range_bytes: that a GET reads at a random offset, 0 for the whole file."""

    method: str
    size_bytes: int
    connections: int
    range_bytes: int = 0
    #: lines that each request has
    headers: tuple[str, ...] = ()


class Served(NamedTuple):
    """rate: successful requests a second. p99_ms: at the slowest node."""

    requests: int
    rate: float
    p99_ms: float
    failed: int


async def run_for(seconds: int, load: Load, urls: Sequence[Sequence[str]]) -> Served:
    """Request URLs again and again. urls: a list for each node."""
    runs = await asyncio.gather(*(_wrk(load, own, seconds, is_once=False) for own in urls))
    requests, failed = sum(run["requests"] for run in runs), sum(run["failed"] for run in runs)
    expected_bytes = (requests - failed) * (load.range_bytes or load.size_bytes)
    if load.method == "GET" and sum(run["bytes"] for run in runs) < expected_bytes:
        raise CaseFailed("responses were shorter than the files")
    rate = sum(max(run["requests"] - run["failed"], 0) / run["duration_us"] * 1e6 for run in runs)
    return Served(requests, rate, max(run["p99_us"] for run in runs) / 1000, failed)


async def write_once(load: Load, urls: Sequence[Sequence[str]], limit_s: int) -> float:
    """PUT each URL once; return the seconds that it took. urls: a list for each node. Raises CaseFailed."""
    written, took_s = await request_once(load, urls, limit_s)
    if written != (wanted := sum(map(len, urls))):
        raise CaseFailed(f"only {written} of {wanted} files were written in {took_s:.0f} s")
    return took_s


async def request_once(load: Load, urls: Sequence[Sequence[str]], limit_s: int) -> tuple[int, float]:
    """Request each URL once; return how many requests succeeded, and the seconds that all took."""
    began_s = time.monotonic()
    runs = await asyncio.gather(*(_wrk(load, own, limit_s, is_once=True) for own in urls if own))
    return sum(run["requests"] - run["failed"] for run in runs), time.monotonic() - began_s


async def _wrk(load: Load, urls: Sequence[str], seconds: int, *, is_once: bool) -> dict[str, int]:
    origin = "/".join(urls[0].split("/")[:3])
    # See `keep_until_answered` in the script.
    is_kept = origin.startswith("https:") and load.method == "PUT" and load.size_bytes >= KEPT_SIZE_BYTES_MIN
    with tempfile.NamedTemporaryFile("w") as targets:
        targets.writelines(url.removeprefix(origin) + "\n" for url in urls)
        targets.flush()
        arguments = (load.method, targets.name, load.size_bytes, load.range_bytes, random.getrandbits(48), +is_once)
        process = await asyncio.create_subprocess_exec(
            "wrk",
            "-t1",
            f"-c{1 if is_kept else load.connections}",
            f"-d{seconds}s",
            "--timeout",
            "30s",
            "-s",
            SCRIPT,
            *(f"-H{line}" for line in load.headers),
            origin,
            "--",
            *map(str, arguments),
            "1" if is_kept else "0",
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.STDOUT,
        )
        try:
            output = (await process.communicate())[0].decode()
        finally:
            if process.returncode is None:
                process.kill()
    if "RESULT " not in output:
        raise CaseFailed(f"wrk printed no result: {output}")
    return dict(json.loads(output.partition("RESULT ")[2].partition("\n")[0]))


async def send(method: str, url: str, body: bytes | None = None, headers: Mapping[str, str] | None = None) -> bytes:
    """Return the body of the response. Raises CaseFailed for an error status, and OSError."""

    def exchange() -> bytes:
        fields = {"Content-Type": "application/octet-stream"} if body else {}
        request = urllib.request.Request(url, body, fields | dict(headers or {}), method=method)
        try:
            with urllib.request.urlopen(request, timeout=REQUEST_TIMEOUT_S, context=_TLS) as response:
                return bytes(response.read())
        except urllib.error.HTTPError as error:
            with error:
                raise CaseFailed(f"{method} {url.partition('?')[0]}: {error.code} {error.read(300)!r}") from None

    return await asyncio.to_thread(exchange)
