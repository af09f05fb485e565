"""Transitions: how a cluster moves from one ring to the next while it serves requests.

The nodes agree on each version of a `RingState` (`ring.paxos`). During a transition, a state contains two rings, and
the cluster moves from the first to the second in three steps:

    stable      reads and writes go to the owners in `ring`
    moving      writes go to both; reads go to the old owners, while the new owners pull their partitions
    switched    writes go to both; reads go to the new owners
    stable      reads and writes go to the owners in the former `next_ring`

Every call carries the caller's version, and a node with a newer version rejects it. Two neighbouring steps can be in
use at the same time, because each reads from owners that the other writes to. Two conditions prevent that steps further
apart overlap:

- The switch requires that every read quorum of new owners contains one that has finished its pull (`is_pulled`). A pull
  reads from r old owners, each after it has received the moving state: from then on it rejects writes from coordinators
  that have only the old one. Fewer owners would be enough for data written at w of them, but not for data moved by an
  earlier transition. Owners that remain owners pull, too, because they may have missed writes.
- The final step requires that the old owners without the switched state are too few for a read quorum in every
  partition (`is_known_to_enough`).

The next ring may have more copies. Every r and w above is then that of the ring whose owners are counted.

Fragments follow the same steps. Each has only one holder, so the switch waits for every node that gains a slot.

The approach follows joint consensus (Ongaro, "Consensus: bridging theory and practice", 2014, section 4.3) and RAMBO
(Lynch, Shvartsman 2002), with a quorum per partition.
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum
from functools import cached_property
from types import MappingProxyType
from typing import NamedTuple

from dynafs.core.ring.change import Change, changed, copies_after
from dynafs.core.ring.holders import check_code, has_few_zones
from dynafs.core.ring.node_keys import NO_KEY, NodeKeys
from dynafs.core.ring.ring import Ring
from dynafs.core.ring.store_keys import StoreKeys
from dynafs.core.ring.votes import is_majority, votes_of
from dynafs.core.ring.wire_versions import REQUIRABLE, VOTES_WIRE
from dynafs.errors import ChangeRefused, RequestInvalid, RingError, StagedUnusable
from dynafs.errors.counts import counted

#: Maximum number of staged changes.
STAGED_MAX = 1000


class Step(StrEnum):
    """The current step of a transition."""

    STABLE = "stable"
    MOVING = "moving"
    SWITCHED = "switched"


@dataclass(frozen=True, slots=True)
class Absence:
    """The absence of a member that is out or returning (`ring.absence`).

    since_ms: the wall-clock time at which it went out.
    returning_at: the version of the ring state in which its return began, or 0 while it is out.
    """

    since_ms: int
    returning_at: int = 0


class Ancestor(NamedTuple):
    """An earlier state, identified by marks (`ring.descent`) of the state, its layout and its sets of store keys."""

    version: int
    mark: bytes
    layout: bytes
    key_sets: tuple[bytes, ...]


@dataclass(frozen=True)
class RingState:
    """One decided state of the ring.

    Invariant: `next_ring` is set if and only if the step is not STABLE.

    version: a number that increases by one with every decision.
    epoch_max: the highest epoch used so far.
    staged: the changes that operators have prepared for the ring after the newest. No data has moved for them.
    keys: the keys of nodes, including expelled ones.
    is_recovery: whether the transition is a recovery (`ring.recovery`).
    has_raised_n: whether a transition to more copies has ever begun, so that n may differ from the nodes' settings.
    has_history: whether versioning was ever enabled in a bucket, or is about to be.
    has_policies: whether a bucket or key ever got an access policy, or is about to.
    has_used_code: whether a ring ever had fragment holders, or is about to.
    required_wire: the highest wire version of any other feature that was ever turned on, or is about to be; 0 if there
        is none (`ring.wire_versions`).
    is_forced: whether the pulls of this moving ring may fill disks beyond the soft mark.
    away: the members that are out or returning.
    home: the ring as it was before the first member in `Ring.vacated` was vacated.
    is_healing: whether absent members go out and are vacated automatically, or None if no operator has chosen.
    store_keys: the keys for server-side encryption.
    descent: the latest ancestors of this state, the oldest first.
    unmet: the founders that the cluster was founded without, and has not met since. Comparisons ignore this and
        `descent`, because a stored copy of the state may lack them.
    finished_wire: the wire version to which all members are upgraded for good, or 0. No vote decides it: each node
        finds that out for itself, or takes it from a peer (`finished_like`). So copies of one version can differ in it,
        comparisons ignore it, and nothing on which nodes must agree, such as the votes, may depend on it.
    has_machine_votes: whether votes are counted by machines (`ring.votes`). See `with_due_votes`.
    """

    version: int
    ring: Ring
    step: Step = Step.STABLE
    next_ring: Ring | None = None
    epoch_max: int = 0
    staged: tuple[Change, ...] = ()
    keys: NodeKeys = field(default_factory=NodeKeys)
    is_recovery: bool = False
    has_raised_n: bool = False
    has_history: bool = False
    has_policies: bool = False
    has_used_code: bool = False
    required_wire: int = 0
    is_forced: bool = False
    away: Mapping[str, Absence] = field(default_factory=dict)
    home: Ring | None = None
    is_healing: bool | None = None
    store_keys: StoreKeys = field(default_factory=StoreKeys)
    descent: tuple[Ancestor, ...] = field(default=(), repr=False, compare=False)
    unmet: tuple[str, ...] = field(default=(), compare=False)
    finished_wire: int = field(default=0, compare=False)
    has_machine_votes: bool = False

    def __post_init__(self) -> None:
        if (self.next_ring is None) != (self.step is Step.STABLE):
            raise RingError(f"a ring that is {self.step} with{'out' if self.next_ring is None else ''} another one")
        rings = [self.ring] if self.next_ring is None else [self.ring, self.next_ring]
        if self.epoch_max < max(ring.epoch for ring in rings):
            raise RingError(f"epoch {self.epoch_max} was not the highest")
        if self.newest.partition_count != self.ring.partition_count:
            raise RingError("the number of partitions is fixed when the cluster is created")
        if self.newest.n < self.ring.n:
            raise RingError("the number of replicas cannot be lowered")
        if self.ring.holders and not self.newest.holders:
            raise RingError("a ring change cannot remove the holders of fragments")
        for wire_version in (self.required_wire, self.finished_wire):
            if wire_version and wire_version not in REQUIRABLE:
                raise RingError(f"a ring state cannot require wire version {wire_version}")

    @staticmethod
    def first(ring: Ring) -> RingState:
        """Return the first state of a new cluster."""
        return RingState(1, ring, epoch_max=ring.epoch)

    @property
    def newest(self) -> Ring:
        """The ring that the transition leads to, or the current one."""
        return self.next_ring or self.ring

    @property
    def nodes(self) -> tuple[str, ...]:
        """All members of the current and of the next ring."""
        rings = (self.ring, self.newest)
        return tuple(dict.fromkeys(member.node for ring in rings for member in ring.members))

    @property
    def voters(self) -> list[str]:
        """The nodes that decide the next version."""
        return [member.node for member in (self.newest if self.is_recovery else self.ring).members]

    def votes(self, among: Iterable[str] | None = None) -> dict[str, int]:
        """Return {node: its votes} for the voters, or for other nodes among which a majority is needed."""
        members = (*self.newest.members, *self.ring.members) if self.has_machine_votes else ()
        return votes_of(self.voters if among is None else among, {one.node: one.machine for one in members})

    def is_majority(self, nodes: Iterable[str], among: Iterable[str] | None = None) -> bool:
        """Return whether these nodes have more than half of the `votes`."""
        return is_majority(nodes, self.votes(among))

    def weighted(self, values: Mapping[str, int]) -> list[int]:
        """Return each node's value once for each of its votes among these nodes, to take their median."""
        return [values[node] for node, count in self.votes(values).items() for _ in range(count)]

    @property
    def lost(self) -> list[str]:
        """The members that a running recovery has given up."""
        return [node for node in self.ring.zones if node not in self.newest.zones] if self.is_recovery else []

    @property
    def out(self) -> list[str]:
        """The members that nothing waits for."""
        return [node for node, absence in self.away.items() if not absence.returning_at]

    @property
    def can_cancel(self) -> bool:
        """Whether a transition is under way that can still be `cancelled`."""
        return self.step is Step.MOVING and not self.is_recovery

    @property
    def joiners(self) -> list[str]:
        """The nodes that join in a transition which can be cancelled. The switch waits for them, up or not."""
        return [node for node in self.newest.zones if node not in self.ring.zones] if self.can_cancel else []

    @property
    def reading_ring(self) -> Ring:
        """The ring whose owners serve reads."""
        return self.newest if self.step is Step.SWITCHED else self.ring

    @property
    def has_variable_n(self) -> bool:
        """Whether more copies are staged or were committed, which nodes that take n for fixed would misread."""
        return self.has_raised_n or any(change.kind == "copies" for change in self.staged)

    @property
    def knows_code(self) -> bool:
        """Whether an erasure code is staged or was committed, which decides the format of the state."""
        return self.has_used_code or any(change.kind == "code" for change in self.staged)

    @property
    def is_upgrade_final(self) -> bool:
        """Whether the cluster has used a feature that raises the format of its ring state."""
        has_flag = self.has_raised_n or self.has_history or self.has_policies or self.has_used_code
        return has_flag or self.required_wire > 0

    def requiring(self, wire_version: int) -> RingState:
        """Return the next state, in which the features of a wire version and of all earlier ones may be turned on."""
        return replace(self, version=self.version + 1, required_wire=max(self.required_wire, wire_version))

    def finished(self, wire_version: int) -> RingState:
        """Return the same version of this state, closed to nodes before a wire version. It turns no feature on."""
        return replace(self, finished_wire=wire_version) if wire_version > self.finished_wire else self

    def finished_like(self, other: RingState) -> RingState:
        """Return the same version of this state, with the finished upgrade of another that has all its members.

        A founder that has lost its disk finishes one alone, which must not bind the members that it has forgotten.
        """
        is_news = other.finished_wire > self.finished_wire
        return self.finished(other.finished_wire) if is_news and set(other.nodes).issuperset(self.nodes) else self

    def with_due_votes(self) -> RingState:
        """Return the state to propose in place of this one, so that a decision changes the votes if that is due.

        It is due once the upgrade is finished, and counting by machines makes a difference.
        """
        if self.has_machine_votes or self.finished_wire < VOTES_WIRE:
            return self
        by_machines = replace(self, has_machine_votes=True)
        is_same = all(by_machines.votes(ring.zones) == self.votes(ring.zones) for ring in (self.ring, self.newest))
        return self if is_same else by_machines

    def with_store_keys(self, store_keys: StoreKeys) -> RingState:
        """Return the state with other store keys."""
        return replace(self.requiring(7), store_keys=store_keys)

    def with_wire_for(self, ring: Ring) -> RingState:
        """Return the same version of this state, closed to nodes that could not change this ring safely."""
        return replace(self, required_wire=max(self.required_wire, 7)) if has_few_zones(ring) else self

    def with_history(self) -> RingState:
        """Return the state in which buckets may be versioned."""
        return replace(self, version=self.version + 1, has_history=True)

    def with_policies(self) -> RingState:
        """Return the state in which buckets and keys may have access policies."""
        return replace(self, version=self.version + 1, has_policies=True)

    def without_holders(self) -> RingState:
        """Return the state after the last fragment is gone. Requires a stable ring without a code."""
        ring = replace(self.ring, epoch=self.epoch_max + 1, holders=())
        return replace(self, version=self.version + 1, ring=ring, epoch_max=ring.epoch)

    def readers(self, partition: int) -> tuple[str, ...]:
        """Return the owners to read from; a read needs r of them."""
        return self.reading_ring.owners[partition]

    def writers(self, partition: int) -> tuple[tuple[str, ...], ...]:
        """Return one or two sets of owners; a write needs w acks in each."""
        old = self.ring.owners[partition]
        new = self.newest.owners[partition]
        return (old,) if set(old) == set(new) else (old, new)

    def pulls(self, node: str) -> list[int]:
        """Return the partitions that a node must pull before the switch, as an owner or as a holder."""
        return sorted({*self.copy_pulls(node), *self.fills(node)})

    def fills(self, node: str) -> list[int]:
        """Return the partitions in which a node gains a slot that may have fragments."""
        return self._fills.get(node, [])

    @cached_property
    def _fills(self) -> dict[str, list[int]]:
        found: dict[str, list[int]] = {}
        for partition, old in enumerate(self.ring.holders if self.step is Step.MOVING else ()):
            for node in {new for new, was in zip(self.newest.holders[partition], old, strict=True) if new != was}:
                found.setdefault(node, []).append(partition)
        return found

    def copy_pulls(self, node: str) -> list[int]:
        """Return the partitions whose records and whole copies a node must pull."""
        if self.step is not Step.MOVING:
            return []
        owners = enumerate(self.newest.owners)
        return [partition for partition, new in owners if node in new and len(self.writers(partition)) > 1]

    def sources(self, partition: int) -> Collection[str]:
        """Return the nodes that a partition is pulled from."""
        return self.newest.zones.keys() if self.is_recovery else self.ring.owners[partition]

    def gains(self, node: str) -> list[int]:
        """Return those of its `pulls` in which a node is a new owner or holder, and so fetches all of its part."""
        owned = (partition for partition in self.copy_pulls(node) if node not in self.ring.owners[partition])
        return sorted({*owned, *self.fills(node)})

    def staging(self, change: Change) -> RingState:
        """Return the state with one more change staged.

        Raises RequestInvalid or ChangeRefused if the change is invalid, StagedUnusable if those already staged are.
        """
        if len(self.staged) >= STAGED_MAX:
            raise ChangeRefused(str(change), f"{STAGED_MAX} changes are staged already; commit or clear them")
        self.check_staged()
        self._check((*self.staged, change))
        return replace(self, version=self.version + 1, staged=(*self.staged, change))

    def check_staged(self) -> None:
        """Raise StagedUnusable if the staged changes do not fit the members, which may have changed."""
        try:
            self._check(self.staged)
        except (RequestInvalid, ChangeRefused) as error:
            raise StagedUnusable(error.message) from None

    def _check(self, changes: tuple[Change, ...]) -> None:
        members = changed(self.newest.members, changes)
        n = copies_after(self.newest.n, changes)
        if len(members) < n:
            more = "a node" if n - len(members) == 1 else f"{n - len(members)} more nodes"
            needed = f"{counted(n, 'replica needs', 'replicas need')} {counted(n, 'node')}"
            raise ChangeRefused(str(changes[-1]), f"{needed}; stage {more} to join first")
        check_code(self.newest, changes)

    def renewed(self) -> RingState:
        """Return the same state with the next version, on which a node that lost its votes can vote again."""
        return replace(self, version=self.version + 1)

    def cleared(self) -> RingState:
        """Return the state without staged changes."""
        return replace(self, version=self.version + 1, staged=())

    def moving_to(self, ring: Ring, presented: Mapping[str, bytes] = MappingProxyType({})) -> RingState:
        """Return the state that starts a transition to another ring. Raises RingError during a transition.

        presented: {member: the key it uses}; pinned for those without one. The key of a new member is pinned as staged.
        """
        if self.step is not Step.STABLE:
            raise RingError("a ring change is already under way; wait for its end or cancel it")
        if ring.epoch <= self.epoch_max:
            raise RingError(f"epoch {ring.epoch} was used before; the next one is {self.epoch_max + 1}")
        keys = self.keys.pinning({change.newcomer: change.key for change in self.staged}).pinning(presented)
        return replace(
            self,
            version=self.version + 1,
            step=Step.MOVING,
            next_ring=ring,
            epoch_max=ring.epoch,
            staged=(),
            keys=keys,
            has_raised_n=self.has_raised_n or ring.n > self.ring.n,
            has_used_code=self.has_used_code or bool(ring.holders),
            is_forced=False,
            home=None,
        ).with_wire_for(ring)

    def expelling(self, node: str, presented: Mapping[str, bytes], gossip_salt: bytes) -> RingState:
        """Return the state in which a node is expelled, though it stays a member until a ring change without it.

        presented: {node: the key it uses}; pinned for all others, because from then on the secret alone is not enough.
        gossip_salt: random.
        """
        others = {name: key for name, key in presented.items() if name != node and name in self.nodes}
        keys = self.keys.expelling(node, presented.get(node, NO_KEY), gossip_salt).pinning(others)
        return replace(self, version=self.version + 1, keys=keys)

    def trusting(self, node: str, key: bytes) -> RingState:
        """Return the state in which a node has another key."""
        return replace(self, version=self.version + 1, keys=self.keys.trusting(node, key))

    def cancelled(self) -> RingState:
        """Return the state that cancels a transition. Until the switch, the old owners have all data.

        Raises RingError.
        """
        if self.can_cancel:
            return self._ended_at(self.ring)
        if self.is_recovery:
            raise RingError("a recovery cannot be cancelled: the lost members are expelled")
        raise RingError(
            "no ring change is under way"
            if self.step is Step.STABLE
            else "reads already use the new ring, so it cannot be cancelled; stage the opposite changes instead"
        )

    def advanced(self) -> RingState:
        """Return the state after the next step. Raises RingError if no transition is under way."""
        if self.step is Step.MOVING:
            return replace(self, version=self.version + 1, step=Step.SWITCHED, is_forced=False)
        if self.step is Step.SWITCHED:
            return self._ended_at(self.newest)
        raise RingError("a stable ring has no next step")

    def _ended_at(self, ring: Ring) -> RingState:
        return replace(
            self,
            version=self.version + 1,
            ring=ring,
            step=Step.STABLE,
            next_ring=None,
            is_recovery=False,
            is_forced=False,
            away={node: one for node, one in self.away.items() if node in ring.zones},
            home=self.home if ring.vacated else None,
        )

    def is_known_to_enough(self, knowing: Collection[str], r: int) -> bool:
        """Return whether every read quorum of old owners, in every partition, has a node that knows this version.

        knowing: the nodes that have this version and reject older ones.
        r: the smallest read quorum of the old ring.
        """
        knowing = {*knowing, *self.lost}
        return all(sum(node not in knowing for node in nodes) < r for nodes in self.ring.owners)

    def is_pulled(self, done: Collection[tuple[int, str]], r: int) -> bool:
        """Return whether the new owners and holders have pulled enough data.

        Every read quorum of new owners must contain a node that has pulled the whole partition, and every new holder
        must have its fragments.

        done: the partition and node of each finished pull.
        r: the smallest read quorum of the new ring.
        """
        for partition, new in enumerate(self.newest.owners):
            if len(self.writers(partition)) > 1 and sum((partition, node) not in done for node in new) >= r:
                return False
        return all((partition, node) in done for node, some in self._fills.items() for partition in some)
