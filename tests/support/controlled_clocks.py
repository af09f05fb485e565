"""Clocks that a test controls, so that a busy machine cannot decide whether a limit or a timeout is reached."""

import asyncio
import time
from types import SimpleNamespace


def stop_clock(monkeypatch, module) -> None:
    """Let `time.monotonic` stand still for one module."""
    now_s = float(int(time.monotonic()))
    monkeypatch.setattr(module, "time", SimpleNamespace(monotonic=lambda: now_s))


async def skip_ahead(seconds: float) -> None:
    """Move the event loop's clock on for the rest of the test, and run the timers that this makes due."""
    loop = asyncio.get_running_loop()
    read = loop.time
    loop.time = lambda: read() + seconds
    await asyncio.sleep(0.01)
