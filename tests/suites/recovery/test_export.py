"""`dynafs storage export`."""

import os
import shutil
import tracemalloc
from contextlib import closing

import pytest

from dynafs.api.buckets import NewBucket
from dynafs.api.uploads import NewUpload
from dynafs.client import DynafsClient
from dynafs.core.files.manifest import PAGE_CHUNKS
from dynafs.core.wire.segments import chunk_id_of
from dynafs.local.storage.index.rocks_index import RocksIndex
from dynafs.local.storage.recovery import indexed_key
from tests.support.cli.in_process import dynafs
from tests.support.file_requests import put
from tests.support.processes import PatientCluster
from tests.support.recovery.exports import FILES, export, files_in, state_of
from tests.support.releases import RELEASES, release
from tests.support.stored_files import command, flip, running, store


@pytest.fixture
def out(tmp_path):
    return tmp_path / "deep/out"


@pytest.fixture
async def single(make_cluster):
    made = make_cluster(count=1, n=1, r=1, w=1)
    await made.start()
    return made


@pytest.mark.everyday
async def test_killed_nodes_are_merged_and_damage_falls_back(tmp_path, out) -> None:
    async with running(tmp_path / "cluster", 3) as cluster, DynafsClient(cluster.url("n1")) as client:
        await store(cluster, FILES | {"changed": b"old", "deleted": b"old"})
        stale, fresh = cluster.data("n3"), cluster.data("n1")
        code, output = await command("storage", "export", fresh, "--to", out)
        assert (code, "stop its node first" in output, out.exists()) == (2, True, False)
        await cluster.kill("n3")
        files = FILES | await store(cluster, {"changed": b"new"}, w=2)
        await client.delete("demo", "deleted")
        await cluster.kill("n1", "n2")
    flip(stale, "segments/*", FILES["folder/large"])
    for order in ((stale, fresh), (fresh, stale)):
        code, report = await export(out, *order)
        assert (code, files_in(out / "demo")) == (0, files)
        assert "only n2" in report[-1]["reason"]
    code, report = await export(out, stale)
    assert (code, [one["name"] for one in report if one["outcome"] == "incomplete"]) == (1, ["demo/folder/large"])
    shutil.rmtree(cluster.data("n2") / "index")
    assert (await export(out, stale, cluster.data("n2")))[0] == 0
    assert (out / "demo/folder/large").read_bytes() == FILES["folder/large"]
    flip(fresh, "index/*.log", FILES["small"])
    assert (await export(out, fresh))[0] == 1
    for log in fresh.glob("index/*.log"):
        os.truncate(log, log.read_bytes().find(FILES["small"][:16]))
    code, report = await export(out, fresh)
    assert (code, "lacks writes" in report[-2]["reason"]) == (1, True)


async def test_every_name_gets_a_file_of_its_own_inside_the_target(single, tmp_path, out) -> None:
    odd = ["../../escaped", f"{tmp_path}/absolute", "..", "x/./y", "x//y", "é" * 200, "l" * 300 + "/f", "a", "full/"]
    plain = ["a/b", "a.txt", "x/y", "line\nbreak", "_partial", "d/" * 200 + "f"]
    await store(single, {name: name.encode() for name in odd + plain} | {"marker/": b"", "../up/": b""})
    await single.stop()
    code, report = await export(out, single.path / "n1")
    places = {one["name"].removeprefix("demo/"): out / one["file"] for one in report}
    assert (code, sorted(files_in(out / "demo"))) == (0, sorted(plain))
    assert [places[name].read_text() for name in odd + plain] == odd + plain
    assert (out / "demo/marker").is_dir()
    assert {*tmp_path.iterdir(), *out.parent.iterdir()} == {single.path, out.parent, out}


async def test_multipart_files_siblings_and_empty_buckets(single, session, out) -> None:
    parts = [os.urandom(size) for size in (1_300_000, 70_000, 10)]
    async with DynafsClient(single.url()) as client:
        await client.make_bucket("demo", NewBucket(consistency="available", conflict="keep-both"))
        await client.make_bucket("parts")
        await client.make_bucket("vacant")
        for contents in (b"one", b"two"):
            assert await put(session, single.file_url("demo/twins"), contents) == 201
        for path in ("unfinished", "joined"):
            upload = await client.begin_upload(NewUpload(bucket="parts", path=path, metadata={"by": "me"}))
            for number, part in enumerate(parts, 1):
                assert await put(session, f"{single.url()}/v1/uploads/{upload.id}/parts/{number}", part) < 300
        await client.complete_upload(upload.id)
    await single.stop()
    code, report = await export(out, single.path / "n1")
    assert {one["file"]: (out / one["file"]).read_bytes() for one in report} == {
        "demo/twins": b"two",
        "_renamed/1-demo_twins": b"one",
        "parts/joined": b"".join(parts),
    }
    assert (code, report[-1]["metadata"]["by"], (out / "vacant").is_dir()) == (0, "me", True)


async def test_paged_file_is_streamed(single, out) -> None:
    contents = os.urandom(3 << 16) * (PAGE_CHUNKS // 3 + 1) + b"end"
    async with DynafsClient(single.url()) as client:
        await client.make_bucket("demo", NewBucket(chunk_size_bytes=1 << 16))
        await client.put("demo", "paged", contents)
    await single.stop()
    tracemalloc.start()
    try:
        assert (await dynafs("storage", "export", single.path / "n1", "--to", out))[0] == 0
        assert tracemalloc.get_traced_memory()[1] < len(contents) // 8
    finally:
        tracemalloc.stop()
    assert chunk_id_of((out / "demo/paged").read_bytes()) == chunk_id_of(contents)


async def test_missing_owners_and_deleted_buckets(make_cluster, tmp_path, out) -> None:
    cluster = make_cluster(count=2, n=1, r=1, w=1)
    await cluster.start()
    files = await store(cluster, {str(i): b"x" for i in range(20)}, w=1)
    await cluster.stop()
    code, report = await export(out, cluster.path / "n1")
    assert (code, len(report[-1]["partitions"])) == (1, 32)
    assert (await export(out, cluster.path / "n1", cluster.path / "n2"))[0] == 0
    assert files_in(out / "demo") == files
    old = shutil.copytree(cluster.path, tmp_path / "old")
    await cluster.start()
    async with DynafsClient(cluster.url()) as client:
        for path in files:
            await client.delete("demo", path)
        await client.delete_bucket("demo")
    owner, other = sorted(cluster.names, key=lambda name: not cluster.nodes[name].store.read_record(b"\0demo"))
    await cluster.stop()
    code, report = await export(out, cluster.path / owner, old / other)
    assert (code, {one["outcome"] for one in report}, (out / "demo").exists()) == (0, {"skipped"}, False)


async def test_unindexed_chunks_and_tables_without_a_manifest_are_found(single, out) -> None:
    await store(single, FILES)
    await single.stop()
    data = single.path / "n1"
    with closing(RocksIndex(data / "index", 1 << 20, 1 << 20)) as index:
        batch = index.batch()
        batch.delete("chunks", chunk_id_of(FILES["folder/large"][: 4 << 20]))
        batch.delete("node", indexed_key(1))
        index.apply(batch)
    for pattern, code in (("CURRENT", 0), ("MANIFEST-*", 1)):
        for file in (data / "index").glob(pattern):
            file.write_bytes(b"")
        assert ((await export(out, data))[0], files_in(out / "demo")) == (code, FILES)


async def test_bad_arguments_change_nothing(single, tmp_path, out) -> None:
    await single.stop()
    data = single.path / "n1"
    foreign = shutil.copytree(data, tmp_path / "foreign")
    (foreign / "dynafs.json").write_text((data / "dynafs.json").read_text().replace('"test"', '"other"'))
    before = state_of(tmp_path)
    for problem, arguments in {
        "is not empty": (data, "--to", foreign),
        "inside the data directory": (data, "--to", data / "out"),
        "not a data directory": (single.path, "--to", out),
        "no such file": (tmp_path / "nothing", "--to", out),
        "different clusters": (data, foreign, "--to", out),
    }.items():
        code, _, err = await dynafs("storage", "export", *arguments)
        assert (code, problem in err) == (2, True), err
    assert state_of(tmp_path) == before


@pytest.mark.parametrize("commit", RELEASES)
async def test_directories_of_earlier_releases(tmp_path, session, out, commit) -> None:
    source = release(commit, tmp_path)
    cluster = PatientCluster(tmp_path / "cluster", 2)
    try:
        await cluster.start(source=source)
        for path, contents in FILES.items():
            assert await put(session, f"{cluster.url('n1')}/v1/files/demo/{path}", contents) == 201
        await cluster.kill("n1")
    finally:
        await cluster.stop()
    alone = int(commit in ("fdb88d9", "0b0fedb"))  # directories of 0.1 do not record the number of copies
    for names, options, code in ((["n1", "n2"], (), 0), (["n1"], (), alone), (["n2"], ("--copies", 2), 0)):
        assert (await export(out, *map(cluster.data, names), options=options))[0] == code
        assert files_in(out / "demo") == FILES
