"""Damaged and lost fragments on real disks. Each is the only one of its kind, so it has to be decoded from others."""

import gc
import os
import tracemalloc
from contextlib import suppress
from functools import partial

import pytest

from dynafs.core.ring.fragments import slot_of
from dynafs.core.wire.erasure import encode
from dynafs.core.wire.segments import chunk_id_of
from dynafs.errors import StoreError
from dynafs.local.peers.link import ROUND_TRIPS_KEPT
from tests.support.coding import turn_code_on
from tests.support.file_requests import get, put
from tests.support.stored_files import flip
from tests.support.waiting import until

BODY = os.urandom(1_000_001)
CHUNK_ID = chunk_id_of(BODY)
FRAGMENTS = [bytes(one) for one in encode(CHUNK_ID, BODY)]


@pytest.fixture
async def places(cluster, session):
    """Store demo/f, and return the places of its fragments."""
    await turn_code_on(cluster)
    assert await put(session, cluster.file_url("demo/f?w=3"), BODY) == 201
    return cluster.nodes["n1"].services.cluster.view.slots(CHUNK_ID)


async def is_intact(cluster, place):
    with suppress(StoreError):
        return await cluster.nodes[place.node].store.read_chunk(place.piece_id) == FRAGMENTS[slot_of(place.piece_id)]


async def test_a_read_replaces_a_damaged_quarter_and_the_scrub_a_damaged_parity(cluster, session, places):
    # Nodes decode their own fragments and the first other ones, so only its holder is sure to read the third quarter.
    for slot, name in enumerate(sorted(cluster.names, key=lambda one: one == places[2].node)):
        flip(cluster.path / places[slot].node, "segments/*", FRAGMENTS[slot])
        assert await get(session, cluster.file_url("demo/f", name)) == (200, BODY)
        await until(partial(is_intact, cluster, places[slot]))
    flip(cluster.path / places[5].node, "segments/*", FRAGMENTS[5])
    job = cluster.nodes[places[5].node].services.jobs["scrub"]
    job.run_now()
    await until(lambda: job.status.runs)
    assert job.status.mended == 1
    assert await is_intact(cluster, places[5])


async def test_a_chunk_that_threads_code_leaves_no_garbage_and_outlives_two_damaged_quarters(make_cluster, session):
    cluster = make_cluster(peers={"seal": "always"}, cluster={"chunk_size_bytes": 4 << 20})
    await cluster.start()
    await turn_code_on(cluster)
    body, url = os.urandom((4 << 20) - 1), cluster.file_url("demo/f")
    assert await put(session, url, body) == 201

    async def is_read():
        return await get(session, url) == (200, body)

    gc.disable()
    tracemalloc.start()
    try:
        assert await is_read()
        slices = [tracemalloc.Filter(inclusive=True, filename_pattern="*/wire/buffers.py")]
        await until(lambda: all(one.size < 1 << 20 for one in tracemalloc.take_snapshot().filter_traces(slices).traces))
    finally:
        tracemalloc.stop()
        gc.enable()
    places = cluster.nodes["n1"].services.cluster.view.slots(chunk_id_of(body))
    for slot, fragment in list(enumerate(encode(chunk_id_of(body), body)))[1:3]:
        flip(cluster.path / places[slot].node, "segments/*", fragment)
    assert await is_read()


async def test_a_holder_on_the_same_machine_is_not_far_away_because_it_was_busy(cluster, session, places):
    reader = next(name for name in cluster.names if name != places[0].node)
    membership = cluster.nodes[reader].services.cluster.membership
    for name in set(cluster.names) - {reader}:
        for _ in range(ROUND_TRIPS_KEPT):
            membership.link(name).add_round_trip(0.5 if name == places[0].node else 0.001)
    flip(cluster.path / places[0].node, "segments/*", FRAGMENTS[0])
    assert await get(session, cluster.file_url("demo/f", reader)) == (200, BODY)
    await until(partial(is_intact, cluster, places[0]))


async def test_the_fragments_of_a_deleted_segment_return_unasked(cluster, places):
    await cluster.stop("n2")
    (segment,) = (cluster.path / "n2/segments").iterdir()
    segment.unlink()
    await cluster.start("n2", healing={"anti_entropy_after_return_s": 0.1})
    # A read would tell the node of its loss.
    await until(lambda: cluster.nodes["n2"].services.jobs["fragments"].status.mended == 2)
    assert [one for one in places if not await is_intact(cluster, one)] == []
