"""Loads rows of the index that a job is about to read, so that the event loop does not wait for the disk."""

from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress

from dynafs.errors import StoreError

#: Rows per load. Clients wait for their own rows behind it.
LOAD_ROWS = 16


async def load_rows(load: Callable[[Sequence[bytes]], Awaitable[None] | None], keys: Sequence[bytes]) -> None:
    """load: `load_records` or `load_chunks` of the store. Errors are left to the reads that follow."""
    for first in range(0, len(keys), LOAD_ROWS):
        if (loading := load(keys[first : first + LOAD_ROWS])) is not None:
            with suppress(StoreError):
                await loading
