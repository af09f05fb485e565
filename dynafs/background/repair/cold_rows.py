"""Loads rows of the index that a job is about to read, so that the event loop does not wait for the disk."""

from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress

from dynafs.errors import StoreError

#: Rows per load. Clients wait for their own rows behind it.
LOAD_ROWS = 16


async def load_rows(load: Callable[[Sequence[bytes]], Awaitable[None] | None], keys: Sequence[bytes]) -> None:
    """Bring the index rows of some keys into memory, a few at a time. Errors are left to the reads that follow.

    load: a method of the store such as `load_records` or `load_chunks`. It returns None if there is nothing to await.
    """
    for first in range(0, len(keys), LOAD_ROWS):
        if (loading := load(keys[first : first + LOAD_ROWS])) is not None:
            with suppress(StoreError):
                await loading
