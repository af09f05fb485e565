"""WHERE does it live? Pure.

Problem: map every file record and chunk to N owners. The load follows the nodes' weights, copies are in distinct zones,
and when a node joins or leaves, little more data moves than necessary.

Rule: the hash space is cut into Q fixed partitions (Dynamo section 6.2, strategy 3). The first bits of a key's hash
select its partition, and an immutable `Ring` lists the owners of every partition, so routing is an array look-up.
uhashring only orders the nodes per partition when a ring is built, and for fallbacks.

Alternatives: hashing keys directly onto a continuum (strategy 1) assigns random arcs to nodes, so that balance, Merkle
trees and data movement depend on chance. A max-flow over all partitions (Garage) is optimal but hard to follow. Bounded
loads with short exchange paths reach the same balance in steps that a reader can retrace.

Operators stage changes (`change`) and see a `plan` before they commit it. The members decide each state of the ring by
consensus (`paxos`), and the cluster moves to the next ring in overlapping steps (`transition`).

Tested by properties for up to 200 nodes: distinct zones, balance, minimal movement, determinism. Consensus and
transitions are tested by random interleavings, and by breaking each of their rules once.
"""

from dynafs.core.ring.keyspace import (
    BRANCH_LEAVES,
    LEAF_COUNT,
    PARTITION_COUNT_MAX,
    chunk_partition,
    file_hash,
    leaf_of,
    leaves_per_partition,
    partition_of,
)
from dynafs.core.ring.placement import place
from dynafs.core.ring.ring import Member, Ring

__all__ = [
    "BRANCH_LEAVES",
    "LEAF_COUNT",
    "PARTITION_COUNT_MAX",
    "Member",
    "Ring",
    "chunk_partition",
    "file_hash",
    "leaf_of",
    "leaves_per_partition",
    "partition_of",
    "place",
]
