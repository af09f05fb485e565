"""Requests while the ring changes, while a node has missed a change, and while a member is out."""

from functools import partial

import pytest

from dynafs.cluster.coordinator.all_owners import store_at_remaining_owners
from dynafs.cluster.coordinator.goal import Goal
from dynafs.cluster.coordinator.lesser_quorums import upkeep_quorum
from dynafs.cluster.coordinator.ring_retry import VIEWS_MAX, with_current_ring
from dynafs.core.files.write_condition import IF_ABSENT, WriteCondition
from dynafs.core.quorum import QuorumPolicy
from dynafs.core.ring import file_hash
from dynafs.core.ring.change import Change
from dynafs.core.wire.messages.records import CommitVersion, PrepareRecord, ReadRecord, StoreRecord
from dynafs.core.wire.segments import chunk_id_of
from dynafs.errors import ReadQuorumLost, RingChanged, RingOutdated, WriteQuorumLost
from dynafs.sim.scenarios.ring import change, settled
from tests.support.overtaking import precede_forwarding
from tests.support.scripted_nodes import (
    AVAILABLE,
    OWNERS,
    STRONG,
    broken,
    delayed,
    draft,
    each,
    followed,
    lost_write,
    on_nodes,
    once,
    outcome_of,
    refused,
    settle,
    subsets,
    text_of,
)
from tests.support.world_steps import renew_ring, resume_ring

NAMES = ("n1", "n2", "n3", "n4")
joining = on_nodes(nodes=4, founders=3)


async def begin_join(nodes):
    """Let n4 begin to join. Return the keys of a partition that it gains, and its old and its new owners."""
    await change(nodes.stage, Change("join", "n4"))
    await settle()
    view = nodes["n1"].cluster.view
    partition = next(one for one in range(view.partition_count) if "n4" in view.owners_of(one))
    keys = (
        key
        for key in iter(lambda: nodes.key(view.owners_of(partition)), None)
        if view.partition_of(file_hash(key)) == partition
    )
    return keys, [set(owners) for owners in view.state.writers(partition)]


def have_majorities(rings, failing):
    return all(len(owners - failing) >= 2 for owners in rings)


@joining
async def test_writes_and_promises_need_a_quorum_of_the_old_and_of_the_new_owners(nodes):
    keys, rings = await begin_join(nodes)
    committer = nodes[min(set.intersection(*rings))].committer
    for failing in subsets(NAMES):
        with nodes.script(StoreRecord, **each(failing, broken)):
            blind = await outcome_of(committer.commit(next(keys), draft("new"), STRONG))
            accepted = await outcome_of(committer.commit_if(next(keys), draft("new"), IF_ABSENT, STRONG))
        with nodes.script(PrepareRecord, **each(failing, broken)):
            promised = await outcome_of(committer.commit_if(next(keys), draft("new"), IF_ABSENT, STRONG))
        outcomes = [blind, accepted, promised]
        if have_majorities(rings, failing):
            assert [text_of(one.version) for one in outcomes] == ["new"] * 3, failing
        else:
            assert list(map(lost_write, outcomes)) == ["unknown", "unknown", "not_written"], failing


@joining
async def test_read_returns_a_version_only_once_a_quorum_of_the_new_owners_has_it_too(nodes):
    keys, rings = await begin_join(nodes)
    old, new = rings
    for failing in subsets(NAMES):
        key = next(keys)
        await nodes.plant(key, draft("old"), *sorted(old))
        with nodes.script(ReadRecord, **each(failing, broken)), nodes.script(StoreRecord, **each(failing, broken)):
            found = await outcome_of(nodes.read(key))
        if have_majorities(rings, failing):
            assert found == "old", failing
            assert sum(bool(nodes.record(key, name).versions) for name in new - failing) >= 2, failing
        else:
            assert isinstance(found, ReadQuorumLost), failing


@joining
async def test_write_is_sent_to_nobody_while_one_ring_lacks_its_quorum(nodes):
    keys, rings = await begin_join(nodes)
    through, other = sorted(set.intersection(*rings))
    await nodes.stop(other, "n4")
    assert lost_write(await outcome_of(nodes.write(next(keys), "new", through))) == "not_written"
    assert not nodes.calls(StoreRecord)


@on_nodes()
async def test_node_that_has_missed_a_ring_change_fetches_it_and_repeats_its_request(nodes):
    await nodes.have_clocks_accepted()
    services = nodes["n1"]
    key = nodes.key()
    requests = [
        lambda: nodes.write(key, "in one round"),
        lambda: services.committer.commit(key, draft("in two rounds"), STRONG, nodes.record(key, "n1").context),
        lambda: services.committer.commit_if(key, draft("new"), WriteCondition(if_match="*"), STRONG),
        lambda: services.chunks.store(chunk_id_of(b"chunk"), bytes(16), key, b"chunk", STRONG),
        lambda: nodes.read(key),
    ]
    for request in requests:
        await nodes.renew_ring_without("n1")
        await request()
        assert services.cluster.view.version == nodes["n2"].cluster.view.version
        await settle()
    assert nodes.held(key) == ["new"] * 3

    nodes.forget_calls()
    with nodes.script(ReadRecord, **each(["n2", "n3"], refused(RingOutdated("a ring that nobody has")))):
        assert set((await outcome_of(nodes.read(key))).failures.values()) == {"ring_outdated"}
    assert nodes.asked(ReadRecord).count("n2") == 1


@on_nodes()
async def test_write_for_all_owners_needs_each_that_is_not_out(nodes):
    async def commit_at_all(key):
        return await outcome_of(nodes["n1"].committer.commit_at_all(key, draft("new"), IF_ABSENT, STRONG))

    key = nodes.key()
    with nodes.script(StoreRecord, n3=delayed(0.05)):
        assert await commit_at_all(key) is None
    assert nodes.held(key) == ["new"] * 3
    with nodes.script(StoreRecord, n3=broken):
        assert lost_write(await commit_at_all(nodes.key())) == "unknown"

    await nodes.put_out("n3")
    key = nodes.key()
    assert await commit_at_all(key) is None
    assert nodes.held(key) == ["new", "new", None]
    with nodes.script(StoreRecord, n2=broken):
        assert lost_write(await commit_at_all(nodes.key())) == "unknown"


@on_nodes()
async def test_owner_that_has_not_acknowledged_a_write_for_all_is_sent_the_record(nodes):
    services = nodes["n1"]
    key = nodes.key()
    await nodes.plant(key, draft("new"), "n1", "n2")
    complete = partial(store_at_remaining_owners, services.cluster, services.records, key, STRONG, ["n1"])
    with nodes.script(ReadRecord, n3=broken):
        with nodes.script(StoreRecord, n3=broken), pytest.raises(WriteQuorumLost, match="n3"):
            await complete(services.cluster.view)
        await complete(services.cluster.view)
    assert nodes.held(key) == ["new"] * 3


@on_nodes()
async def test_member_that_is_out_coordinates_no_write(nodes):
    await nodes.have_clocks_accepted()
    committer = nodes["n3"].committer
    key = nodes.key()
    with nodes.script(PrepareRecord, **each(OWNERS, followed(once(partial(nodes.put_out, "n3"))))):
        decided = await outcome_of(nodes.decider("n3").decide(Goal(key, STRONG, lambda _: draft("new"))))
    blind = await outcome_of(committer.commit(key, draft("new"), STRONG, {}, is_forwarded=True))
    assert not committer.has_replica(key, STRONG)
    assert blind.failures == decided.failures == {"n3": RingChanged.code}
    assert not nodes.calls(StoreRecord)
    assert await committer.quick_deleter.delete(key, STRONG, bytes(16)) is None
    assert committer.batch_deleter.batches([key], STRONG) == []


@on_nodes(nodes=4)
async def test_forwarded_write_that_all_owners_refuse_is_sent_again_under_their_ring(nodes):
    await nodes.renew_ring_without("n4")
    outdated = each(OWNERS, [refused(RingOutdated("moved"))])
    with nodes.script(CommitVersion, **outdated):
        await nodes["n4"].committer.commit(nodes.key(), draft("new", keeps_both=True), AVAILABLE)
    versions = [call.request.ring_version for call in nodes.calls(CommitVersion)]
    assert versions == [1, 1, 1, 2]


@on_nodes(n=1, r=1, w=1)
async def test_forwarded_write_follows_a_ring_that_arrives_after_the_choice_of_an_owner(nodes):
    async def first_leaves():
        resume_ring(nodes.bucket)
        await change(nodes.stage, Change("leave", "n1"))
        await settled(nodes.stage)

    key = nodes.key()
    alone = QuorumPolicy(1, 1, 1)
    precede_forwarding(nodes["n2"], first_leaves)
    await nodes.write(key, "new", "n2", alone)
    assert nodes.calls(CommitVersion)[0].node == "n1"
    assert await nodes.read(key, "n3", alone) == "new"


@on_nodes()
async def test_request_gives_up_on_a_ring_that_keeps_changing(nodes):
    seen = []

    async def attempt(view):
        seen.append(view.version)
        await renew_ring(nodes["n1"])
        raise ReadQuorumLost(2, [], {"n2": RingOutdated.code})

    with pytest.raises(ReadQuorumLost):
        await with_current_ring(nodes["n1"].cluster, attempt)
    assert seen == list(range(1, VIEWS_MAX + 2))


@on_nodes(nodes=4, n=2, r=2, w=2, partitions=64)
async def test_upkeep_does_without_an_owner_only_if_it_is_down_and_being_removed(nodes):
    def quorums():
        policies = [upkeep_quorum(nodes["n1"].cluster, key, QuorumPolicy(2, 2, 2)) for key in keys]
        return [(policy.readers, policy.w) for policy in policies]

    keys = [nodes.key(("n1", other)) for other in ("n2", "n3")]
    await change(nodes.stage, Change("leave", "n3"))
    await nodes.stop("n2")
    assert quorums() == [(2, 2), (2, 2)]
    await nodes.stop("n3")
    assert quorums() == [(2, 2), (1, 1)]


@on_nodes()
async def test_sloppy_read_does_not_spread_the_record_of_a_member_that_goes_out_meanwhile(nodes):
    key = nodes.key()
    await nodes.plant(key, draft("doubtful"), "n1", "n3")
    with nodes.script(ReadRecord, n3=followed(once(partial(nodes.put_out, "n3")))):
        await nodes.read(key, policy=AVAILABLE.asking(r=3))
    await settle()
    assert not nodes.calls(StoreRecord)
