"""One member is enough to keep a tombstone or a chunk, whichever it is and whatever the others report."""

import asyncio
from functools import partial
from itertools import count, product

import pytest

from dynafs.background.garbage_collection.orphan_reports import OrphanReport, must_hold
from dynafs.background.garbage_collection.orphans import Tally
from dynafs.cluster.membership.poll import Poll
from dynafs.core.ring import file_hash
from dynafs.core.wire.messages.reclaim import ControlReclaim
from dynafs.core.wire.messages.references import FindUploads
from dynafs.core.wire.messages.scans import ScanUses
from dynafs.core.wire.messages.trees import CompareRecords, CompareTrees
from dynafs.core.wire.segments import chunk_id_of
from dynafs.errors import PeerUnreachable
from dynafs.local.ports.rows import Gap
from dynafs.sim.environment.loss_file import SimLossFile
from tests.support.versioned_world import name_of, run_with_bucket
from tests.support.world_steps import block, record_of, run_job


def paths_led_by(world, name):
    """Yield the paths of which a node is the first owner, and thus proposes the tombstones."""
    paths = (f"file-{number}" for number in count())
    return (path for path in paths if world.owners(file_hash(name_of(path).key))[0] == name)


def holders(world, key):
    return {name for name in world.running if world.nodes[name].store.read_record(key)}


@pytest.mark.parametrize("away", ["n2", "n3"])
def test_deleted_object_does_not_return_with_a_node_that_was_down_beyond_the_grace(away):
    async def check(bucket):
        world = bucket.world
        path = next(paths_led_by(world, "n1"))
        key = name_of(path).key
        await record_of(bucket, bucket.put(path), key)
        world.kill(away)
        await bucket.delete(path)
        world.sleep(days=1)
        assert await bucket.services.reaper.reap([key]) == 0
        assert holders(world, key) == set(world.running)
        world.start(away)
        await world.wait_connected()
        world.kill("n3" if away == "n2" else "n2")
        assert await bucket.state() == {}

    run_with_bucket(check)


#: What one node may hold instead of what it should: (whether it is an owner, its record).
DEVIATIONS = ((True, "file"), (True, "nothing"), (False, "file"), (False, "tombstone"))


@pytest.mark.parametrize("silent", [None, "n2", "n5"])
def test_reaping_removes_exactly_the_old_tombstones_that_no_node_objects_to(rng, silent):
    """With two replicas on five nodes, a node is an owner, a fallback or neither. All keys go in one batch."""

    async def check(bucket):
        world = bucket.world
        paths = paths_led_by(world, "n1")
        cases = [(age, None) for age in ("old", "old", "old", "young", "not deleted")]
        cases += [("old", (deviation, rank)) for deviation in DEVIATIONS for rank in range(1 if deviation[0] else 3)]
        rng.shuffle(cases)
        due = set()
        young = []
        keys = []
        for path, (age, deviant) in zip(paths, cases, strict=False):
            key = name_of(path).key
            keys.append(key)
            records = {"nothing": b"", "file": await record_of(bucket, bucket.put(path), key)}
            if age == "old":
                records["tombstone"] = await record_of(bucket, bucket.delete(path), key)
            elif age == "young":
                young.append(path)
            if deviant:
                (is_owner, held), rank = deviant
                owners = world.owners(file_hash(key))
                nodes = [name for name in world.names[1:] if (name in owners) == is_owner]
                await world.nodes[nodes[rank]].store.put_record(key, records[held])
            elif age == "old":
                due.add(key)
        world.sleep(days=1)
        for path in young:
            await bucket.delete(path)
        before = {key: holders(world, key) for key in keys}
        if silent:
            silence = block(bucket, (CompareRecords, CompareTrees), silent)
            await bucket.services.reaper.reap(keys)
            fallbacks = bucket.services.cluster.view.owners_and_fallbacks
            concerned = [key for key in keys if key not in due or silent in fallbacks(file_hash(key))]
            assert all(holders(world, key) == before[key] for key in concerned)
            silence.lift()
        await bucket.services.reaper.reap(keys)
        assert {key: holders(world, key) for key in keys} == before | {key: set() for key in due}

    run_with_bucket(check, nodes=5, n=2, r=1, w=2)


#: {state of a member: its report, None if it is silent}
HARMLESS = {"well": OrphanReport(), "some orphans": OrphanReport(Tally(chunks=3))}
HOLDING = {
    "silent": None,
    "open gap": OrphanReport(gap=Gap.OPEN),
    "lasting gap": OrphanReport(gap=Gap.LASTING),
    "alarm": OrphanReport(Tally(chunks=3, is_alarming=True)),
}


def test_orphans_are_held_unless_every_member_gives_the_all_clear():
    reports = HARMLESS | HOLDING
    for states in product(reports, repeat=3):
        asked = Poll({}, {})
        for node, state in zip(("n1", "n2", "n3"), states, strict=True):
            if state == "silent":
                asked.failures[node] = PeerUnreachable(node, "it is down")
            else:
                asked.replies[node] = reports[state]
        assert must_hold(asked) == (not HARMLESS.keys() >= set(states)), states


@pytest.mark.parametrize(("member", "trouble"), [("n2", "alarm"), ("n3", "lost records"), ("n3", "silence")])
def test_orphan_outlasts_its_grace_while_one_other_member_is_in_trouble(monkeypatch, member, trouble):
    monkeypatch.setattr("dynafs.background.garbage_collection.backstop.ORPHAN_GRACE_S", 20)
    chunk_id = chunk_id_of(b"body")

    async def check(bucket):
        world = bucket.world
        store = world.nodes["n1"].store

        async def state_after_graces():
            for _ in range(3):
                await run_job(bucket.services.collector.job)
                await asyncio.sleep(world.healing.collection_grace_s)
            await run_job(bucket.services.collector.job)
            return store.chunk_state(chunk_id)

        if trouble == "silence":
            end_trouble = block(bucket, ControlReclaim, member).lift
        elif trouble == "alarm":
            backstop = world.nodes[member].services.collector.backstop
            backstop.tally = HOLDING["alarm"].tally
            end_trouble = partial(setattr, backstop, "tally", Tally())
        else:
            SimLossFile(world.nodes[member].platter).create()
            end_trouble = world.accept_losses
        await store.put_chunk(chunk_id, b"u" * 16, name_of("file").key, b"body")
        await store.release_reference(chunk_id, b"u" * 16, is_guess=True)
        assert await state_after_graces() == "present"
        end_trouble()
        assert await state_after_graces() == "missing"

    run_with_bucket(check)


@pytest.mark.parametrize("silence", [None, FindUploads, ScanUses])
@pytest.mark.parametrize(("holder", "path"), [("n2", "file"), ("n3", "equal")])
def test_released_chunk_stays_while_the_one_member_whose_record_lists_it_answers_or_not(holder, path, silence):
    """The record is that of the released upload, or of another one with equal contents. An unused chunk goes."""
    body = b"x" * 1024
    chunk_id = chunk_id_of(body)
    unused_id = chunk_id_of(b"unused")
    key = name_of(path).key

    async def check(bucket):
        world = bucket.world
        store = world.nodes["n1"].store

        async def collect():
            for _ in range(2):
                await run_job(bucket.services.collector.job)
                await asyncio.sleep(world.healing.collection_grace_s)

        await record_of(bucket, bucket.put(path, body), key)
        for name in set(world.names) - {holder}:
            await world.nodes[name].store.put_record(key, b"")
        reference = store.reference_of(chunk_id)
        upload_id = reference.upload_id
        if path == "equal":
            upload_id = b"u" * 16
            await store.put_chunk(chunk_id, upload_id, name_of("file").key, body)
            await store.drop_reference(reference)
        await store.release_reference(chunk_id, upload_id)
        await store.put_chunk(unused_id, b"v" * 16, name_of("unused").key, b"unused")
        await store.release_reference(unused_id, b"v" * 16)
        if silence:
            obstacle = block(bucket, silence, holder)
            await collect()
            assert (store.chunk_state(chunk_id), store.chunk_state(unused_id)) == ("present", "present")
            obstacle.lift()
        await collect()
        assert (store.chunk_state(chunk_id), store.chunk_state(unused_id)) == ("present", "missing")

    run_with_bucket(check)
