"""Requests that wait for a poll or for a reader."""

from collections import deque

BACKLOG_SIZE_BYTES_MAX = 2 << 20


class RequestBacklog:
    """A queue of encoded requests. When it is full the oldest go, so that a trace stays close to the present."""

    def __init__(self) -> None:
        self._requests: deque[bytes] = deque()
        self._size_bytes = 0

    def __len__(self) -> int:
        return len(self._requests)

    def add(self, request: bytes) -> int:
        """Queue a request, and return how many were dropped for it."""
        self._requests.append(request)
        self._size_bytes += len(request)
        return len(self.take(self._size_bytes - BACKLOG_SIZE_BYTES_MAX))

    def take(self, size_bytes: int) -> list[bytes]:
        """Remove the oldest requests until they reach a size, and return them."""
        taken = []
        rest_bytes = max(self._size_bytes - size_bytes, 0)
        while self._size_bytes > rest_bytes:
            taken.append(self._requests.popleft())
            self._size_bytes -= len(taken[-1])
        return taken
