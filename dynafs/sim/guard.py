"""Guard: reports dynafs code that uses the real world during a simulation."""

import os
import random
import sys
import threading
import time
import uuid
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

from dynafs.sim.errors import SimulationLeak

#: (module or class, name) of functions whose results differ between two runs of one seed
LEAKS: tuple[tuple[Any, str], ...] = (
    (time, "time"),
    (time, "time_ns"),
    (time, "monotonic"),
    (time, "monotonic_ns"),
    (time, "perf_counter"),
    (time, "sleep"),
    (os, "urandom"),
    (uuid, "uuid4"),
    (uuid, "uuid1"),
    (threading.Thread, "start"),
    *(
        (random, name)
        for name in (
            "random",
            "randrange",
            "randint",
            "choice",
            "choices",
            "shuffle",
            "uniform",
            "sample",
            "randbytes",
            "getrandbits",
        )
    ),
)


@contextmanager
def isolated() -> Iterator[None]:
    """Make these functions raise SimulationLeak if dynafs code calls them.

    Libraries may use them: no result depends on that.
    """
    originals = [(owner, name, getattr(owner, name)) for owner, name in LEAKS]
    for owner, name, original in originals:
        setattr(owner, name, _guarded(f"{owner.__name__}.{name}", original))
    try:
        yield
    finally:
        for owner, name, original in originals:
            setattr(owner, name, original)


def _guarded(name: str, original: Callable[..., Any]) -> Callable[..., Any]:
    def call(*arguments: Any, **options: Any) -> Any:
        caller = sys._getframe(1).f_globals.get("__name__", "")  # noqa: SLF001  there is no public way
        if caller.startswith("dynafs."):
            raise SimulationLeak(f"{caller} used {name}")
        return original(*arguments, **options)

    return call
