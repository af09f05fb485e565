"""The names by which programs of the first release run a node. Their code is in `launch`."""

from dynafs.launch.node import FOUNDING_FACT, GOSSIP_FACT, Node, ring_of
from dynafs.launch.runtime import named, serve

__all__ = ["FOUNDING_FACT", "GOSSIP_FACT", "Node", "named", "ring_of", "serve"]
