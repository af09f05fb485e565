"""Bugs in changes of the ring."""

from collections.abc import Callable, Sequence
from types import SimpleNamespace
from typing import Any

from dynafs.admin.self_healing.absences import AbsenceKeeper
from dynafs.background.rebalance.promise_settlement import PromiseSettlement
from dynafs.background.rebalance.rebalancer import Rebalancer
from dynafs.background.rejoin.former_records import FormerRecords
from dynafs.background.resync.tree_pull import TreePull
from dynafs.cluster.coordinator.decision import Decider
from dynafs.cluster.coordinator.goal import Goal
from dynafs.cluster.membership import RingConsensus, RingRegister
from dynafs.cluster.membership.founding import Founding
from dynafs.cluster.replica.fence import Fence
from dynafs.core.causality import Stamp
from dynafs.core.files import Record
from dynafs.core.ring import transition
from dynafs.core.ring.paxos import Proposal
from dynafs.core.ring.placement import _Layout
from dynafs.core.ring.transition import RingState
from dynafs.core.ring.view import RingView
from dynafs.core.ring.votes import is_majority


def _read_early(self: RingView, hash_bytes: bytes) -> tuple[str, ...]:
    """Read from the new owners before they have pulled."""
    return self.ring.owners[self.partition_of(hash_bytes)]


def _write_to_the_new_only(self: RingView, hash_bytes: bytes) -> tuple[tuple[str, ...], ...]:
    """Write to the new owners only, while reads still use the old ones."""
    return (self.ring.owners[self.partition_of(hash_bytes)],)


async def _switch_early(self: Rebalancer, view: RingView, r_min: int, needed: int) -> bool:
    """Switch the ring before the pull is done."""
    return True


def _await_no_joiner(self: RingState):
    """Switch the ring without a joining node that is down."""
    return []


def _never_give_up(self: AbsenceKeeper, *, is_first):
    """Wait for a dead joining node for ever."""
    return []


async def _report_all_pulled(self: Rebalancer, view, request):
    """Leave it to the driver of a change to wait for joining nodes."""
    return self.serve(request)


def _accept_any_version(self: Fence, ring_version: int) -> None:
    """Accept requests with an older ring."""


async def _pull_no_chunks(self: TreePull, node: str, entries: Sequence[Any], *_: object) -> dict[Any, bool]:
    """Pull records without their chunks."""
    return {}


def _vote_always(self: RingRegister) -> None:
    """Vote with an empty disk."""


async def _prepare_by_readers(
    self: Decider, goal: Goal, stamp: Stamp, view: RingView, prepare: Callable[..., Any] = Decider._prepare
) -> Any:
    """Let only the owners of the old ring promise while the ring changes."""
    old = SimpleNamespace(
        version=view.version, ring=view.ring, readers=view.readers, writers=lambda place: (view.readers(place),)
    )
    return await prepare(self, goal, stamp, old)


async def _settle_nothing(self: PromiseSettlement, view: RingView) -> None:
    """Let others copy below the promises from before a ring change."""
    self._promises.note_settled(view.version)


async def _trust_former_members(self: FormerRecords, key: bytes, incoming: Record) -> None:
    """Take old files from a node that was removed from the ring."""


def _ignore_loss(_self) -> None:
    """A node that finds its disk lost leaves its abstention to the next regular run of the ring job."""


def _vote_no_more(self: RingRegister) -> bool:
    """Never vote again after a lost disk, unless others change the ring."""
    return False


_attempt = RingConsensus._attempt


async def _forget_offer(self: RingConsensus, proposal: Proposal, *, is_recovery: bool) -> bool:
    """Take a node's own state for a conflict, unless the attempt that offered it has decided it."""
    if not (is_decided := await _attempt(self, proposal, is_recovery=is_recovery)):
        proposal._promised.clear()
    return is_decided


async def _skip_recovery(self: RingConsensus, nodes: Sequence[str]) -> None:
    """Vote again after a lost disk without asking the other voters."""


def _count_abstainers(self: Proposal, nodes: set[str]) -> bool:
    """Let nodes that lost their votes make up a majority."""
    return self._is_majority(nodes)


def _one_vote_each(nodes, machines):
    """Give every member one vote, however many its machine has."""
    return dict.fromkeys(nodes, 1)


async def _vote_by_finished_upgrade(self: RingConsensus, proposal: Proposal, *, is_recovery: bool) -> bool:
    """Count by machines as soon as this node has finished the upgrade, without a decision."""
    proposal.voters = self.state.with_due_votes().votes(proposal.voters)
    return await _attempt(self, proposal, is_recovery=is_recovery)


def _count_members(self: RingState, nodes, among=None) -> bool:
    """Outside of ballots, take most members for a majority."""
    return is_majority(nodes, dict.fromkeys(self.votes(among), 1))


def _ignore_absent_members(self: RingConsensus, replies) -> bool:
    """Finish an upgrade if the members that reply are ready."""
    return bool(replies) and all(one.ready_wire for one in (self._register, *replies.values()))


def _found_at_once(self: Founding, answered: Sequence[str]) -> bool:
    """Found a cluster as soon as a majority of empty nodes is connected."""
    return 2 * len(answered) >= len(self._cluster.others)


def _old_owners(self: RingState, partition: int) -> Sequence[str]:
    """Recover from the surviving old owners only."""
    return self.ring.owners[partition]


async def _one_source(self: Rebalancer, state: RingState) -> tuple[int, list[int]]:
    return 1, [1] * state.ring.partition_count


#: {name: [(class, method, replacement)]}
def _fits_on_any_disk(self, partition, node, leaving=None):
    """Keep the owners of a partition apart by node and zone only."""
    zones = [self.zone_of[other] for other in self.owners[partition] if other != leaving]
    return partition not in self.held[node] and zones.count(self.zone_of[node]) < self.zone_limit


def _fallbacks_on_any_disk(self, hash_bytes):
    """Let a node stand in although its disk has a copy already."""
    return self.owners_and_fallbacks(hash_bytes)[len(self.owners(hash_bytes)) :]


RING_PLANTS: dict[str, list[tuple[type, str, Callable[..., Any]]]] = {
    "owners-share-a-disk": [(_Layout, "fits", _fits_on_any_disk)],
    "fallbacks-share-a-disk": [(RingView, "fallbacks", _fallbacks_on_any_disk)],
    "own-state-is-a-conflict": [(RingConsensus, "_attempt", _forget_offer)],
    "new-owners-read-early": [(RingView, "readers", _read_early), (RingView, "writers", _write_to_the_new_only)],
    "old-owners-not-written": [(RingView, "writers", _write_to_the_new_only)],
    "switched-before-pulled": [(Rebalancer, "_is_pulled", _switch_early)],
    "dead-joiner-not-awaited": [(RingState, "joiners", property(_await_no_joiner))],
    "dead-joiner-awaited-for-ever": [(AbsenceKeeper, "_overdue_joiners", _never_give_up)],
    "older-driver-not-held": [(Rebalancer, "_serve_after_joiners", _report_all_pulled)],
    "old-version-accepted": [(Fence, "check", _accept_any_version)],
    "promises-not-settled": [(PromiseSettlement, "settle", _settle_nothing)],
    "promises-of-old-owners": [(Decider, "_prepare", _prepare_by_readers)],
    "former-members-trusted": [(FormerRecords, "check", _trust_former_members)],
    "votes-not-renewed": [(RingRegister, "is_abstaining", property(_vote_no_more))],
    "votes-renewed-late": [(Rebalancer, "on_disk_lost", _ignore_loss)],
    "abstainers-make-a-majority": [(Proposal, "_is_quorum", _count_abstainers)],
    "one-vote-per-member": [(transition, "votes_of", _one_vote_each)],
    "most-members-know-the-ring": [(RingState, "is_majority", _count_members)],
    "votes-change-without-a-decision": [(RingConsensus, "_attempt", _vote_by_finished_upgrade)],
    "upgrade-finished-without-a-member": [(RingConsensus, "_may_finish_upgrade", _ignore_absent_members)],
    "founded-at-once": [(Founding, "is_allowed", _found_at_once)],
    "recovered-from-owners-only": [(RingState, "sources", _old_owners), (Rebalancer, "_quorums", _one_source)],
    "chunks-not-pulled": [(TreePull, "_take_chunks", _pull_no_chunks)],
    "empty-disk-votes": [
        (RingRegister, "check_reliable", _vote_always),
        (RingConsensus, "recover", _skip_recovery),
    ],
}
