"""Remembers the events that explain a node's orphans, so that the backstop does not take them for an unnoticed loss.

A reference with a time is explained by a loss that an operator has accepted since. A *guessed* reference, such as that
of a chunk which a start finds in a segment, has no time. So the node counts how many of those it can explain, and
lowers that number as they go. An explained orphan still stays for its week.
"""

from functools import partial

import msgspec

from dynafs.cluster.membership.facts import put_fact_soon
from dynafs.cluster.membership.lost_writes import LostWrites
from dynafs.local.ports import Clock, Store
from dynafs.local.ports.rows import GAP_FACT, Gap
from dynafs.local.storage.index.stored import decode_stored

CAUSES_FACT = "orphan_causes"


class Causes(msgspec.Struct, frozen=True):
    """What explains orphans on one node.

    accepted_ms: when an operator last accepted a loss of any member.
    own_accepted_ms: the same for this node.
    guesses: how many guessed references come from interrupted uploads, or from before this node's loss was accepted.
    is_rebuilt: the index has lost records, so guessed references may be the dead space of its segments.
    """

    accepted_ms: int = 0
    own_accepted_ms: int = 0
    guesses: int = 0
    is_rebuilt: bool = False


class KnownCauses:
    """Keeps the `Causes` of one node in its store."""

    def __init__(self, store: Store, lost_writes: LostWrites, clock: Clock) -> None:
        self._clock = clock
        self._store = store
        self._lost_writes = lost_writes
        if stored := store.fact(CAUSES_FACT):
            self.now: Causes = decode_stored("causes of orphans", partial(msgspec.json.decode, type=Causes), stored)
        else:
            self.now = Causes(is_rebuilt=Gap.stored_in(store.fact(GAP_FACT)) is not Gap.NONE)
        self._counted_chunks = 0
        self.note_interrupted()
        self._correct_date()

    def note_loss(self) -> None:
        """Note that the disk was found to be lost or outdated."""
        if self._lost_writes.has_lost_records:
            self._change(is_rebuilt=True)

    def note_interrupted(self) -> None:
        """Add the chunks of interrupted uploads that the store has found since the last call."""
        total = self._store.progress.interrupted_chunks
        self._change(guesses=self.now.guesses + total - self._counted_chunks)
        self._counted_chunks = total

    def note_accepted(self, accepted_ms: int) -> None:
        """Note when a member's loss was accepted. That member may leave before the orphans do."""
        # The member reports a future date again, until its clock is corrected or the date has come.
        if self.now.accepted_ms < accepted_ms <= self._clock.wall_ms():
            self._change(accepted_ms=accepted_ms)

    def last_accepted_ms(self) -> int:
        """Return when a loss of any member was last accepted, which is never later than the present."""
        own_ms = self._lost_writes.accepted_ms
        if own_ms != self.now.own_accepted_ms:
            self._change(accepted_ms=max(self.now.accepted_ms, own_ms))
        self._correct_date()
        return self.now.accepted_ms

    def _correct_date(self) -> None:
        """Replace a date from a fast clock for good, or it would explain every loss until then."""
        self._change(accepted_ms=min(self.now.accepted_ms, self._clock.wall_ms()))

    def note_queued(self, guesses: int) -> None:
        """Note how many guessed references the whole queue has, so that an old event explains no later ones."""
        accepted_ms = self._lost_writes.accepted_ms
        if accepted_ms != self.now.own_accepted_ms:
            self._change(accepted_ms=self.last_accepted_ms(), own_accepted_ms=accepted_ms, guesses=guesses)
        self._change(guesses=min(self.now.guesses, guesses), is_rebuilt=self.now.is_rebuilt and guesses > 0)

    def _change(self, **fields: int) -> None:
        changed = msgspec.structs.replace(self.now, **fields)
        if changed != self.now:
            self.now = changed
            put_fact_soon(self._store, CAUSES_FACT, msgspec.json.encode(changed))
