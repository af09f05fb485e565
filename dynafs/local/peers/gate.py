"""The gate: received bytes that are not dealt with yet, over all connections of a node."""

from typing import Protocol

from dynafs.local.observe import metrics


class Gated(Protocol):
    """A connection that can be kept from receiving more."""

    def set_reading(self, *, on: bool) -> None:
        """Stop or continue receiving."""
        ...


class ReceiveGate:
    """Counts received bytes. Above the limit, connections that bring more are not read."""

    def __init__(self, size_bytes_max: int) -> None:
        self._size_bytes_max = size_bytes_max
        self.size_bytes = 0
        self._stopped: dict[Gated, None] = {}
        metrics.bytes_in_flight.labels("receive").set_function(lambda: self.size_bytes)

    def add(self, connection: Gated, size_bytes: int) -> None:
        """Count received bytes; stop the connection when it is too much."""
        self.size_bytes += size_bytes
        if self.size_bytes > self._size_bytes_max and connection not in self._stopped:
            self._stopped[connection] = None
            connection.set_reading(on=False)

    def remove(self, size_bytes: int) -> None:
        """Bytes were dealt with; let the stopped connections continue when there is room."""
        self.size_bytes -= size_bytes
        if self._stopped and self.size_bytes <= self._size_bytes_max:
            stopped = self._stopped
            self._stopped = {}
            for connection in stopped:
                connection.set_reading(on=True)
