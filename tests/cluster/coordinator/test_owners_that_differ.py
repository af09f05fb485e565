"""Chunks on simulated nodes, of which one replies wrongly, has lost its replica, or is about to become an owner."""

import asyncio

import pytest

from dynafs.core.ring.change import Change
from dynafs.core.wire.messages.chunks import ReadChunk, StoreChunk
from dynafs.core.wire.segments import chunk_id_of
from dynafs.errors import WriteQuorumLost
from dynafs.sim.scenarios.ring import change
from dynafs.sim.scenarios.stage import rot_all
from tests.support.overtaking import change_replies
from tests.support.versioned_world import name_of, run_with_bucket
from tests.support.world_steps import block, stage_of

pytestmark = pytest.mark.everyday

KEY = name_of("file").key
UPLOAD = b"u" * 16
BODY = bytes(range(256)) * 4
CHUNK = chunk_id_of(BODY)
START = 300
STOP = 400


async def store(services, body=BODY):
    await services.chunks.store(chunk_id_of(body), UPLOAD, KEY, body, services.own_quorum)
    await asyncio.sleep(1)


async def read_range(services):
    return bytes(await services.chunks.read_range(CHUNK, UPLOAD, KEY, START, STOP, len(BODY)))


DAMAGES = {
    "flipped bit": lambda body: bytes([body[0] ^ 1]) + body[1:],
    "other range": lambda _: BODY[START + 1 : STOP + 1],
    "cut short": lambda body: body[:-1],
}


@pytest.mark.parametrize("damage", DAMAGES)
def test_range_that_changes_on_its_way_is_not_served_whichever_owner_is_asked(damage):
    async def check(bucket):
        world = bucket.world
        owners = world.owners(CHUNK)
        (stranger,) = set(world.names).difference(owners)
        services = world.nodes[stranger].services
        await store(services)
        damaged = []

        def on_its_way(body):
            # The first owner that is asked also fails to send the whole chunk.
            if len(damaged) == 2:
                return body
            damaged.append(len(body))
            return DAMAGES[damage](body)

        change_replies(services, ReadChunk, owners, on_its_way)
        assert await read_range(services) == BODY[START:STOP]
        assert damaged == [STOP - START, len(BODY)]

    run_with_bucket(check, nodes=4)


@pytest.mark.parametrize("is_range", [True, False])
def test_read_repairs_the_damaged_replica_each_time(is_range):
    async def check(bucket):
        services = bucket.services
        await store(services)
        for _ in range(2):
            assert rot_all(stage_of(bucket), "n1") == [CHUNK]
            if is_range:
                assert await read_range(services) == BODY[START:STOP]
            else:
                assert await services.chunks.read(CHUNK, UPLOAD, KEY) == BODY
            await asyncio.sleep(1)
            assert await bucket.world.nodes["n1"].store.read_chunk(CHUNK) == BODY

    run_with_bucket(check)


def test_chunk_that_is_written_during_a_ring_change_needs_its_old_and_its_new_owner():
    async def check(bucket):
        await change(stage_of(bucket), Change("join", "n2"))
        await asyncio.sleep(1)
        bodies = (bytes([number]) * 1024 for number in range(256))
        body = next(one for one in bodies if set(bucket.world.owners(chunk_id_of(one))) == {"n1", "n2"})
        for silent in ("n2", "n1"):
            silence = block(bucket, StoreChunk, silent)
            (writer,) = {"n1", "n2"} - {silent}
            with pytest.raises(WriteQuorumLost):
                await store(bucket.world.nodes[writer].services, body)
            silence.lift()
        await store(bucket.services, body)

    run_with_bucket(check, nodes=2, founders=1, n=1, r=1, w=1)
