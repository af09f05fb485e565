"""Ports for nodes under test: each has one taker, among all processes that run tests on this machine.

A port stays free for its taker, so that a node can stop and find its port again. A whole run needs more ports than
there are, so a process gives up its oldest claims beyond `CLAIMS_MAX`; a port that is still bound goes to nobody. The
claim is a lock on one byte of a file in the temporary directory (byte N stands for port N); the kernel releases it when
the process ends, however it ends. One open file is enough for all ports.
"""

import fcntl
import os
import random
import socket
import tempfile
import threading
from collections.abc import Sequence
from itertools import chain
from pathlib import Path

assert __name__ == "tests.support.ports", "import it as tests.support.ports: a second copy would hand out ports again"

#: Below the ranges from which `dynafs minio import` and the kernel choose without a claim, and above 13333, on which a
#: MinIO without its console refuses to start.
PORTS = range(13_400, 32_000)
CLAIMS_MAX = 1500
CLAIMS = Path(tempfile.gettempdir()) / f"dynafs-test-ports-{os.getuid()}"


class PortAllocator:
    """Claims ports in a file of locks. One per process: the kernel grants a process its own locks again."""

    def __init__(self, claims: Path, ports: range = PORTS) -> None:
        self._claims = os.open(claims, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        self._ports = ports
        #: in the order of their claims
        self._taken: dict[int, None] = {}
        #: Where the next search begins. Ports taken at random would soon leave no room for neighbouring ones.
        self._next = random.SystemRandom().randrange(len(ports))

    def take(self, count: int = 1, also: Sequence[int] = ()) -> int:
        """Return the first of `count` neighbouring free ports, with those at the offsets `also` above it."""
        offsets = [*range(count), *also]
        starts = self._ports[: -max(offsets) or None]
        for port in chain(starts[self._next :], starts[: self._next]):
            if self._claim([port + offset for offset in offsets]):
                self._next = self._ports.index(port) + count
                return port
        raise AssertionError(f"no {len(offsets)} free ports among {self._ports}")

    def _claim(self, ports: list[int]) -> bool:
        """Claim all of the ports, or none."""
        claimed: list[int] = []
        for port in ports:
            if port in self._taken or not self._lock(port):
                break
            claimed.append(port)
            if not _is_free(port):
                break
        else:
            self._taken |= dict.fromkeys(ports)
            while len(self._taken) > CLAIMS_MAX:
                oldest = next(iter(self._taken))
                del self._taken[oldest]
                fcntl.lockf(self._claims, fcntl.LOCK_UN, 1, oldest)
            return True
        for port in claimed:
            fcntl.lockf(self._claims, fcntl.LOCK_UN, 1, port)
        return False

    def _lock(self, port: int) -> bool:
        try:
            fcntl.lockf(self._claims, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, port)
        except OSError:
            return False
        return True


def _is_free(port: int) -> bool:
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True


_allocator = PortAllocator(CLAIMS)
#: Benchmarks start their stores in threads, which the file locks do not tell apart.
_allocator_lock = threading.Lock()


def free_port(count: int = 1, also: Sequence[int] = ()) -> int:
    """Return the first of `count` neighbouring ports, now reserved for this process, with those at the offsets
    `also`."""
    with _allocator_lock:
        return _allocator.take(count, also)
