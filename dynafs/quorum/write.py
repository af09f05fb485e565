"""The write fold: turns acks and failures into a verdict."""

from collections.abc import Sequence
from itertools import chain

from dynafs.quorum.policy import QuorumPolicy, Verdict


class WriteFold:
    """Counts the acks of one write. During a ring change there are two sets of owners and w of each must ack; a node in
    both sets counts in both.

    Invariant: every target is in exactly one of `waiting`, `acked` and `failed`.
    """

    __slots__ = ("_needed", "_sets", "_waiting", "acked", "failed", "w")

    def __init__(self, w: int, *sets: Sequence[str], needed: Sequence[int] = ()) -> None:
        """sets: one or more sets of owners. needed: acks for each set, if they differ; w is then the highest."""
        for owners in sets:
            assert len(set(owners)) == len(owners)
        self.w, self._needed = w, needed
        self._sets = list(map(list, sets))
        self._waiting = dict.fromkeys(chain(*sets))
        #: nodes that have stored the write durably, in the order of their acks
        self.acked: list[str] = []
        #: {node: error code}
        self.failed: dict[str, str] = {}

    @classmethod
    def of(cls, policy: QuorumPolicy, sets: Sequence[Sequence[str]]) -> "WriteFold":
        """Return the fold of a strong write. sets: all owners in each ring, so that their number is the ring's n."""
        if len(sets) == 1:
            return cls(policy.at(len(sets[0])).w, sets[0])
        needed = [policy.at(len(owners)).w for owners in sets]
        return cls(max(needed), *sets, needed=needed)

    def add_target(self, node: str) -> None:
        """Let one more node ack: a fallback for an owner."""
        if node not in self.acked and node not in self.failed:
            self._waiting[node] = None
            for owners in self._sets:
                owners.append(node)

    def add_ack(self, node: str) -> None:
        """Count the node's ack: it has stored the write durably. Duplicate acks are ignored."""
        if node in self._waiting:
            del self._waiting[node]
            self.acked.append(node)

    def add_failure(self, node: str, code: str) -> None:
        """Count the node as failed unless it has acked already."""
        if node in self._waiting:
            del self._waiting[node]
            self.failed[node] = code

    @property
    def waiting(self) -> tuple[str, ...]:
        """Nodes that have neither acked nor failed."""
        return tuple(self._waiting)

    @property
    def verdict(self) -> Verdict:
        """MET at w acks in every set, LOST as soon as one set can no longer reach w."""
        if len(self._sets) == 1:
            # Fast path: without a ring change there is a single set, and all targets belong to it.
            if len(self.acked) >= self.w:
                return Verdict.MET
            return Verdict.LOST if len(self.acked) + len(self._waiting) < self.w else Verdict.PENDING
        is_met = True
        for owners, needed in zip(self._sets, self._needed or [self.w] * len(self._sets), strict=True):
            acked = sum(node in owners for node in self.acked)
            if acked < needed:
                is_met = False
                if acked + sum(node in owners for node in self._waiting) < needed:
                    return Verdict.LOST
        return Verdict.MET if is_met else Verdict.PENDING

    @property
    def is_settled(self) -> bool:
        """Whether every target has acked or failed."""
        return not self._waiting
