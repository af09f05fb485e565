"""Programs that write and delete objects. A call returns when one of its attempts has succeeded."""

import asyncio
import time
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from unittest.mock import patch

from botocore.exceptions import BotoCoreError, ClientError

from dynafs.client import DynafsClient
from dynafs.client.requests.retries import delete_with_retries
from dynafs.errors import DynafsError, ServerRefused

BUCKET = "retries"
#: Of the impatient programs: below the shortest fault.
TIMEOUT_S = 1.5
FAILURES = (BotoCoreError, ClientError, DynafsError, TimeoutError)

#: Stores a value under a key, or deletes the key if the value is None.
Write = Callable[[str, str | None], Awaitable[None]]


def with_boto3(client: Any) -> Write:
    """Return a program that leaves retries to boto3."""

    async def write(key: str, value: str | None) -> None:
        if value is None:
            await asyncio.to_thread(client.delete_object, Bucket=BUCKET, Key=key)
        else:
            await asyncio.to_thread(client.put_object, Bucket=BUCKET, Key=key, Body=value.encode())

    return write


def with_dynafs(client: DynafsClient, values: Path, timeout_s: float | None = None) -> Write:
    """Return a program that leaves retries to our client. values: a folder with a file for each value."""

    async def delete(key: str) -> None:
        try:
            await client.delete(BUCKET, key)
        except ServerRefused as error:
            if error.status != 404:
                raise

    async def write(key: str, value: str | None) -> None:
        async with asyncio.timeout(timeout_s):
            if value is None:
                await delete_with_retries(lambda: delete(key))
            else:
                await client.upload(BUCKET, key, values / value)

    return write


def with_giving_up(hasty: Write, patient: Write) -> Write:
    """Return a program that gives up its first call for a key without a retry, and waits for the later ones."""
    tried: set[str] = set()

    async def write(key: str, value: str | None) -> None:
        if key in tried:
            await patient(key, value)
            return
        tried.add(key)
        with suppress(*FAILURES):
            await hasty(key, value)

    return write


@contextmanager
def wrong_clock(error_s: float) -> Iterator[None]:
    """Put the clock ahead for boto3, and for the clients of ours that are created during a block."""
    real_s = time.time

    def now() -> datetime:
        return datetime.fromtimestamp(time.time(), UTC).replace(tzinfo=None)

    with patch("time.time", lambda: real_s() + error_s), patch("botocore.auth.get_current_datetime", now):
        yield


def with_failover(first: Write, second: Write) -> Write:
    """Return a program that turns to a second address for a key, once the first one has failed it."""
    moved: set[str] = set()

    async def write(key: str, value: str | None) -> None:
        if key not in moved:
            with suppress(*FAILURES):
                await first(key, value)
                return
            moved.add(key)
        await second(key, value)

    return write
