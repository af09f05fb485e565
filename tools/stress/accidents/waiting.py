"""Time limits that grow on a busy machine, where a slow node must not pass for one that hangs or has lost objects."""

import os
import time
from collections.abc import Callable

POLL_S = 0.3
#: Up to this load for each core, times apply as they are written.
LOAD_MAX = 6


def stretched(time_s: float) -> float:
    load = os.getloadavg()[0] / (os.cpu_count() or 1)
    return time_s * max(load / LOAD_MAX, 1.0)


def pause(time_s: float = POLL_S) -> None:
    time.sleep(stretched(time_s))


def wait_until(condition: Callable[[], object], limit_s: float, pause_s: float = POLL_S) -> bool:
    """Return whether a condition came true in time."""
    began_s = time.monotonic()
    while not condition():
        if time.monotonic() > began_s + stretched(limit_s):
            return False
        pause(pause_s)
    return True
