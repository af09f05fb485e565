"""A failed assertion stops one job or request, removes nothing, and shows in the status of every node."""

import json
import random
import re

import pytest

from dynafs.core.wire.messages.trees import CompareRecords
from dynafs.core.wire.segments import chunk_id_of
from dynafs.errors import PeerRefused, StoreFailed
from dynafs.local.ports import LiveChunks
from dynafs.local.storage.chunk_batch import ChunkBatch
from tests.support.lost_nodes import request, run
from tests.support.planted_faults import compact_every_segment
from tests.support.waiting import until

BODY = random.Random(1).randbytes(200_000)


def fail(*_arguments, **_options):
    raise AssertionError("planted")


async def shown(cluster, at):
    """Return {node: text} of the failed assertions in the status at a node."""
    status = json.loads((await request(cluster, at, "/v1/status"))[1])
    found = (re.fullmatch(r"(n\d): an assertion failed at (.*)", one["text"]) for one in status["problems"])
    return {one[1]: one[2] for one in found if one}


async def test_compaction_that_overlooks_a_live_chunk_removes_nothing(cluster, monkeypatch):
    await request(cluster, "n1", "/v1/files/demo/f?w=3", "PUT", data=BODY)
    store, job = cluster.nodes["n2"].store, cluster.nodes["n2"].services.jobs["compaction"]
    (segment,) = store.segment_sizes()
    await store.close_segment(segment)

    async def find_none(_segment):
        return LiveChunks([], 0)

    with monkeypatch.context() as planted:
        planted.setattr(store, "live_chunks", find_none)
        compact_every_segment(planted)
        job.run_now()
        await until(lambda: job.status.failures or job.status.runs)
    assert segment in store.segment_sizes()
    (chunk,) = await store.scan_chunks(b"", 10)
    assert await store.read_chunk(chunk.chunk_id) == BODY

    job.run_now()
    await until(lambda: job.status.runs)
    for at in cluster.names:
        ((node, text),) = (await shown(cluster, at)).items()
        assert node == "n2"
        assert re.fullmatch(r"dynafs/local/storage/segment_table.py:\d+, .*: segment 1 still has 1 live chunks", text)
    assert "in the log of n2 - then clear the warning with" in await run(cluster, "status", "n3", code=1)
    # Else the restart that clears the warning would wait for ever.
    await run(cluster, "ring check")
    await cluster.stop("n2")
    await cluster.start("n2")
    assert await shown(cluster, "n2") == {}


async def test_requests_and_commits_fail_alone_and_are_logged_once(cluster, monkeypatch, events):
    """n1 fails a client's request, n2 a peer's request, and n3 a commit in its thread."""
    n1, n2, n3 = (cluster.nodes[name] for name in cluster.names)
    await request(cluster, "n1", "/v1/files/demo/f?w=3", "PUT", data=b"small")
    fold = ChunkBatch.fold
    with monkeypatch.context() as planted:
        planted.setattr(n1.services.buckets, "find", fail)
        planted.setattr(n2.store, "load_records", fail)
        planted.setattr(ChunkBatch, "fold", lambda self, write: (fail if self._index is index else fold)(self, write))
        index = cluster.rows("n3").index
        for _ in range(3):
            assert (await request(cluster, "n1", "/v1/buckets/demo"))[0] == 500
            with pytest.raises(PeerRefused, match="internal error"):
                await n3.services.cluster.call("n2", CompareRecords(), b"\x90")
            with pytest.raises(StoreFailed, match="planted"):
                await n3.store.put_chunk(chunk_id_of(BODY), b"u" * 16, b"demo\0g", BODY)
    assert n3.store.chunk_state(chunk_id_of(BODY)) == "missing"
    errors = [one["event"] for one in events if one["log_level"] == "error"]
    assert errors == ["http.failed", "peer.request_failed", "commit.failed"]
    places = {node: text.partition(":")[0] for node, text in (await shown(cluster, "n2")).items()}
    assert places == {
        "n1": "dynafs/http/native/buckets.py",
        "n2": "dynafs/cluster/replica/disk_gate.py",
        "n3": "dynafs/local/storage/chunk_table.py",
    }
    assert (await request(cluster, "n1", "/v1/files/demo/g?w=3", "PUT", data=BODY))[0] == 201


async def test_failures_that_nobody_waits_for_are_shown(cluster, monkeypatch):
    """n1 fails its own part of a request, which a quorum hides, and n2 a supervised task."""
    n1, n2, _ = (cluster.nodes[name] for name in cluster.names)
    monkeypatch.setattr(n1.store, "hint_targets", fail)
    # The run ends in the job's loop itself, which is then restarted.
    monkeypatch.setattr(n2.services.jobs["scrub"], "_run_once", fail)
    n2.services.jobs["scrub"].run_now()
    n1.services.jobs["handoff"].pause()
    # Status itself counts the hints of all nodes, and does without those that fail.
    await shown(cluster, "n1")
    monkeypatch.undo()
    places = {node: text.partition(":")[0] for node, text in (await shown(cluster, "n3")).items()}
    assert places == {"n1": "dynafs/cluster/replica/hints.py", "n2": "dynafs/cluster/jobs/job.py"}
