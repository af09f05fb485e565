"""Pools of threads."""

import asyncio
import os
import runpy
import threading

import pytest

from dynafs.config import cgroups
from dynafs.local.threads import pool
from dynafs.local.threads.pool import HANDED_SIZE_BYTES_MIN, OWNER, Pool, compute
from dynafs.sim.environment.loop import run_virtually

pytestmark = pytest.mark.everyday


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


@pytest.mark.parametrize(
    ("allowed", "files", "cores"),
    [
        (3, {"cpu.max": "max 100000"}, 3),
        (6, {"cpu.max": "150000 100000"}, 2),
        (6, {"cpu/cpu.cfs_quota_us": "50000", "cpu/cpu.cfs_period_us": "100000"}, 1),
    ],
    ids=["affinity", "quota", "quota of cgroups v1"],
)
def test_pools_are_sized_for_the_cores_that_may_be_used(tmp_path, monkeypatch, allowed, files, cores):
    (tmp_path / "cpu").mkdir()
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    monkeypatch.setattr(cgroups, "CGROUPS", tmp_path)
    monkeypatch.setattr(os, "cpu_count", lambda: 64)
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: set(range(allowed)))
    monkeypatch.setattr(os, "register_at_fork", lambda **_: None)
    assert runpy.run_path(pool.__file__)["CORES"] == cores


async def test_owners_take_turns():
    threads, gate, order = Pool("test", 1), threading.Event(), []
    jobs = [threads.run(gate.wait)]
    for name in ("a1", "a2", "a3", "b1", "b2", "c1"):
        OWNER.set(name[0])
        jobs.append(threads.run(order.append, name))
    gate.set()
    await asyncio.gather(*jobs)
    assert order == ["a1", "b1", "c1", "a2", "b2", "a3"]
