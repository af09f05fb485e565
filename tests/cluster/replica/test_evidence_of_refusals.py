"""A refusal tells its receiver what to do next: which ring to fetch, or which node to wait for."""

import pytest

from dynafs.cluster.replica.absence_gate import check_in
from dynafs.core.ring import file_hash
from dynafs.core.wire.messages.records import ReadRecord, ReplaceRecord
from dynafs.core.wire.messages.trees import CompareTrees
from dynafs.errors import PeerUnreachable, ReplicaIncomplete, RingBehind, RingOutdated
from tests.support.simulated.peer_requests import KEY, RECORD, requests_by
from tests.support.simulated.replicas import OK, OUT, RETURNING, on_nodes, outcome_of_call

pytestmark = pytest.mark.everyday


@on_nodes(2)
async def test_refusal_because_of_the_ring_names_the_nodes_own_version(replica):
    replica.see_ring(version=5)
    for request, error in [
        (ReadRecord(KEY, ring_version=4), RingOutdated),
        (CompareTrees("records", 1, ring_version=6), RingBehind),
    ]:
        with pytest.raises(error) as refused:
            await replica.ask(request, [])
        assert refused.value.evidence["version"] == 5


@on_nodes(3, n=2)
async def test_refilling_node_names_the_owners_that_it_has_yet_to_copy_a_key_from(replica):
    await replica.roll_back()
    keys = (replica.new_key() for _ in range(99))
    key = next(key for key in keys if set(replica.world.owners(file_hash(key))) == {"n1", "n3"})
    with pytest.raises(ReplicaIncomplete, match=r"with n3$"):
        await replica.ask(ReplaceRecord(key, ring_version=1), RECORD)


@on_nodes(3)
async def test_records_are_not_merged_if_their_source_has_become_absent(replica):
    for absence in (OUT, RETURNING):
        replica.see_ring(away={"n2": absence})
        view = replica.services.cluster.view
        assert [outcome_of_call(check_in, view, name) for name in ("n2", "n3")] == [PeerUnreachable, OK]


@on_nodes(2)
async def test_rows_that_are_not_cached_are_no_reason_for_a_refusal_and_no_way_around_one(replica):
    replica.settle_promises()
    replica.node.disk_conditions.cached_rows = 0.0
    requests = requests_by(replica, 1)
    for kind, request in requests.items():
        assert await replica.outcome(*request, "n2") == OK, kind
    replica.see_ring(away={"n1": OUT})
    assert await replica.outcome(*requests["read"], "n2") == ReplicaIncomplete
