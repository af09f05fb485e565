"""`dynafs lock`, and the lock behind it."""

import asyncio
import signal

import msgspec
import pytest

from dynafs.client import DynafsClient
from dynafs.client.lock import Entry, Lock
from dynafs.errors import ServerRefused
from tests.support.cli.in_process import dynafs as in_process
from tests.support.cli.own_process import dynafs
from tests.support.local_cluster import shares_cluster
from tests.support.waiting import until


def entry(number: int = 0, lease_s: float = 60.0) -> bytes:
    """Return an entry of another client."""
    return msgspec.json.encode(Entry("host:1", "other", number, lease_s))


async def renew(client: DynafsClient, bucket: str, ended: asyncio.Event) -> None:
    """Hold the lock for another client until an event is set."""
    number = 0
    while not ended.is_set():
        number += 1
        await client.put(bucket, "lock", entry(number))
        await asyncio.sleep(0.05)


@shares_cluster
async def test_command_runs_under_the_lock(cluster, own_bucket) -> None:
    """The exit code is that of the command, and the lock is free afterwards. A held lock is refused, and
    --wait waits for it."""
    url = cluster.url()
    async with DynafsClient(url) as client:
        code, _, _ = await in_process("lock", f"{own_bucket}/lock", "--", "sh", "-c", "exit 7", url=cluster.url("n2"))
        assert code == 7
        with pytest.raises(ServerRefused, match="not found"):
            await client.get(own_bucket, "lock")
        await client.put(own_bucket, "lock", entry())
        ended = asyncio.Event()
        other = asyncio.create_task(renew(client, own_bucket, ended))
        code, _, err = await in_process("lock", f"{own_bucket}/lock", "--", "true", url=url)
        assert (code, err) == (1, f"error: {own_bucket}/lock is locked by host:1\n")
        waiting = asyncio.create_task(dynafs("lock", "--wait", f"{own_bucket}/lock", "--", "echo", "mine", url=url))
        ended.set()
        await other
        await client.delete(own_bucket, "lock")
        assert (await waiting)[:2] == (0, "mine\n")


@shares_cluster
async def test_command_ends_with_the_lock(cluster, own_bucket, tmp_path) -> None:
    """SIGTERM when another client has replaced the entry; what that client holds stays."""
    async with DynafsClient(cluster.url()) as client:
        await client.make_bucket(own_bucket)
        command = ("sh", "-c", 'touch "$0"; exec sleep 1000', started := tmp_path / "started")
        running = asyncio.create_task(dynafs("lock", f"{own_bucket}/lock", "--", *command, url=cluster.url()))
        # Listings show the entry before its write is acknowledged; replaced then, it would never count as taken.
        await until(started.exists)
        await client.put(own_bucket, "lock", entry())
        code, _, err = await running
        assert (code, f"{own_bucket}/lock is no longer locked" in err) == (128 + signal.SIGTERM, True)
        assert await client.get(own_bucket, "lock") == entry()


@shares_cluster
async def test_one_client_at_a_time_has_the_lock(cluster, own_bucket) -> None:
    """Also when they race for that of a holder that is gone."""
    async with DynafsClient(cluster.url()) as client, DynafsClient(cluster.url("n2")) as second:
        await client.put(own_bucket, "lock", entry(lease_s=0.2))
        inside, order = [], []

        async def use(number: int) -> None:
            lock = Lock((client, second)[number % 2], own_bucket, "lock", "host:2", f"{number}", 60.0)
            await lock.take(is_patient=True)
            inside.append(number)
            await asyncio.sleep(0.05)
            assert inside == [number]
            order.append(inside.pop())
            await lock.release()

        await asyncio.gather(*map(use, range(4)))
        assert sorted(order) == [0, 1, 2, 3]
