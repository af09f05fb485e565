"""Time and randomness."""

from typing import Protocol


class Clock(Protocol):
    """Time and randomness of a node."""

    def wall_ms(self) -> int:
        """Milliseconds since 1970 on this node's clock, which may be wrong."""
        ...

    def monotonic_s(self) -> float:
        """Monotonic time in seconds."""
        ...

    def uptime_s(self) -> float:
        """Like `monotonic_s`, but it goes on while the machine is suspended."""
        ...

    def processor_s(self) -> float:
        """Processor time that all threads of the process have used."""
        ...

    def random_bytes(self, size_bytes: int) -> bytes:
        """Return unpredictable bytes."""
        ...
