"""Decides what to do with a peer's ring state: adopt it, ignore it, merge it, or stop until an operator chooses.

Two states have *forked* if neither descends from the other, as when nodes with empty disks found the cluster a second
time. They are merged if the data placement of one side prevails (`ring.merge`). If neither does, the ring is *split*,
and the peer is a *rival*.

A node that knows of a rival serves nothing and does not vote, so neither side acts on the other's data by a placement
that may be the wrong one. It forgets its rivals at a restart, and finds those that are still there at once.

A merge changes only the ring state. What each node stores about itself is never copied between nodes, and needs no
merging. None of it is handled here; for reference:

- Encryption keys that a node has saved from a replaced state stay until they are redundant (`kept_keys`).
- A node's vote or abstention concerns one version, and ends when the merged state reaches that version. A member's
  refusal of the node ends in the same way, or when that member turns out to have an older ring (`ring_register`).
- What a node remembers of its peers' disks stays, so empty or restored disks are still detected and refilled.
- The times of the last disk loss and of the newest removed tombstone only rise, and the default for self-healing only
  changes to off (`disk_history`).
- The parameters of the founding are equal on both sides, or the nodes would not have connected.
- Join tokens, the history of the ring, the progress of jobs and what webhooks were told concern only their own node.
"""

from dynafs.core.ring.descent import Relation, relation
from dynafs.core.ring.merge import merged, prevailing
from dynafs.core.ring.transition import RingState
from dynafs.errors import ChangeRefused
from dynafs.errors.names import name_list
from dynafs.local.observe.events import get_logger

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
        # Only a fork can leave no winner. Without a fork, the later state is chosen below.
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
            known = name_list({*self.rivals, *self.own_side})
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
