"""Limits how far a ring change may fill the disk of a node that gains data by it.

A node gains a partition when it becomes an owner, or a slot when it becomes the holder of one of the partition's
erasure-coded fragments. It accepts the existing data, by a pull or by a repair, only while its disk is below the soft
watermark. The space above is left for clients' writes. A forced change and a recovery may go on to the hard watermark,
at which clients' writes stop too.
"""

from dynafs.core.ring.fragments import is_fragment, slot_of
from dynafs.core.ring.transition import RingState, Step
from dynafs.core.ring.view import RingView
from dynafs.local.ports import Store


def stops_at_soft_mark(state: RingState) -> bool:
    """Return whether a ring change is moving data, and is neither forced nor a recovery from lost members."""
    return state.step is Step.MOVING and not (state.is_forced or state.is_recovery)


def check_gain(view: RingView, me: str, store: Store, place: bytes) -> None:
    """Check that there is room for existing data, if a ring change is what brings it to this node.

    me: the name of this node.
    place: the data's position on the ring: the id of a chunk or a fragment, or the hash of a record's key.
    Raises StoreFull if the change stops at the soft watermark and the disk has reached it.
    """
    if not stops_at_soft_mark(view.state):
        return
    ring = view.state.ring
    partition = view.partition_of(place)
    is_slot = ring.holders and is_fragment(place)
    nodes_before_change = (ring.holders[partition][slot_of(place)],) if is_slot else ring.owners[partition]
    if me not in nodes_before_change:
        store.check_room(is_for_others=True)
