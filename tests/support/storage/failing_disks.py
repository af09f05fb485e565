"""System calls that fail, and writes to a store whose disk does."""

import asyncio
import os
import resource
import signal
from collections.abc import Iterator
from contextlib import contextmanager

from dynafs.core.wire.segments import chunk_id_of
from dynafs.errors import StoreError
from dynafs.local.storage import LocalStore
from tests.support.waiting import WAIT_S_MAX

UPLOAD = b"u" * 16


@contextmanager
def failing_writes() -> Iterator[None]:
    """Make the operating system fail every write after the first byte of a file."""
    soft, hard = resource.getrlimit(resource.RLIMIT_FSIZE)
    before = signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
    resource.setrlimit(resource.RLIMIT_FSIZE, (1, hard))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, (soft, hard))
        signal.signal(signal.SIGXFSZ, before)


async def put(store: LocalStore, body: bytes) -> bytes:
    chunk_id = chunk_id_of(body)
    await store.put_chunk(chunk_id, UPLOAD, b"b\0p", body)
    return chunk_id


async def until_written(store: LocalStore, key: bytes) -> None:
    """Retry a write until the store accepts it."""
    async with asyncio.timeout(WAIT_S_MAX):
        while True:
            try:
                await store.put_record(key, b"after")
            except StoreError:
                await asyncio.sleep(0.05)
            else:
                return


def failing(number):
    def call(*_):
        raise OSError(number, os.strerror(number))

    return call
