"""Decides what to do with a peer's ring state: adopt it, ignore it, merge it, or stop until an operator chooses.

Two states have *forked* if neither descends from the other, as when nodes with empty disks found the cluster a second
time. They are merged if the data placement of one side prevails (`ring.merge`). If neither does, the ring is *split*,
and the peer is a *rival*.

A node that knows of a rival serves nothing and does not vote, so neither side acts on the other's data by a placement
that may be the wrong one. It forgets its rivals at a restart, and finds those that are still there at once.

A merge does not touch what each node stores about itself, which is never copied between nodes. That state fares as
follows:

- Kept store keys stay until a state accounts for them, or the master key shows that a rotation has taken them over.
- The vote on the next version, and the abstention after a lost disk end with the merge's version. No node accepts a
  proposal that does not descend from its state.
- A refusal of the node's key ends with a ring of the refusal's version, or when the refusing member turns out to have
  an older one. That of a member that was never met counts whatever its version.
- Generations and positions of peers stay. They show the empty or restored disks, which then count as lost and resync.
- The time when the disk was lost (`lost_before`) only rises. Such a disk confirms nothing about earlier writes, in a
  review or a sweep for zombies.
- The newest reaped tombstone only rises.
- Healing by default is off once a peer that the node resyncs from has it off.
- The founding's parameters and digest must be equal, or the nodes do not connect.
- Join tokens are valid only at the disk that issued them.
- The history of the ring, the progress of jobs and what webhooks were told are the node's own; a later ring version
  restarts the walk.
"""

from dynafs.errors import ChangeRefused
from dynafs.observe.events import get_logger
from dynafs.ring.descent import Relation, relation
from dynafs.ring.merge import merged, prevailing
from dynafs.ring.transition import RingState

log = get_logger()


class Forks:
    """Compares the ring states of one node's peers with its own."""

    def __init__(self, me: str) -> None:
        self._me = me
        #: {peer: its state}, if that has forked from this node's and neither prevails
        self.rivals: dict[str, RingState] = {}
        #: the nodes that had this node's state or an earlier one when they were last heard
        self.own_side = {me}

    def successor(self, mine: RingState, theirs: RingState, peer: str) -> RingState | None:
        """Return the state that this node must adopt, or None to keep its own.

        peer: the node that has the state `theirs`; empty if that is unknown.
        """
        their_relation = relation(theirs, to=mine)
        winner = prevailing(mine, theirs) if their_relation is Relation.FORKED else mine
        if winner is None:
            self._note_rival(peer, theirs)
            return None
        if peer:
            self.rivals.pop(peer, None)
            self.own_side.add(peer)
        if their_relation is not Relation.FORKED:
            return theirs if their_relation is Relation.LATER else None
        log.warning("ring.merged", peer=peer, own_version=mine.version, peer_version=theirs.version)
        return merged(mine, theirs) if winner is mine else merged(theirs, mine)

    def _note_rival(self, peer: str, theirs: RingState) -> None:
        if not peer:
            return
        if peer not in self.rivals:
            log.warning("ring.split", peer=peer, peer_version=theirs.version)
        self.rivals[peer] = theirs
        self.own_side.discard(peer)

    def chosen(self, mine: RingState, node: str) -> RingState:
        """Return the state that ends a split with the placement of a node's side. Raises ChangeRefused."""
        doing = f"choose {node}"
        if not self.rivals:
            raise ChangeRefused(doing, f"not needed: {self._me} knows of no other ring")
        if node not in self.rivals and node not in self.own_side:
            known = ", ".join(sorted({*self.rivals, *self.own_side}))
            raise ChangeRefused(doing, f"the ring of {node} is not known here; name one of {known}")
        state = self.rivals.get(node, mine)
        for other in (mine, *self.rivals.values()):
            match relation(other, to=state):
                case Relation.FORKED:
                    state = merged(state, other)
                case Relation.LATER:
                    state = other
        return state

    def on_changed(self, state: RingState) -> None:
        """Forget the rivals whose states no longer conflict with this node's new state."""
        self.rivals = {
            peer: theirs
            for peer, theirs in self.rivals.items()
            if relation(theirs, to=state) is Relation.FORKED and prevailing(state, theirs) is None
        }
