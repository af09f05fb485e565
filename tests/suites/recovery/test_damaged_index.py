"""The procedure for a damaged index."""

import os
import shutil

import pytest

from dynafs.launch.dev_settings import prepare_newcomer
from tests.support.cli.in_process import dynafs
from tests.support.file_requests import get
from tests.support.live_files import current_manifest
from tests.support.processes import NodeEnded, ProcessCluster
from tests.support.stored_files import command, flip, read_back, ring_check, running, store

FILES = {name: os.urandom(20_000) for name in "abcde"} | {"large": os.urandom(200_000)}


async def rebuild(cluster, *options, node="n1"):
    return await dynafs("storage", "rebuild-index", "--config", cluster.configs[node], *options)


async def test_lost_current_file_costs_no_record(tmp_path) -> None:
    async with running(tmp_path) as cluster:
        current, files = cluster.data("n1") / "index/CURRENT", await store(cluster, dict(FILES))
        for number, damage in enumerate((lambda: current.write_bytes(b""), current.unlink)):
            files |= await store(cluster, {f"only in the log {number}": b"new"})
            await cluster.kill("n1")
            damage()
            with pytest.raises(NodeEnded, match="rebuild-index"):
                await cluster.start()
            assert (await rebuild(cluster))[0] == 0
            await cluster.start()
            await read_back(cluster, files)


async def test_single_copy_does_not_start_without_its_index(tmp_path) -> None:
    async with running(tmp_path) as cluster:
        await store(cluster, FILES)
        await cluster.stop()
        index = cluster.data("n1") / "index"
        index.rename(tmp_path / "away")
        with pytest.raises(NodeEnded, match="no other node has its records"):
            await cluster.start()
        index.mkdir()
        assert (await rebuild(cluster))[0] == 2
        (tmp_path / "away").rename(index)
        await cluster.start()
        await read_back(cluster, FILES)


async def test_joined_node_knows_that_it_has_a_single_copy(tmp_path) -> None:
    """Its own settings have the default n = 3."""
    async with running(tmp_path, room=2) as cluster:
        cluster.configs["n2"] = prepare_newcomer(cluster.path)[2]
        await cluster.start("n2")
        await cluster.stop()
        shutil.rmtree(cluster.data("n2") / "index")
        code, _, err = await rebuild(cluster, "--from-scratch", node="n2")
        assert code != 0
        assert "single replica" in err


async def test_single_copy_is_exported_before_its_index_is_given_up(tmp_path, session) -> None:
    async with running(tmp_path) as cluster:
        await store(cluster, FILES)
        await cluster.stop()
        arguments = ("storage", "rebuild-index", "--config", cluster.configs["n1"], "--from-scratch")
        code, output = await command(*arguments)
        assert (code, "every object" in output, "--yes" in output) == (2, True, True)
        await cluster.start()
        await cluster.stop()
        flip(cluster.data("n1"), "index/*.sst", FILES["c"])
        await cluster.start()
        assert (await get(session, f"{cluster.url('n1')}/v1/files/demo/c"))[0] == 503
        await ring_check(cluster, 1, "the index of n1 is damaged")
        await cluster.stop()
        assert "cannot be repaired in place" in (await rebuild(cluster))[2]
        code, out, _ = await dynafs("storage", "export", cluster.data("n1"), "--to", tmp_path / "out")
        assert (code, "incomplete: demo/c:" in out) == (1, True)
        assert (await command(*arguments, answer="y\n"))[0] == 0
        await cluster.start()
        assert (await dynafs("sync", tmp_path / "out/demo", "demo/", url=cluster.url("n1")))[0] == 0
        await read_back(cluster, {name: contents for name, contents in FILES.items() if name != "c"})


async def test_replicated_index_is_replaced_without_a_question(tmp_path) -> None:
    async with running(tmp_path, 2) as cluster:
        await store(cluster, FILES)
        await cluster.stop("n1")
        for manifest in cluster.data("n1").glob("index/MANIFEST-*"):
            manifest.write_bytes(b"")
        assert "--from-scratch" in (await rebuild(cluster))[2]
        assert (await rebuild(cluster, "--from-scratch"))[0] == 0
        await cluster.start("n1")
        await read_back(cluster, FILES)


@pytest.mark.parametrize("damaged", ["log", "manifest"])
async def test_records_behind_the_damage_survive_a_repair_and_a_start(tmp_path, damaged) -> None:
    """RocksDB opens both without an error, and deletes what it could not reach."""

    async def assert_exported(target, *directories):
        code, out, _ = await dynafs("storage", "export", *directories, "--to", target)
        assert code != 2, out
        assert {name: (target / "demo" / name).read_bytes() for name in FILES} == FILES

    async with running(tmp_path) as cluster:
        data = cluster.data("n1")
        manifest = current_manifest(data / "index")
        size_bytes = manifest.stat().st_size
        # Damage takes the rest of its 32 KiB block of the log with it.
        lost = await store(cluster, {"hit": os.urandom(1000), "padding": os.urandom(40_000)})
        await store(cluster, FILES)
        if damaged == "log":
            await cluster.kill("n1")
            flip(data, "index/*.log", lost["hit"])
        else:
            await cluster.stop()
            os.truncate(manifest, size_bytes)
        code, _, err = await rebuild(cluster)
        assert (code, "storage export" in err) == (2, True)
        await assert_exported(tmp_path / "before", data)
        await cluster.start()
        await cluster.stop()
        await assert_exported(tmp_path / "after", data, *data.glob("aside-*"))
        assert (await rebuild(cluster))[0] == 0


@pytest.mark.parametrize("options", [(), ("--from-scratch", "--yes")])
async def test_rebuild_refuses_a_directory_that_is_not_there(tmp_path, options) -> None:
    """An unmounted disk must not look like a repaired one."""
    cluster = ProcessCluster(tmp_path)
    code, _, err = await rebuild(cluster, *options)
    assert code == 2
    assert "not a data directory" in " ".join(err.split())
    assert list(cluster.data("n1").glob("*")) == []
