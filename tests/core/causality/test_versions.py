"""Every small version set, against a model that lists the writes which a replica has seen and those it has replaced."""

from dataclasses import dataclass
from itertools import product

import pytest

from dynafs.core.causality import Stamp, VersionSet
from dynafs.core.causality.version_set import ENTRY_SIZE_BYTES, covers, join

pytestmark = pytest.mark.everyday

STAMPS = [Stamp(0, "b"), Stamp(1, "a"), Stamp(2, "b"), Stamp(3, "a")]


@dataclass(frozen=True)
class Write:
    stamp: Stamp


def states():
    """Yield each (seen, replaced). A replica that has seen a write has also seen the earlier ones of its actor."""
    for fates in product(("unseen", "current", "replaced"), repeat=len(STAMPS)):
        fate_of = dict(zip(STAMPS, fates, strict=True))
        seen = {stamp for stamp in STAMPS if fate_of[stamp] != "unseen"}
        if all(one in seen for one, later in product(STAMPS, seen) if one.actor == later.actor and one < later):
            yield seen, {stamp for stamp in seen if fate_of[stamp] == "replaced"}


def set_of(seen, replaced):
    context = dict(sorted((stamp.actor, stamp.time) for stamp in seen))
    return VersionSet(context, tuple(map(Write, sorted(seen - replaced, reverse=True))))


def test_merge_unites_what_both_have_seen_and_replaced():
    """As a union of sets, it is commutative, associative and idempotent."""
    for (seen, replaced), (other_seen, other_replaced) in product(states(), repeat=2):
        one, other = set_of(seen, replaced), set_of(other_seen, other_replaced)
        expected = set_of(seen | other_seen, replaced | other_replaced)
        assert one.merge(other) == expected
        assert list(join(one.context, other.context).items()) == list(expected.context.items())
        assert one.absorbs(other) == (expected == one)


def test_set_knows_what_it_has_seen_and_which_write_is_the_last():
    for seen, replaced in states():
        one = set_of(seen, replaced)
        last = max(seen - replaced, default=None)
        assert {stamp for stamp in STAMPS if covers(one.context, stamp)} == seen
        assert one.time_max == (max(seen).time if seen else 0)
        assert one.newest == (Write(last) if last else None)
        assert one.last_writer_wins() == set_of(seen, seen - {last})


def test_write_replaces_everything_seen():
    for seen, replaced in states():
        for stamp in set(STAMPS) - seen:
            written = set_of(seen, replaced).write(Write(stamp))
            assert written == set_of(seen | {stamp}, seen)
            assert list(written.context) == sorted(written.context)


def test_shown_context_takes_the_current_writers_and_then_the_latest_that_fit():
    by_priority = {"c": 2, "e": 1, "a": 9, "ü" * 10: 8, "d": 7, "b": 7}
    one = VersionSet.of(by_priority, [Write(Stamp(1, "e")), Write(Stamp(2, "c"))])
    for size_bytes_max in range(130):
        expected = []
        for actor in by_priority:
            names = [*expected, actor]
            if len("".join(names).encode()) + (len(names) + 1) * ENTRY_SIZE_BYTES <= size_bytes_max:
                expected = names
        assert list(one.shown_context(size_bytes_max).items()) == [
            (name, by_priority[name]) for name in sorted(expected)
        ]
