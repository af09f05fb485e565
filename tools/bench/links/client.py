"""An S3 client that never retries, and times its requests."""

import http.client
import os
import re
import socket
import threading
import time
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from typing import NamedTuple
from urllib.parse import quote

from dynafs.core.access.signature_v4 import UNSIGNED
from tools.bench.s3_requests import BUCKET, Signer

#: A request fails after this long without a byte. A connection is not used again after `IDLE_S`.
SILENCE_S, IDLE_S = 200, 10
#: How many requests the AWS CLI makes at once, and how many fill a bucket.
PARTS_AT_ONCE, PUTS_AT_ONCE = 10, 48
#: For a client that pauses. Left to the kernel, the buffer grows until it hides the pauses from the node.
RECEIVE_BUFFER_BYTES = 512 << 10


class RequestFailed(Exception):
    """A store has refused a request, not answered it, or answered wrongly."""


class Response(NamedTuple):
    """ms, first_byte_ms: from the start of the request to the end of the body, and to its first byte."""

    body: bytes
    etag: str
    ms: float
    first_byte_ms: float


def new_path(bucket: str = BUCKET) -> str:
    return f"/{bucket}/{os.urandom(8).hex()}"


def ms_since(began_s: float) -> float:
    return (time.perf_counter() - began_s) * 1e3


class Client:
    """Talks to one node, over a connection per thread."""

    def __init__(self, url: str, signer: Signer) -> None:
        self._url, self._signer, self._local = url, signer, threading.local()

    def ask(self, method: str, target: str, body: bytes = b"", fields: Mapping[str, str] | None = None) -> Response:
        """Raises RequestFailed."""
        headers = {**(fields or {}), **self._signer.sign(method, self._url + target, UNSIGNED, fields)[1]}
        if time.monotonic() > getattr(self._local, "usable_until_s", 0):
            self._local.connection = http.client.HTTPConnection(self._url.removeprefix("http://"), timeout=SILENCE_S)
        connection, self._local.usable_until_s, began_s = self._local.connection, 0, time.perf_counter()
        try:
            connection.request(method, target, body, headers)
            response = connection.getresponse()
            first, first_byte_ms = response.read(1), ms_since(began_s)
            rest, ms = response.read(), ms_since(began_s)
        except (OSError, http.client.HTTPException) as error:
            raise RequestFailed(f"{method}: {error!r}") from error
        data = first + rest
        # Copies and completions may report an error after the status 200.
        if response.status > 299 or (method != "GET" and b"<Error>" in data):
            said = re.findall(r"<(?:Code|Message)>(.*?)<", data.decode(errors="replace"))
            raise RequestFailed(f"{method}: {response.status} {': '.join(said)[:300]}")
        self._local.usable_until_s = time.monotonic() + IDLE_S
        return Response(data, response.getheader("etag", ""), ms, first_byte_ms)

    def get_in_bursts(self, address: str, path: str, burst_bytes: int, pause_s: float) -> tuple[bytes, float]:
        """Download from another address, with a pause between bursts. Return the body, and the ms without the pauses.

        Raises RequestFailed.
        """
        _, headers = self._signer.sign("GET", f"http://{address}{path}", UNSIGNED)
        began_s = time.perf_counter()
        try:
            with closing(http.client.HTTPConnection(address, timeout=SILENCE_S)) as connection:
                connection.connect()
                connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, RECEIVE_BUFFER_BYTES)
                connection.request("GET", path, headers=headers)
                response = connection.getresponse()
                if response.status != 200:
                    raise RequestFailed(f"GET: {response.status} {response.read(300)!r}")
                bursts = [response.read(burst_bytes)]
                while not response.isclosed():
                    time.sleep(pause_s)
                    bursts.append(response.read(burst_bytes))
        except (OSError, http.client.HTTPException) as error:
            raise RequestFailed(f"GET: {error!r}") from error
        reading_ms = ms_since(began_s) - 1e3 * pause_s * (len(bursts) - 1)
        return b"".join(bursts), reading_ms

    def put(self, size_bytes: int, path: str = "", fields: Mapping[str, str] | None = None) -> float:
        """Store random bytes; return the ms that it took."""
        return self.ask("PUT", path or new_path(), os.urandom(size_bytes), fields).ms

    def fill(self, count: int, size_bytes: int, prefix: str = "") -> list[str]:
        """Store many files at once; return their paths."""
        paths = [f"{prefix}{number}" if prefix else new_path() for number in range(count)]
        with ThreadPoolExecutor(PUTS_AT_ONCE) as pool:
            list(pool.map(lambda path: self.put(size_bytes, path), paths))
        return paths

    def put_parts(self, path: str, parts: Sequence[bytes]) -> float:
        """Make a multipart upload; return the ms that it took."""
        began_s = time.perf_counter()
        (upload_id,) = re.findall(rb"<UploadId>(.*?)<", self.ask("POST", f"{path}?uploads=").body)
        upload = f"uploadId={quote(upload_id, safe='')}"

        def put_part(number: int) -> str:
            etag = self.ask("PUT", f"{path}?partNumber={number}&{upload}", parts[number - 1]).etag
            return f"<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>"

        with ThreadPoolExecutor(PARTS_AT_ONCE) as pool:
            # A single part stays on this thread, whose connection is open.
            listed = "".join(pool.map(put_part, range(1, len(parts) + 1))) if len(parts) > 1 else put_part(1)
        self.ask("POST", f"{path}?{upload}", f"<CompleteMultipartUpload>{listed}</CompleteMultipartUpload>".encode())
        return ms_since(began_s)
