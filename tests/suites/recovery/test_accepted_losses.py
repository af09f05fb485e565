"""A lost version that a lock keeps from being deleted holds up neither the status nor garbage collection."""

import os

import pytest

from tests.support import coding
from tests.support.cli.in_process import dynafs
from tests.support.lost_nodes import request, run, wait_for
from tests.support.recovery.lost_files import (
    FILES,
    SMALL_SEGMENTS,
    assert_readable,
    lost,
    put,
    restart,
    run_job,
    segments,
    status,
    until_status,
)
from tests.support.recovery.orphans import ALONE
from tests.support.stored_files import flip
from tests.support.waiting import until


async def start_locked(cluster, options=""):
    await cluster.start()
    await run(cluster, f"mb demo {options}")
    await run(cluster, "versioning demo on")
    await run(cluster, "object-lock demo on --compliance 1y --yes")
    return cluster


async def damage(cluster, path):
    for node in cluster.nodes:
        flip(cluster.path / node, "segments/*", FILES[path])
    await run_job(cluster, "scrub")
    await until_status(cluster, "unavailable", "`dynafs lost --accept`")


@pytest.mark.parametrize("shape", [ALONE, {}], ids=["alone", "cluster"])
async def test_an_accepted_loss_keeps_its_lock_and_hides_no_other(make_cluster, shape):
    cluster = await start_locked(make_cluster(storage=SMALL_SEGMENTS, **shape))
    await put(cluster, FILES)
    await damage(cluster, "a")
    await dynafs("lost", "--accept", url=cluster.url(), data=b"n\n")
    assert (await lost(cluster))[0] == 1
    assert (await dynafs("lost", "--accept", url=cluster.url(), data=b"y\n"))[0] == 0
    await until_status(cluster, "healthy")

    await restart(cluster)
    assert (await request(cluster, "n1", "/v1/files/demo/a"))[0] == 503
    for job in ("scrub", "walk", "anti-entropy", "losses"):
        await run_job(cluster, job)
    await until_status(cluster, "healthy")
    await run(cluster, "ring check")
    (version,) = (await lost(cluster))[1]["objects"]
    assert version["is_accepted"]
    await run(cluster, f"rm demo/a --version-id {version['version_id']}", code=1)
    await put(cluster, {"found again": FILES["a"]})
    await assert_readable(cluster, FILES)
    await damage(cluster, "b")


async def test_collection_goes_on_without_a_list_of_chunks_and_keeps_those_chunks(make_cluster, tmp_path):
    cluster = make_cluster(storage=SMALL_SEGMENTS, **ALONE)
    await start_locked(cluster, "--chunk-size 64KiB")
    files = {"large": os.urandom(64 << 10) * 1025}
    await put(cluster, files)
    await cluster.stop()
    (file := segments(cluster)[-1]).rename(tmp_path / "away")
    await cluster.start(healing={"collection_grace_s": 0.05})
    await request(cluster, "n1", "/v1/files/other/garbage", "PUT", data=os.urandom(1 << 20))
    garbage = segments(cluster)[-1]
    await run(cluster, "rm other/garbage")
    await wait_for(cluster, "status", "1.0 MiB of deleted data: lost objects can hold it up")
    await run(cluster, "lost --accept --yes")
    await until(lambda: not garbage.exists())
    await run(cluster, "census")
    await until_status(cluster, "healthy")
    (tmp_path / "away").rename(file)
    await restart(cluster)
    await assert_readable(cluster, files)


async def test_the_loss_of_fragments_is_accepted_only_while_all_members_answer(make_cluster):
    cluster = await start_locked(make_cluster(count=6, storage=SMALL_SEGMENTS))
    await coding.turn_code_on(cluster)
    await put(cluster, {"big": os.urandom(600_000)})
    await cluster.stop("n6")
    for node in ("n1", "n2", "n3"):
        os.truncate(segments(cluster, node)[0], 10)
    await run_job(cluster, "losses")
    assert "n6 does not answer" in await run(cluster, "lost --accept --yes", code=2)
    assert not (await status(cluster)).startswith("healthy")
    await cluster.start("n6")
    await wait_for(cluster, "lost --accept --yes", "demo/big .* accepted")
    await run_job(cluster, "anti-entropy")
    await until_status(cluster, "healthy")
