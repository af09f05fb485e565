"""Hash trees between real nodes: repair of wrong trees, and invalid requests."""

import asyncio
import os
import shutil

import msgspec
import pytest
from aiohttp import ClientSession

from dynafs.background.anti_entropy import tree_comparison
from dynafs.background.anti_entropy.tree_comparison import TreeReader
from dynafs.core.files import FileName
from dynafs.core.ring import LEAF_COUNT
from dynafs.core.wire.messages.trees import CompareTrees, ReadLeaves
from dynafs.errors import PeerRefused
from tests.support.file_requests import put, stored_time
from tests.support.local_cluster import shares_cluster
from tests.support.returning_nodes import PATIENT, launch_prepared, shorten_wait_after_loss, until_records_agree
from tests.support.waiting import until

MIB = 1 << 20


async def all_sums(store) -> list[bytes]:
    return await store.tree_sums("records", range(LEAF_COUNT), 1) + await store.tree_sums(
        "chunks", range(LEAF_COUNT), 1
    )


async def test_lost_trees_are_rebuilt(make_cluster, session: ClientSession) -> None:
    """Missing sums and digests are recomputed from the stored data."""
    cluster = make_cluster()
    # A rebuild takes thousands of commits, so only one node does it, and only after the loss.
    healing = {"tree_rebuild_interval_s": 1.0}
    await launch_prepared(cluster, "n2", lambda services: services.jobs["tree-rebuild"].pause(), healing=healing)
    store, job = cluster.nodes["n2"].store, cluster.nodes["n2"].services.jobs["tree-rebuild"]
    await cluster.start("n1", "n3")
    for number in range(20):
        assert await put(session, cluster.file_url(f"demo/f{number}?w=3"), os.urandom(200_000)) == 201
    await until_records_agree(cluster)
    (right,) = {tuple(await all_sums(node.store)) for node in cluster.nodes.values()}
    cluster.rows("n2").drop_trees()
    assert tuple(await all_sums(store)) != right
    job.resume()
    await until(lambda: cluster.nodes["n2"].services.jobs["tree-rebuild"].status.runs, within_s=240)
    assert tuple(await all_sums(store)) == right
    assert store.listed_digest(FileName("demo", "f0").key)


@shares_cluster
@pytest.mark.parametrize(
    ("request_", "rows", "problem"),
    [
        (CompareTrees("files", 1), [], "kind"),
        (CompareTrees("records", 0), [], "span"),
        (CompareTrees("records", 1), [(b"\0", b"")], "span"),
        (CompareTrees("chunks", 1), [(b"\0\2", b""), (b"\0\1", b"")], "ascend"),
        (CompareTrees("chunks", 1), [(b"%c%c" % divmod(n, 256), b"") for n in range(1025)], "1024 rows"),
        (CompareTrees("chunks", 1), 7, "not rows"),
        (ReadLeaves("chunks", (1, LEAF_COUNT)), [], "leaves"),
        (ReadLeaves("chunks", ()), [], "leaves"),
        (ReadLeaves("chunks", tuple(range(65))), [], "1 to 64"),
        (ReadLeaves("chunks", (2, 1)), [], "leaves"),
        (ReadLeaves("chunks", (1, 2, 2, 3)), [], "ascend"),
        (ReadLeaves("everything", (1,)), [], "kind"),
    ],
)
async def test_invalid_tree_requests_are_rejected(cluster, request_, rows, problem: str) -> None:
    """An invalid request gets an error that names the field, and the connection stays up."""
    peers = cluster.nodes["n1"].services.cluster
    with pytest.raises(PeerRefused) as raised:
        await peers.call("n2", request_, msgspec.msgpack.encode(rows))
    assert raised.value.remote_code == "request_invalid"
    assert problem in raised.value.message
    assert (await peers.call("n2", ReadLeaves("records", (1,)))).message.is_end


@pytest.mark.everyday
async def test_missed_and_lost_copies_are_restored_without_reads(
    make_cluster, session: ClientSession, monkeypatch
) -> None:
    """Records and chunks written while a node was down, and everything on its lost disk, are restored soon."""
    shorten_wait_after_loss(monkeypatch)
    cluster = make_cluster(
        timeouts=PATIENT, healing={"anti_entropy_interval_s": 1.0, "anti_entropy_after_return_s": 0.2}
    )
    await cluster.start()
    contents = os.urandom(3 * MIB)
    assert await put(session, cluster.file_url("demo/before"), contents) == 201
    await cluster.stop("n3")
    shutil.rmtree(cluster.path / "n3")
    assert await put(session, cluster.file_url("demo/while"), contents[::-1]) == 201
    async with session.delete(cluster.file_url("demo/before")) as response:
        assert response.status == 204
    # Anti-entropy leaves a node alone only from the start of its refill.
    for node in cluster.nodes.values():
        node.services.jobs["anti-entropy"].pause()
    await launch_prepared(cluster, "n3", lambda services: services.jobs["anti-entropy"].pause())
    await until(lambda: cluster.nodes["n3"].services.jobs["refill"].status.begun)
    for node in cluster.nodes.values():
        node.services.jobs["anti-entropy"].resume()
    await cluster.wait_connected()
    async with session.get(f"{cluster.url('n3')}/v1/metadata/demo/while") as response:
        chunks = [bytes.fromhex(chunk["id"]) for chunk in (await response.json())["chunks"]]
    store = cluster.nodes["n3"].store
    await until(lambda: all(store.chunk_state(one) == "present" for one in chunks))
    for path in ("before", "while"):
        assert stored_time(cluster, "n3", path) == stored_time(cluster, "n1", path) == stored_time(cluster, "n2", path)
    assert cluster.nodes["n3"].services.jobs["refill"].status.mended > 0


async def test_batches_shrink_as_leaves_fill_up(cluster, session: ClientSession, monkeypatch) -> None:
    """Else the memory of a repair would grow with the number of files."""
    monkeypatch.setattr(tree_comparison, "BATCH_ROWS", 3)
    monkeypatch.setattr(tree_comparison, "BATCHES_MAX", 16)
    paths = [f"f{number}" for number in range(120)]
    assert set(await asyncio.gather(*(put(session, cluster.file_url(f"demo/{one}?w=3"), b"x") for one in paths))) == {
        201
    }
    node, sizes = cluster.nodes["n1"], []
    for name in cluster.names:
        cluster.nodes[name].services.jobs["anti-entropy"].pause()
    await asyncio.gather(*(node.store.put_record(FileName("demo", one).key, b"") for one in paths))
    trees = TreeReader(None, node.services.cluster, node.store, node.services.window)

    def fail(_node: str, error) -> None:
        pytest.fail(error.message)

    async def work(kind: str, batch) -> None:
        leaves = await trees.read_all(kind, batch, fail)
        sizes.append(sum(len(one.theirs["n2"].keys() - one.own.keys()) for one in leaves.values()))

    await trees.in_batches("records", {"n2": range(node.services.cluster.view.partition_count)}, work, fail)
    assert sum(sizes) == len(paths)
    assert max(sizes) <= 8
