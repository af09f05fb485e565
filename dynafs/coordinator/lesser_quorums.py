"""The quorums of work that needs fewer owners than a client's write: reads, and the upkeep of records.

Before wire version 10, a read asks only R owners, and a ring change copies from only N - W + 1. Either could miss a
version that just a majority holds. So while a member may run such a release, a read makes sure of W holders.
"""

from dynafs.membership.cluster import Cluster
from dynafs.quorum import QuorumPolicy, majority_of
from dynafs.ring import file_hash
from dynafs.wire import features


def read_quorum(cluster: Cluster, policy: QuorumPolicy) -> QuorumPolicy:
    """Return the policy of a read or a listing."""
    if policy.w <= majority_of(policy.n) or policy.is_available or older_members(cluster, policy):
        return policy
    return policy.for_reads


def upkeep_quorum(cluster: Cluster, key: bytes, policy: QuorumPolicy) -> QuorumPolicy:
    """Return the policy by which a record of a strong bucket gets a new stamp. A ring change waits for that, so it must
    not need the dead member that the change removes."""
    view = cluster.view
    owners = view.state.ring.owners[view.partition_of(file_hash(key))]
    staying = sum(not is_given_up(cluster, node) for node in owners)
    return read_quorum(cluster, policy.at(view.n)).for_upkeep(staying)


def older_members(cluster: Cluster, policy: QuorumPolicy) -> list[str]:
    """Return the members that may follow the older rules in a bucket of this policy.

    One that has not connected since this node started counts only if its reads would ask too few owners.
    """
    is_safe = policy.r + majority_of(policy.n) > policy.n
    if cluster.view.state.has_wire_10 or cluster.all_support(features.MAJORITY_READS, unknown="old"):
        return []
    lacking = cluster.lacking(features.MAJORITY_READS, unknown="new" if is_safe else "old")
    return [node for node in lacking if not is_given_up(cluster, node)]


def is_given_up(cluster: Cluster, node: str) -> bool:
    """Return whether a member is down, and owns nothing in the ring that the cluster moves to."""
    return not cluster.is_up(node) and (node not in cluster.ring.zones or node in cluster.ring.vacated)
