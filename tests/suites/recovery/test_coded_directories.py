"""Export and index repair of directories with fragments."""

import os
import shutil
from itertools import combinations

from dynafs.client import DynafsClient
from dynafs.core.wire.erasure import encode
from dynafs.core.wire.fragments import origin_of, pack_fragment, payload_of
from dynafs.core.wire.segments import chunk_id_of
from dynafs.local.storage.index_home import open_directory
from dynafs.local.storage.offline_repair import rebuild_index, set_index_aside
from tests.support.coding import pieces, turn_code_on
from tests.support.compression import run_compaction
from tests.support.recovery.exports import export, files_in
from tests.support.stored_files import flip, store

LARGE = os.urandom(600_001)
CHUNK_ID = chunk_id_of(LARGE)


async def test_any_two_of_three_machines_export_all_versions_of_both_forms(make_cluster, tmp_path) -> None:
    cluster, out = make_cluster(count=6), tmp_path / "out"
    await cluster.start()
    files = await store(cluster, {"unconverted": os.urandom(700_000), "small": b"inline"})
    await turn_code_on(cluster)
    async with DynafsClient(cluster.url()) as client:
        await client.set_versioning("demo", "enabled")
    await store(cluster, {"large": LARGE})
    files |= await store(cluster, {"large": os.urandom(4_500_000)})
    assert all(await pieces(cluster))
    await cluster.stop()
    machines = [[cluster.path / name for name in cluster.names[zone::3]] for zone in range(3)]
    for one, other in combinations(machines, 2):
        code, _ = await export(out, *one, *other, options=["--versions"])
        assert (code, files_in(out / "demo"), [*files_in(out / "_versions").values()]) == (0, files, [LARGE])
    code, report = await export(out, *machines[0])
    (short,) = (one for one in report if one["outcome"] == "incomplete")
    assert (code, short["name"], {*files_in(out / "demo")}) == (1, "demo/large", {"unconverted", "small"})
    assert short["reason"].endswith("these directories have 2; add directories of n2, n3, n5, n6")


async def test_export_does_without_damaged_and_miscomputed_fragments(cluster, tmp_path) -> None:
    await turn_code_on(cluster)
    files, out = await store(cluster, {"large": LARGE}), tmp_path / "out"
    fragments, slots = encode(CHUNK_ID, LARGE), cluster.nodes["n1"].services.cluster.view.slots(CHUNK_ID)
    wrong = pack_fragment(origin_of(fragments[0]), 0, bytes(payload_of(fragments[0]))[::-1])
    await cluster.nodes[slots[0].node].store.put_chunk(slots[0].piece_id, bytes(16), b"demo\0large", wrong)
    await cluster.stop()
    directories = [cluster.path / name for name in cluster.names]
    flip(cluster.path / slots[1].node, "segments/*", fragments[1])
    assert ((await export(out, *directories))[0], files_in(out / "demo")) == (0, files)
    flip(cluster.path / slots[4].node, "segments/*", fragments[4])
    code, report = await export(out, *directories)
    assert (code, files_in(out / "demo"), "do not decode" in report[0]["reason"]) == (1, {}, True)


async def test_compressed_fragments_outlive_their_index(cluster, tmp_path) -> None:
    await turn_code_on(cluster)
    # Too random to stay whole. The zeros are at the same offsets in all quarters, so parity compresses too.
    files = {name: b"".join(os.urandom(700) + bytes(324) for _ in range(1024)) for name in "abc"}
    await store(cluster, files)
    data, out = cluster.path / "n2", tmp_path / "out"
    assert await pieces(cluster) == (18, 0)
    await run_compaction(cluster.nodes["n2"].store)
    await cluster.stop()
    assert sum(map(len, files_in(data / "segments").values())) < 1_200_000

    def rebuild() -> None:
        settings = cluster.settings("n2")
        with open_directory(settings, "unused") as directory:
            set_index_aside(directory)
            assert rebuild_index(directory, settings.storage) == 6

    for step in (lambda: None, rebuild, lambda: shutil.rmtree(data / "index")):
        step()
        assert ((await export(out, cluster.path / "n1", data))[0], files_in(out / "demo")) == (0, files)
