"""Chunks without a recorded delete outlast missing records, and ordinary leftovers go without an operator."""

import os

import pytest

from dynafs.background.garbage_collection import backstop, orphans
from dynafs.cluster.membership.lost_writes import LostWrites
from dynafs.core.wire.segments import chunk_id_of
from dynafs.local.storage.index_home import open_directory
from dynafs.local.storage.offline_repair import rebuild_index, set_index_aside
from tests.support.cli.in_process import dynafs
from tests.support.lost_nodes import request, run
from tests.support.recovery.lost_files import FILES, assert_readable, put, restart, segments, status, until_status
from tests.support.recovery.orphans import (
    ALARM,
    ALONE,
    QUICK,
    leave_a_chunk,
    lose_records,
    started,
    states,
    until_orphans,
)
from tests.support.recovery.slips import start, swap
from tests.support.waiting import until


@pytest.fixture
def week_passes(monkeypatch):
    return lambda: monkeypatch.setattr(backstop, "ORPHAN_GRACE_S", 0)


async def test_chunks_outlast_missing_records_and_the_delete_of_equal_contents(make_cluster, week_passes):
    cluster = await started(make_cluster, **ALONE)
    records = await lose_records(cluster)
    week_passes()
    await restart(cluster)
    assert ALARM in await status(cluster)
    assert "--yes" not in await status(cluster)
    others = {"twin": FILES["a"], "other": os.urandom(100_000)}
    await put(cluster, others)
    await until_orphans(cluster, len(FILES) - 1)
    await run(cluster, "rm demo/twin demo/other")
    await run(cluster, "space reclaim")
    assert states(cluster, others["other"]) == {"missing"}
    await until_orphans(cluster, len(FILES))
    for key, data in records.items():
        await cluster.nodes["n1"].store.put_record(key, data)
    await assert_readable(cluster, FILES)
    await until_status(cluster, "healthy")


async def test_an_operator_frees_orphans_on_full_disks_after_a_preview(make_cluster):
    cluster = await started(make_cluster)
    await lose_records(cluster)
    await cluster.stop()
    await cluster.start(storage={"soft_mark": 0.01, "hard_mark": 0.01})
    assert all(node.store.is_full() for node in cluster.nodes.values())
    assert "demo/a" in await run(cluster, "space orphans")
    await run(cluster, "space reclaim")
    for answer in (b"", b"n\n"):
        assert (await dynafs("space", "orphans", "--free", url=cluster.url(), data=answer))[0] != 0
    assert states(cluster, *FILES.values()) == {"present"}
    await run(cluster, "space orphans --free --yes")
    assert states(cluster, *FILES.values()) == {"missing"}
    assert sum(path.stat().st_size for path in segments(cluster)) == 0
    assert ALARM not in await status(cluster)


async def test_the_remains_of_uploads_wait_a_week_without_an_alarm(make_cluster, week_passes):
    cluster = await started(make_cluster, **ALONE)
    first = await leave_a_chunk(cluster)
    outdated = {"preview": (await until_orphans(cluster, 1))["preview"]}
    second = await leave_a_chunk(cluster)
    assert (await until_orphans(cluster, 2))["nodes"][0]["left_s"] > 6 * 86_400
    assert (await request(cluster, "n1", "/v1/space/orphans/free", "POST", json=outdated))[0] == 409
    await run(cluster, "space reclaim")
    assert states(cluster, first, second) == {"present"}
    await until_status(cluster, "healthy")
    week_passes()
    await until(lambda: states(cluster, first, second) == {"missing"})


async def test_more_unindexed_bytes_than_a_power_cut_leaves_raise_the_alarm(make_cluster, monkeypatch, week_passes):
    """At a thousandth of the scale: two chunks of 500 kB stay below the limit of 1 GiB, and three exceed it."""
    monkeypatch.setattr(orphans, "UNINDEXED_BYTES_MAX", orphans.UNINDEXED_BYTES_MAX // 1000)
    cluster = await started(make_cluster, **ALONE)
    store = cluster.nodes["n1"].store
    bodies = []
    for is_alarming in (False, False, True):
        bodies.append(await leave_a_chunk(cluster))
        found = store.reference_of(chunk_id_of(bodies[-1]))
        # That is how a start enters a chunk that it finds only in a segment.
        await store.release_reference(found.chunk_id, found.upload_id, is_guess=True)
        assert (await until_orphans(cluster, len(bodies)))["is_alarming"] == is_alarming
    week_passes()
    await run(cluster, "space reclaim")
    assert states(cluster, *bodies) == {"present"}


async def swap_index_devices(cluster):
    """Restart all nodes with empty mount points, or the second time with their devices."""
    await cluster.stop()
    for name in cluster.names:
        away = cluster.path / f"away-{name}"
        away.mkdir(exist_ok=True)
        swap(cluster.path / f"ssd-{name}", away)
    await start(cluster, is_split=True)


async def test_leftovers_go_unattended_after_all_missing_indexes_have_returned(make_cluster, week_passes):
    cluster = make_cluster(healing=QUICK)
    await start(cluster, is_split=True)
    await put(cluster, FILES)
    await swap_index_devices(cluster)
    await until_status(cluster, "degraded", "lost confirmed writes")
    await swap_index_devices(cluster)
    leftover = await leave_a_chunk(cluster)
    assert not (await until_orphans(cluster, 1))["is_alarming"]
    week_passes()
    await until(lambda: states(cluster, leftover) == {"missing"})
    await assert_readable(cluster, FILES)


def rebuild(cluster, name, *, from_scratch=False):
    settings = cluster.settings(name)
    with open_directory(settings, os.urandom(4).hex()) as directory:
        if from_scratch:
            set_index_aside(directory)
        assert rebuild_index(directory, settings.storage) == len(FILES)


async def test_backstop_alone_keeps_the_chunks_of_lost_indexes(make_cluster, monkeypatch, week_passes):
    monkeypatch.setattr(LostWrites, "judge", lambda _: None)
    cluster = await started(make_cluster)
    await cluster.stop()
    for name in cluster.names:
        rebuild(cluster, name, from_scratch=True)
    week_passes()
    await cluster.start()
    assert (await until_orphans(cluster, 9))["is_alarming"]
    await run(cluster, "space reclaim")
    assert states(cluster, *FILES.values()) == {"present"}


async def with_dead_space(make_cluster, **shape):
    cluster = await started(make_cluster, **shape)
    await run(cluster, "rm demo/a")
    await until(lambda: states(cluster, FILES["a"]) == {"missing"})
    return cluster


async def test_a_repaired_index_knows_what_was_deleted(make_cluster):
    cluster = await with_dead_space(make_cluster, **ALONE)
    await cluster.stop()
    rebuild(cluster, "n1")
    await cluster.start()
    await until(lambda: states(cluster, FILES["a"]) == {"missing"})
    await assert_readable(cluster, {"b": FILES["b"]})


async def test_a_segment_that_is_copied_back_leaves_no_orphans(make_cluster, tmp_path):
    cluster = await with_dead_space(make_cluster, **ALONE)
    await cluster.stop()
    (file,) = segments(cluster)
    file.rename(tmp_path / "away")
    await cluster.start()
    await cluster.stop()
    (tmp_path / "away").rename(file)
    await cluster.start()
    await until(lambda: states(cluster, FILES["a"]) == {"missing"}, 15)
    await assert_readable(cluster, {"b": FILES["b"]})
    await until_status(cluster, "healthy")


async def test_indexes_that_are_replaced_in_turn_raise_no_alarm(make_cluster, week_passes):
    cluster = await with_dead_space(make_cluster)

    async def is_delete_forgotten():
        return not any([await node.store.ended_uploads.scan(b"", 1) for node in cluster.nodes.values()])

    await until(is_delete_forgotten, 30)
    for name in cluster.names:
        await cluster.stop(name)
        rebuild(cluster, name, from_scratch=True)
        await cluster.start(name)
        await until(lambda name=name: cluster.nodes[name].services.disk.is_complete)
    assert not (await until_orphans(cluster, 3))["is_alarming"]
    week_passes()
    await until(lambda: states(cluster, FILES["a"]) == {"missing"})
    await assert_readable(cluster, {"b": FILES["b"]})
