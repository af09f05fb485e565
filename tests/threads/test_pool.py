"""Pools of threads."""

import asyncio
import threading

import pytest

from dynafs.sim.environment.loop import run_virtually
from dynafs.threads import pool
from dynafs.threads.pool import HANDED_SIZE_BYTES_MIN, Pool, compute


async def test_only_large_work_leaves_the_loop():
    assert await compute(HANDED_SIZE_BYTES_MIN - 1, threading.get_ident) == threading.get_ident()
    assert await compute(HANDED_SIZE_BYTES_MIN, threading.get_ident) != threading.get_ident()


def test_the_simulator_runs_large_work_itself():
    assert run_virtually(compute(HANDED_SIZE_BYTES_MIN, threading.get_ident)) == threading.get_ident()


async def test_the_caller_gets_the_error_of_a_job():
    with pytest.raises(ZeroDivisionError):
        await compute(HANDED_SIZE_BYTES_MIN, divmod, 1, 0)


async def test_a_cancelled_job_does_not_end_its_thread():
    one, may_go_on = Pool("test", 1), threading.Event()
    one.run(may_go_on.wait, 10).cancel()
    may_go_on.set()
    assert await one.run(int, "7") == 7


async def test_no_job_is_lost_while_threads_retire(monkeypatch):
    monkeypatch.setattr(pool, "IDLE_S", 0.00002)
    few = Pool("test", 2)
    for count in range(300):
        assert await asyncio.gather(*(few.run(abs, -one) for one in range(count % 5))) == list(range(count % 5))
