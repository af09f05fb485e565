"""The operations, each as a generator: it yields a message for all owners, and gets the replies that came in time."""

from collections.abc import Callable, Generator, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from dynafs.core.causality import Stamp
from dynafs.core.causality.lineage import Effect, Lineage, lineage_above
from tests.suites.model.owner import ZERO, Held, Kind, Message, Owner, Refusal, Version, planted
from tests.suites.model.ring import Replies

#: Attempts of one conditional write, and of one read.
DECISIONS_MAX, READS_MAX = 12, 8
#: Entries of a lineage. The nodes keep more; few of them make the model cut lineages often.
LINEAGE_MAX = 3


class Result(NamedTuple):
    """The result of an operation. what: done, refused (the condition failed), value or unknown."""

    what: str
    value: int = 0


DONE, REFUSED, UNKNOWN = Result("done"), Result("refused"), Result("unknown")
Step = Generator[Message, Replies, Result]
#: Value that stands -> the value to write, or the result if nothing is to be written.
Rule = Callable[[int], int | Result]


class Clocks:
    """One clock for each coordinator, apart by their skews."""

    def __init__(self, skews: Sequence[int]) -> None:
        self.now, self._count, self._skews = 0, 0, skews

    def above(self, stamps: Sequence[Stamp], me: int) -> Stamp:
        """Return a new stamp above all given ones."""
        self._count += 1
        time = max(self.now // 4 + self._skews[me], *(stamp.time + 1 for stamp in stamps))
        return Stamp(time, f"{me}.{self._count:04}")

    def highest(self) -> Stamp:
        """Return a stamp above all that the clocks make at this time."""
        return Stamp(self.now // 4 + max(self._skews) + 1, "")


@dataclass
class Attempts:
    """The stamps under which an operation was offered. learned: made after asking R owners. unlearned: in one round."""

    learned: set[Stamp] = field(default_factory=set)
    unlearned: set[Stamp] = field(default_factory=set)

    @property
    def all(self) -> set[Stamp]:
        """All stamps."""
        return self.learned | self.unlearned

    def effect(self, lineage: Lineage, *, is_blind: bool) -> Effect:
        """Return whether one of them took effect below a version."""
        if not self.all or "no-lineage" in planted:
            return Effect.NOT_TAKEN
        effect = lineage.effect(self.all)
        if effect is Effect.CUT and "cut-lineage-passes" in planted:
            effect = Effect.HIDDEN
        if effect is Effect.HIDDEN and is_blind:
            # It may be taken to stand just before the blind write above it, unless its stamp could be too old for that.
            behind = self.all if "unlearned-stands-before" in planted else self.learned
            if behind and lineage.floor >= min(behind):
                return Effect.TAKEN
        return effect


def _newest(replies: Sequence[Held]) -> Version:
    """Return the newest version of these owners, with all that any of them has seen."""
    newest = max((one.version for one in replies), key=lambda version: version.stamp)
    return newest._replace(context=newest.context.union(*(one.version.context for one in replies)))


class Coordinator:
    """The coordinator of one operation. me: its number among the nodes."""

    def __init__(self, me: int, clocks: Clocks) -> None:
        self._me, self._clocks = me, clocks

    def decide(self, rule: Rule, attempts: Attempts, *, is_blind: bool = False, needs_new_stamp: bool = False) -> Step:
        """Prepare, judge what stands, accept; again while others are in the way. needs_new_stamp: accept in any
        case."""
        above: list[Stamp] = [ZERO]
        for _ in range(DECISIONS_MAX):
            stamp = self._clocks.above([*above, *attempts.all], self._me)
            promises = yield Message(Kind.PREPARE, Version(stamp, 0))
            above = [stamp]
            if not promises.promised:
                seen = (yield Message(Kind.QUERY)).seen
                above += [one for held in seen for one in (held.version.stamp, held.promised)]
                continue
            newest = _newest(promises.promised)
            is_held = promises.is_held(newest.stamp) and not needs_new_stamp
            lineage = lineage_above(newest.stamp, newest.lineage, LINEAGE_MAX)
            effect = attempts.effect(lineage, is_blind=is_blind)
            if effect in (Effect.HIDDEN, Effect.CUT):
                return UNKNOWN
            wanted = DONE if effect is Effect.TAKEN else rule(newest.value)
            if isinstance(wanted, Result):
                is_last = effect is Effect.TAKEN or not attempts.all or newest.stamp > max(attempts.all)
                if (is_held and is_last) or (wanted is not DONE and "refusal-writes-nothing" in planted):
                    return wanted
                again = yield Message(Kind.ACCEPT, Version(stamp, newest.value, lineage, newest.context))
                if again.is_stored:
                    return wanted
                continue
            attempts.learned.add(stamp)
            if (yield Message(Kind.ACCEPT, Version(stamp, wanted, lineage, newest.context))).is_stored:
                return DONE
        return UNKNOWN

    def settle(self) -> Step:
        """Accept what stands once more, above all promises."""
        return (yield from self.decide(lambda value: Result("value", value), Attempts(), needs_new_stamp=True))

    def write(self, value: int) -> Step:
        """Write in two rounds."""
        replies = yield Message(Kind.QUERY)
        if replies.count(Refusal.OUTDATED):
            replies = yield Message(Kind.QUERY)
        if not (held := replies.held):
            return UNKNOWN
        stamp = self._clocks.above([time for one in held for time in (one.version.stamp, one.promised)], self._me)
        if (yield Message(Kind.STORE, Version(stamp, value, None, _newest(held).context))).is_stored:
            return DONE
        return (yield from self.decide(lambda _: value, Attempts({stamp}), is_blind=True))

    def write_at_once(self, value: int, own: Owner) -> Step:
        """Write in one round, else in two."""
        stamp = self._clocks.above([own.version.stamp, own.promised], self._me)
        replies = yield Message(Kind.MUST_BE_NEWEST, Version(stamp, value, None, own.version.context))
        if replies.is_stored:
            return DONE
        refused = replies.count(Refusal.NEWER)
        if "promise-counts-as-newer" in planted:
            refused += replies.count(Refusal.PROMISED)
        if "restamp-after-silence" in planted:
            refused += replies.missing
        if refused >= replies.quorum.of(replies.view.readers).w:
            return (yield from self.write(value))
        return (yield from self.decide(lambda _: value, Attempts(set(), {stamp}), is_blind=True))

    def swap(self, expected: int, value: int) -> Step:
        """Write if the file has the expected value."""
        if "check-then-write" in planted:
            found = yield from self.read()
            return (yield from self.write(value)) if found == Result("value", expected) else REFUSED
        return (yield from self.decide(lambda held: value if held == expected else REFUSED, Attempts()))

    def read(self) -> Step:
        """Read the value."""
        repair = Kind.STORE if "repaired-below-newer" in planted else Kind.MUST_BE_NEWEST
        for _ in range(READS_MAX):
            found = yield Message(Kind.QUERY)
            if found.count(Refusal.OUTDATED):
                continue
            if not found.held:
                return UNKNOWN
            newest = _newest(found.seen)
            quorum = found.quorum.of(found.view.readers)
            if newest.stamp == ZERO and quorum.readers < quorum.w and len(found.view.writers) == 1:
                return Result("value", 0)  # a file that never existed needs no W holders
            if found.is_held(newest.stamp) or (repaired := (yield Message(repair, newest))).is_stored:
                return Result("value", newest.value)
            if repaired.count(Refusal.PROMISED):
                return (yield from self.decide(lambda value: Result("value", value), Attempts()))
        return UNKNOWN
