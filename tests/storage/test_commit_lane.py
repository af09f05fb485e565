"""Commit threads after unexpected exceptions: all waiting writers receive an error."""

import asyncio
import random
from dataclasses import dataclass

import pytest
import structlog

from dynafs.errors import DynafsError, StoreError, StoreFailed, StoreFull
from dynafs.sim.environment.disk import DiskConditions, SimDisk
from dynafs.sim.environment.loop import Life, run_virtually
from dynafs.sim.environment.medium import Platter
from dynafs.storage.commit_lane import CommitLane
from dynafs.storage.posix_disk import ThreadWorker
from tests.support.waiting import WAIT_S_MAX


@dataclass
class Write:
    """A write of a given size; None as the size raises an exception."""

    future: "asyncio.Future[None]"
    size_bytes: int | None = 1
    error: DynafsError | None = None


class Lane:
    """A lane whose commits fail on demand."""

    def __init__(self) -> None:
        self.error: Exception | None = None
        self.lane = CommitLane[Write]("test", ThreadWorker("test"), self.commit)

    def commit(self, writes) -> None:
        if self.error is not None:
            raise self.error

    async def write(self, size_bytes: int | None = 1) -> None:
        write = Write(asyncio.get_running_loop().create_future(), size_bytes)
        self.lane.submit(write)
        async with asyncio.timeout(WAIT_S_MAX):
            await write.future


async def test_bug_in_a_commit_fails_its_writers_and_the_lane_goes_on(events: list[dict]) -> None:
    """The exception is logged as an internal error, not as a disk error."""
    lane = Lane()
    lane.error = KeyError("k")
    with pytest.raises(StoreFailed, match="KeyError"):
        await lane.write()
    lane.error = None
    await lane.write()
    await lane.lane.close()
    assert [(one["event"], one["log_level"]) for one in events] == [("commit.failed", "error")]


@pytest.mark.parametrize("error", [StoreFull("full"), KeyError("k")])
async def test_lane_goes_on_when_the_log_cannot_be_written(error: Exception) -> None:
    """The log may be on the same full disk."""

    class Unwritable:
        def write(self, _: str) -> None:
            raise OSError(28, "No space left on device")

        flush = close = write

    lane, before = Lane(), structlog.get_config()
    structlog.configure(logger_factory=structlog.WriteLoggerFactory(file=Unwritable()), cache_logger_on_first_use=False)
    try:
        lane.error = error
        with pytest.raises(StoreError):
            await lane.write()
        lane.error = None
        await lane.write()
        await lane.lane.close()
    finally:
        structlog.configure(**before)


async def test_bug_in_the_commit_thread_fails_all_writes_from_then_on(events: list[dict]) -> None:
    """Writes in the batch, queued writes and later ones all fail, and closing does not hang."""
    lane = Lane()
    outcomes = await asyncio.gather(lane.write(), lane.write(None), lane.write(), return_exceptions=True)
    assert isinstance(outcomes[1], StoreFailed)
    assert all(one is None or isinstance(one, StoreFailed) for one in outcomes)
    for _ in range(2):
        with pytest.raises(StoreFailed, match="restart the node"):
            await lane.write()
    async with asyncio.timeout(WAIT_S_MAX):
        await lane.lane.close()
    assert [(one["event"], one["lane"]) for one in events if one["log_level"] == "error"] == [
        ("commit.stopped", "test")
    ]


def test_deferred_write_shares_the_next_sync_or_has_its_own_in_time() -> None:
    async def main() -> None:
        loop, batches = asyncio.get_running_loop(), []
        rng = random.Random(1)
        worker = SimDisk(Life("n1", 1), Platter(rng), DiskConditions(), rng).worker("test")

        def commit(writes) -> None:
            batches.append([one.size_bytes for one in writes])
            worker.pause(0.03)

        lane = CommitLane[Write]("test", worker, commit)
        idle, first, early, second, last = (Write(loop.create_future(), number) for number in range(5))
        lane.defer(idle)
        await asyncio.wait_for(idle.future, 0.04)
        lane.submit(first)
        await first.future
        lane.defer(early)
        await asyncio.sleep(0.1)
        lane.submit(second)
        await second.future
        lane.defer(last)
        await asyncio.wait_for(last.future, 0.3)
        await lane.close()
        assert batches == [[0], [1], [2, 3], [4]]

    run_virtually(main())
