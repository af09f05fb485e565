"""Reference cycles that nobody has found hold a bounded amount of memory, and collecting them takes bounded time."""

import gc
import weakref
from functools import partial
from itertools import count

import pytest

from dynafs import system
from dynafs.system import FAILED_BYTES_MAX, CycleBackstop
from tests.suites.memory.scene import FULL, LARGE, WRONG_MD5, Request, Scene
from tests.support.waiting import until


class Cycle:
    def __init__(self):
        self.itself = self


def old_cycle():
    """Return a weak reference to garbage that only a full collection frees."""
    cycle = Cycle()
    gc.collect(1)
    return weakref.ref(cycle)


@pytest.fixture(autouse=True)
def _no_collections_by_count():
    before = gc.get_threshold()
    gc.set_threshold(0)
    yield
    gc.set_threshold(*before)


async def test_failures_of_clients_and_replicas_start_a_collection_and_successes_do_not(tmp_path, monkeypatch):
    scene, put = Scene(tmp_path, 3, False, {}), Request("PUT", "/v1/files/demo/new", LARGE)

    async def frees(request, cycle):
        await scene.send(request)
        return cycle() is None

    try:
        await scene.start()
        monkeypatch.setattr(system, "FAILED_BYTES_MAX", LARGE // 2)
        monkeypatch.setattr(system, "COLLECTION_SHARE_MAX", 1)
        monkeypatch.setattr(system.CYCLE_BACKSTOP, "_failed_bytes", 0)
        assert not await frees(put._replace(target=f"{put.target}?w=3"), old_cycle())
        cycle = old_cycle()
        assert (await scene.send(Request("GET", "/demo?analytics")))[0] == 501
        assert cycle() is not None
        await until(partial(frees, put.with_headers(WRONG_MD5), old_cycle()))
        await scene.restart("n1", storage=FULL)
        await until(partial(frees, put, old_cycle()))
    finally:
        await scene.cluster.stop()


def test_a_flood_of_failures_gets_a_twentieth_of_the_time():
    now_s, collected_s = 0, []
    # Each collection seems to take a second.
    backstop = CycleBackstop(lambda: now_s, count().__next__)
    for now_s in range(50):
        cycle = old_cycle()
        backstop.add_failure(FAILED_BYTES_MAX)
        if cycle() is None:
            collected_s.append(now_s)
    assert collected_s == [0, 20, 40]
