"""While a member is out, chunks stay if it may have the only record of their version."""

from itertools import product

import pytest

from dynafs.core.files import BucketPolicy
from dynafs.core.wire.messages.records import ReadRecord
from tests.support.simulated.collection import collect, collect_twice, is_in_grace, is_present, pass_time, reference
from tests.support.simulated.replicas import OUT, at, on_nodes, record, tombstone
from tests.support.world_steps import block

pytestmark = pytest.mark.everyday

POLICIES = {"single": BucketPolicy(r=3, w=1), "available": BucketPolicy(r=2, w=2, consistency="available")}
#: {bucket: the states of references that are kept}
KEPT = {"demo": (), "deleted": (), "single": ("released", "listed"), "available": ("listed",)}


@on_nodes(3)
async def test_references_wait_for_an_absent_member_in_buckets_whose_writes_may_be_on_it_alone(replica):
    for bucket, policy in POLICIES.items():
        await replica.services.buckets.make(bucket, policy)
    references = {
        (bucket, state): await reference(replica, state, key=replica.new_key(bucket))
        for bucket, state in product(KEPT, ("released", "listed"))
    }
    pass_time(replica, 61)
    replica.see_ring(away={"n3": OUT})
    await collect_twice(replica)
    for (bucket, state), one in references.items():
        has_gone_on = await is_in_grace(replica, one) or not is_present(replica, one)
        assert has_gone_on == (state not in KEPT[bucket]), (bucket, state)
    assert "n3" in replica.services.collector.backlog.error

    replica.see_ring(away={})
    await collect_twice(replica)
    assert not any(is_present(replica, references[bucket, "released"]) for bucket in KEPT)


@on_nodes(3)
async def test_delete_reaches_a_quorum_without_the_absent_owner_before_the_grace_begins(replica):
    deleted = record(tombstone(at(20)))
    released = await reference(replica, "released", key=await replica.holding(deleted))
    replica.see_ring(away={"n3": OUT})
    obstacle = block(replica.bucket, ReadRecord, "n2")
    await collect(replica)
    assert not await is_in_grace(replica, released)

    obstacle.lift()
    await collect(replica)
    assert await is_in_grace(replica, released)
    assert replica.peer("n2").held(released.key) == deleted
