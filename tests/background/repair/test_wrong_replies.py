"""Jobs compare what a peer or an index gives them with what it should be."""

import asyncio
import random
from functools import partial

import msgspec
import pytest

from dynafs.admin.replicas.chunk_survey import read_fragment
from dynafs.core.ring.change import Change
from dynafs.core.wire.fragments import FragmentOrigin, pack_fragment
from dynafs.core.wire.messages.chunks import ReadChunk, StatChunks
from dynafs.core.wire.messages.records import ReadRecord
from dynafs.core.wire.messages.references import ConfirmReferences
from dynafs.core.wire.records import record_digest
from dynafs.core.wire.segments import chunk_id_of
from dynafs.local.storage.index.merkle import digest_row
from dynafs.sim.environment.caps import SMALL_STRIPES, capped
from dynafs.sim.scenarios.coded_stage import set_code
from dynafs.sim.scenarios.ring import change, settled
from tests.support.overtaking import change_replies
from tests.support.simulated.removals import ALONE, KEY, UPLOAD, run
from tests.support.versioned_world import name_of, run_with_bucket
from tests.support.world_steps import block, record_of, resume_ring, stage_of

BODY = random.Random(0).randbytes(1024)
CHUNK = chunk_id_of(BODY)


@pytest.fixture(autouse=True)
def _small_stripes():
    with capped(SMALL_STRIPES):
        yield


async def with_code(bucket):
    """Store one chunk as copies, and turn the erasure code on."""
    await bucket.put("file", BODY)
    resume_ring(bucket)
    await set_code(stage_of(bucket))


@pytest.mark.parametrize("fault", [None, "damages", "loses", "is silent"])
def test_conversion_keeps_its_copy_unless_every_holder_has_its_fragments(fault):
    async def check(bucket):
        await with_code(bucket)
        job = bucket.services.conversion.job
        if fault == "damages":
            change_replies(bucket.services, StatChunks, ["n3"], hashes=bytes(32))
        elif fault == "loses":
            change_replies(bucket.services, ConfirmReferences, ["n3"], states=["missing"] * 2)
        elif fault:
            block(bucket, ConfirmReferences, "n3")
        await run(job)
        assert bucket.world.nodes["n1"].store.chunk_state(CHUNK) == ("present" if fault else "missing")
        assert ("waits for node n3" in job.status.last_error) == (fault in ("damages", "is silent"))

    run_with_bucket(check, zones="abc")


@pytest.mark.parametrize("path", ["file", "equal"])
def test_conversion_keeps_its_copy_if_a_holder_confirms_only_one_of_two_uploads(path):
    async def check(bucket):
        await bucket.put("equal", BODY)
        await with_code(bucket)
        cluster = bucket.services.cluster
        call = cluster.call

        async def without_fragments(reply):
            answer = await reply
            return answer._replace(message=msgspec.structs.replace(answer.message, states=["missing"] * 2))

        def losing(node, request, *arguments, **named):
            reply = call(node, request, *arguments, **named)
            is_lost = node == "n3" and isinstance(request, ConfirmReferences) and request.key == name_of(path).key
            return asyncio.ensure_future(without_fragments(reply)) if is_lost else reply

        cluster.call = losing
        store = bucket.world.nodes["n1"].store
        await run(bucket.services.conversion.job)
        assert len(await store.references_to([CHUNK], 10)) == 2

    run_with_bucket(check, zones="abc")


def test_survey_does_not_count_a_fragment_that_was_damaged_on_its_way():
    async def check(bucket):
        await with_code(bucket)
        await run(bucket.services.conversion.job)
        cluster = bucket.services.cluster
        place = cluster.view.slots(CHUNK)[0]
        assert (await read_fragment(cluster, place)).startswith(BODY[:256])
        change_replies(bucket.services, ReadChunk, [place.node], lambda body: bytes(4) + body[4:])
        assert await read_fragment(cluster, place) == "chunk_mismatch"

    run_with_bucket(check, zones="abc")


@pytest.mark.parametrize("emptied", [("n1", "n3"), ("n2", "n3")])
def test_pull_asks_the_next_source_if_one_no_longer_has_what_it_listed(emptied):
    async def check(bucket):
        record = await record_of(bucket, bucket.put("file"), KEY)
        node = bucket.world.nodes["n4"]
        change_replies(node.services, ReadRecord, emptied, lambda _: b"")
        resume_ring(bucket)
        await change(stage_of(bucket), Change("replace", "n3", by="n4"))
        await settled(stage_of(bucket))
        assert node.store.read_record(KEY) == record

    run_with_bucket(check, nodes=4, founders=3)


def test_rebuild_corrects_the_digest_that_peers_are_shown():
    async def check(bucket):
        record = await record_of(bucket, bucket.put("file"), KEY)
        node = bucket.world.nodes["n1"]
        batch = node.platter.index.batch()
        batch.put(*digest_row(KEY), record_digest(b"another record"))
        node.platter.index.apply(batch)
        node.services.tree_rebuild.job.run_now()
        await asyncio.sleep(0.1)
        assert node.store.listed_digest(KEY) == record_digest(record)

    run_with_bucket(check, **ALONE)


def test_range_is_not_rebuilt_from_a_miscomputed_fragment(monkeypatch):
    monkeypatch.setattr("dynafs.cluster.coordinator.stripes.decoded.KEPT_BYTES_MAX", 0)

    async def check(bucket):
        await with_code(bucket)
        services = bucket.services
        await run(services.conversion.job)
        origin = FragmentOrigin(CHUNK, len(BODY))
        read = partial(services.chunks.stripes.decode_range, origin, 0, 10)
        lost = services.cluster.view.slots(CHUNK)[0]
        assert await read([lost]) == BODY[:10]
        holder, piece_id = services.cluster.view.slots(CHUNK)[1]
        await bucket.world.nodes[holder].store.put_chunk(piece_id, UPLOAD, KEY, pack_fragment(origin, 1, bytes(256)))
        assert await read([lost]) == BODY[:10]

    run_with_bucket(check, zones="abc")
