"""Stamps identify versions and order them."""

from typing import NamedTuple, Self

#: Low bits of a hybrid time: a counter within one millisecond.
COUNTER_BITS = 16


class Stamp(NamedTuple):
    """Identifies one write. Stamps compare by time, then by actor: a total order.

    time: hybrid time, wall milliseconds since 1970 shifted left by 16, plus a counter.
    actor: node name and data-directory generation; never reused.
    """

    time: int
    actor: str

    @property
    def wall_ms(self) -> int:
        """Milliseconds since 1970 according to the hybrid clock."""
        return self.time >> COUNTER_BITS

    @classmethod
    def parse(cls, text: str) -> Self:
        """Return the stamp that `str` has written."""
        time, _, actor = text.partition("-")
        return cls(int(time, 16), actor)

    def __str__(self) -> str:
        """Return the hexadecimal time, a dash and the actor."""
        return f"{self.time:016x}-{self.actor}"


def hybrid_time(wall_ms: int) -> int:
    """Return the smallest hybrid time within a wall-clock millisecond."""
    return wall_ms << COUNTER_BITS
