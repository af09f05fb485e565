"""Only a node that needs an object's context reads it during the upload."""

import pytest

from dynafs.core.quorum import QuorumPolicy
from dynafs.core.ring import file_hash

pytestmark = pytest.mark.everyday

KEY = b"b\0p"


async def test_node_without_a_replica_leaves_the_read_to_the_one_that_commits(make_cluster):
    cluster = make_cluster(count=2, n=1, r=1, w=1)
    await cluster.start()
    [owner] = cluster.nodes["n1"].services.cluster.view.owners(file_hash(KEY))
    policy = QuorumPolicy(1, 1, 1, is_available=True)
    reads = {name: node.services.committer.begin_context(KEY, policy) for name, node in cluster.nodes.items()}
    assert await reads.pop(owner) == {}
    assert list(reads.values()) == [None]
