"""Which nodes are up, and which ring is current?

Problem: requests should go to live nodes, nearest first, and no node may be removed because it seems dead.

Rule: a peer is up while an authenticated connection to it stands. Connections send pings, so a frozen peer counts as
down after the ping interval plus the ping timeout. A node that is down changes routing only, never the ring. Gossip
(`gossip`, by kinship) announces new nodes and new addresses, and makes reads avoid suspected nodes; `discovery` joins a
node to it through its seeds. The members are those of the ring: at first those of the settings, later what a majority
of the members has decided (`ring_consensus`, `ring_register`).
"""

from dynafs.cluster.membership.calls import Calls
from dynafs.cluster.membership.discovery import Discovery
from dynafs.cluster.membership.disk_history import DiskHistory
from dynafs.cluster.membership.gossip import Gossip
from dynafs.cluster.membership.liveness import Liveness
from dynafs.cluster.membership.ring_consensus import RingConsensus
from dynafs.cluster.membership.ring_register import RingRegister
from dynafs.cluster.membership.self_status import SelfStatus

__all__ = [
    "Calls",
    "Discovery",
    "DiskHistory",
    "Gossip",
    "Liveness",
    "RingConsensus",
    "RingRegister",
    "SelfStatus",
]  # fmt: skip
