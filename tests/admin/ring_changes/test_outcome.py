"""`ring transfers` says how a change has ended, and gives the all-clear only to a node that holds nothing in use."""

import json
import random
import shutil
import socket

import pytest

from dynafs.local.storage.directory import DataDirectory
from tests.support.local_cluster import LocalCluster
from tests.support.lost_nodes import change_ring, request, run, trust_as_advised, wait_for
from tests.support.operating.new_nodes import newcomer
from tests.support.waiting import until

FILES = {f"f{number}": random.Random(number).randbytes(200_000 if number % 2 else 20) for number in range(16)}


async def filled(cluster):
    await cluster.start()
    for name, data in FILES.items():
        assert (await request(cluster, "n1", f"/v1/files/demo/{name}", "PUT", data=data))[0] == 201
    return cluster


@pytest.fixture
async def pair(make_cluster):
    return await filled(make_cluster(count=2, n=1, r=1, w=1))


@pytest.fixture
async def four(make_cluster):
    return await filled(make_cluster(count=4))


async def assessment(cluster, at="n1", erasable=(), options="--wait", code=None):
    """Return the words of the assessment, and check that they and the JSON clear exactly these nodes."""
    text = await run(cluster, f"ring transfers {options}", at, int(not erasable) if code is None else code)
    found = json.loads(await run(cluster, "ring transfers --json", at))
    assert [one["node"] for one in found["former_members"] if one["can_be_erased"]] == list(erasable), text
    assert text.count("erase") == len(erasable), text
    assert all(f"elsewhere {node} can be stopped" in text for node in erasable), text
    return text


async def set_job(cluster, at, job, action):
    assert (await request(cluster, at, f"/v1/jobs/{job}/{action}", "POST"))[0] == 202


async def erase_and_read(cluster, node, names=FILES):
    await cluster.stop(node)
    shutil.rmtree(cluster.path / node)
    for name in names:
        assert await request(cluster, "n1", f"/v1/files/demo/{name}") == (200, FILES[name])
    await run(cluster, "census --deep")


@pytest.mark.everyday
async def test_only_a_finished_removal_gets_the_all_clear(pair):
    await run(pair, "ring stage leave n2")
    assert "no change has ever been committed staged, but not committed: leave n2" in await assessment(pair)
    await set_job(pair, "n1", "ring", "pause")
    await run(pair, "ring commit --yes", "n2")
    assert "moving" in await assessment(pair, options="", code=0)
    await run(pair, "ring cancel --yes")
    assert "was cancelled" in await assessment(pair, "n2")
    await set_job(pair, "n1", "ring", "start")
    await change_ring(pair, "leave n2")
    for at in ("n1", "n2"):
        assert "has finished: n2 left" in await assessment(pair, at, ["n2"])
    assert "stage join" not in await run(pair, "status")
    await erase_and_read(pair, "n2")


async def test_cancelled_replacement_fails_although_the_newcomer_is_cleared(pair):
    await newcomer(pair, "n3", "n1").start()
    await wait_for(pair, "status", "join n3|copies")
    await set_job(pair, "n3", "ring", "pause")
    await run(pair, "ring stage replace n2 n3")
    await run(pair, "ring commit --yes")
    await run(pair, "ring cancel --yes")
    await wait_for(pair, "ring transfers", "n3 can be stopped")
    assert "the change was cancelled" in await run(pair, "ring transfers --wait", code=1)
    await run(pair, "ring transfers --wait --keep-disks")


async def test_the_assessment_follows_restarts_and_later_changes(pair):
    await newcomer(pair, "n3", "n1").start()
    await wait_for(pair, "status", "join n3|copies")
    await change_ring(pair, "join n3")
    await change_ring(pair, "leave n3")
    await change_ring(pair, "weight n1 2")
    await pair.stop("n1")
    await pair.launch("n1")
    await wait_for(pair, "ring transfers", "n3 can be stopped")
    await run(pair, "ring stage join n3")
    for at in ("n1", "n3"):
        assert "staged to join again" in await assessment(pair, at)
    await run(pair, "ring commit --yes")
    assert "n3 joined" in await assessment(pair, code=0)


@pytest.mark.parametrize("job", ["handoff", "collection"])
async def test_data_in_use_withholds_the_all_clear_and_deleted_data_does_not(pair, job):
    await set_job(pair, "n2", job, "pause")
    await change_ring(pair, "leave n2")
    assert f"{job} is paused" in await assessment(pair)
    names = list(FILES)
    for name in names[:8]:
        await request(pair, "n1", f"/v1/files/demo/{name}", "DELETE")
    await set_job(pair, "n2", job, "start")
    await assessment(pair, erasable=["n2"])
    await erase_and_read(pair, "n2", names[8:])


async def test_the_all_clear_waits_for_a_member_that_is_down(four):
    await set_job(four, "n4", "handoff", "pause")
    await change_ring(four, "leave n4")
    await four.stop("n3")
    await set_job(four, "n4", "handoff", "start")
    assert "the replicas on n3 cannot be confirmed" in await assessment(four)
    await four.launch("n3")
    await wait_for(four, "ring transfers", "n4 can be stopped", "n3")
    await erase_and_read(four, "n4")


async def test_a_node_that_was_removed_while_dead_is_not_cleared_unread(four):
    await four.stop("n4")
    await change_ring(four, "leave n4")
    assert "keep its disk: it does not answer" in await assessment(four)

    disk = (four.path / "n4").rename(four.path / "unmounted")
    await four.launch("n4")
    await assessment(four)
    await four.stop("n4")
    shutil.rmtree(four.path / "n4")
    disk.rename(four.path / "n4")

    await four.launch("n4")
    aside = await wait_for(four, "ring transfers", r"keep its disk: it has set data aside in (\S+),")
    shutil.move(aside[1], four.path / "kept")
    await assessment(four, erasable=["n4"])


async def test_an_empty_mount_point_is_not_cleared_although_its_key_is_trusted(four):
    await four.stop("n4")
    await change_ring(four, "leave n4")
    (four.path / "n4").rename(four.path / "unmounted")
    await four.launch("n4")
    await trust_as_advised(four, "n4")
    await wait_for(four, "ring transfers", "can be erased|the disk that it had as a member")
    await until(lambda: four.nodes["n4"].services.disk.is_lost)
    await assessment(four)


async def test_a_disk_that_was_replaced_before_the_removal_is_cleared(four):
    await four.stop("n4")
    shutil.rmtree(four.path / "n4")
    await four.start("n4")
    await change_ring(four, "leave n4")
    await assessment(four, erasable=["n4"])


async def test_a_holder_of_fragments_is_cleared(make_cluster):
    cluster = await filled(make_cluster(count=7))
    await change_ring(cluster, "code 4+2")
    await request(cluster, "n1", "/v1/files/demo/large", "PUT", data=random.Random(0).randbytes(9 << 20))
    await change_ring(cluster, "leave n7")
    await assessment(cluster, erasable=["n7"])
    await erase_and_read(cluster, "n7")


async def test_the_all_clear_waits_while_a_member_has_lost_writes(make_cluster):
    """The former member's chunks of those objects count as unused, and may be the last ones."""
    cluster = await filled(make_cluster(count=3, n=1, r=1, w=1))
    await change_ring(cluster, "leave n3")
    await assessment(cluster, erasable=["n3"])
    await cluster.stop("n2")
    (cluster.path / "n2").rename(cluster.path / "unmounted")
    await cluster.launch("n2")
    await trust_as_advised(cluster, "n2")
    await until(lambda: cluster.nodes["n2"].services.readiness() == "ready")
    assert "the replicas on n2 cannot be confirmed" in await assessment(cluster)

    await cluster.stop("n2")
    await cluster.launch("n2")
    await until(lambda: cluster.nodes["n2"].services.readiness() == "ready")
    assert "the replicas on n2 cannot be confirmed" in await assessment(cluster)

    (cluster.path / "n2" / "lost-writes").unlink()
    await wait_for(cluster, "ring transfers", "n3 can be stopped")


async def test_the_all_clear_names_the_host_of_the_removed_node(pair):
    await change_ring(pair, "leave n2")
    host, address = socket.gethostname(), f"127.0.0.1:{pair.peer_ports['n2']}"
    assert f"erased on host {host} ({address}): {pair.path / 'n2'}" in await assessment(pair, erasable=["n2"])
    (found,) = json.loads(await run(pair, "ring transfers --json"))["former_members"]
    assert (found["host"], found["address"]) == (host, address)


@pytest.mark.everyday
async def test_no_directory_is_cleared_that_contains_the_last_member(pair):
    await pair.stop("n1")
    inner = (pair.path / "n1").rename(pair.path / "n2" / "2")
    await pair.start("n1", node={"data_dir": str(inner)})
    await change_ring(pair, "leave n2")
    for at in ("n1", "n2"):
        assert f"contains node n1 in {inner}" in await assessment(pair, at)


async def test_a_stopped_node_of_another_cluster_withholds_the_all_clear_until_it_is_moved(pair, tmp_path):
    other = LocalCluster(tmp_path / "other", count=1, n=1, r=1, w=1, storage={"index_dir": str(tmp_path / "ssd")})
    await other.start()
    await other.stop()
    await change_ring(pair, "leave n2")
    inner = pair.path / "n2" / ".disks" / "old" / "2"
    inner.parent.mkdir(parents=True)
    for part in (other.path / "n1", tmp_path / "ssd"):
        part.rename(inner)
        assert str(inner) in await assessment(pair)
        inner.rename(part)
        inner.symlink_to(part)
        assert str(inner) in await assessment(pair)
        inner.unlink()
    await assessment(pair, erasable=["n2"])


async def test_its_own_index_and_harmless_links_do_not_withhold_the_all_clear(make_cluster):
    cluster = make_cluster(count=2, n=1, r=1, w=1)
    data = cluster.path / "n2"
    await cluster.launch("n2", storage={"index_dir": str(data / "ssd")})
    await cluster.start("n1")
    await set_job(cluster, "n2", "checkpoint", "start")
    for name, target in {"itself": ".", "up": "..", "broken": "nowhere", "loop": "loop"}.items():
        (data / name).symlink_to(target)
    await change_ring(cluster, "leave n2")
    await assessment(cluster, erasable=["n2"])


async def test_a_node_that_is_stopped_after_its_all_clear_raises_no_alarm_at_any_member(four):
    await change_ring(four, "leave n4")
    assert "first copy audit.log*" in await assessment(four, "n4", ["n4"])
    await four.stop("n4", "n2")
    await four.start("n2")
    for at in ("n1", "n2"):
        text = await assessment(four, at, code=0)
        assert ("handed over all its data before it stopped" in text, "keep its disk" in text) == (True, False)

    await four.launch("n4")
    await wait_for(four, "ring transfers", "n4 can be stopped")
    await change_ring(four, "join n4")
    await four.stop("n4")
    await change_ring(four, "leave n4")
    assert "keep its disk: it does not answer" in await assessment(four)


async def test_an_all_clear_that_was_withdrawn_is_not_remembered(pair):
    await change_ring(pair, "leave n2")
    await assessment(pair, erasable=["n2"])
    DataDirectory(pair.path / "n2" / "2", "other", "b", "00000000").close()
    await assessment(pair)
    await pair.stop("n2")
    assert "keep its disk: it does not answer" in await assessment(pair)


async def test_a_join_waits_for_its_dead_node_and_the_advice_ends_it(four):
    await newcomer(four, "n5", "n1").start()
    await wait_for(four, "ring status", "n5 waits at")
    await set_job(four, "n5", "ring", "pause")
    await run(four, "ring stage join n5")
    await run(four, "ring commit --yes")
    await four.stop("n5")
    await wait_for(four, "status", "Next: bring back n5, or take the change back with `dynafs ring cancel`")
    await run(four, "ring out n5")
    status = await run(four, "status", code=1)
    assert ("the ring change waits for n5" in status, "rebuilt" in status) == (True, False)
    assert json.loads(await run(four, "ring status --json"))["can_cancel"]
    await run(four, "ring cancel --yes")
    assert not json.loads(await run(four, "ring status --json"))["can_cancel"]
    await run(four, "census --deep")
