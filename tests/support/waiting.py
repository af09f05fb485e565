"""Waiting for what nodes do in the background. The limit only ends a failing test, so it is generous."""

import asyncio
import inspect
import time

WAIT_S_MAX = 60


async def until(read, within_s=WAIT_S_MAX):
    """Call `read`, which may be async, until its result is true; return that."""
    return await _poll(read, bool, "a true value", within_s)


async def until_equal(expected, read, within_s=WAIT_S_MAX):
    """Call `read`, which may be async, until it returns this."""
    await _poll(read, lambda found: found == expected, repr(expected), within_s)


async def _poll(read, accepts, wanted, within_s):
    end_s = time.monotonic() + within_s
    while True:
        found = read()
        if inspect.isawaitable(found):
            found = await found
        if accepts(found):
            return found
        assert time.monotonic() < end_s, f"waited {within_s} s for {wanted}; the last result was {found!r}"
        await asyncio.sleep(0.02)
