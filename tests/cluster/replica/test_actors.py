"""Actor names of stamps."""

import pytest

from dynafs.cluster.replica.actors import ACTORS_MAX, ActorNames
from dynafs.core.causality import Stamp
from dynafs.errors import TooManyActors

pytestmark = pytest.mark.everyday


def test_actor_name_is_reused_only_while_the_record_covers_its_last_stamp() -> None:
    """An owner stamps under its own name; a fallback whose copy is gone takes a new one."""
    names = ActorNames()
    assert names.name(b"k", Stamp(1, "a"), {}, is_owner=True) == Stamp(1, "a")
    assert names.name(b"k", Stamp(2, "a"), {"a": 1}, is_owner=True) == Stamp(2, "a")
    assert names.name(b"k", Stamp(3, "a"), {"a": 1}, is_owner=True).actor != "a"
    first = names.name(b"f", Stamp(4, "a"), {}, is_owner=False)
    assert first.actor != "a"
    assert names.name(b"f", Stamp(5, "a"), {first.actor: 4}, is_owner=False).actor == first.actor
    assert names.name(b"f", Stamp(6, "a"), {}, is_owner=False).actor not in ("a", first.actor)


def test_actor_names_of_a_record_are_bounded() -> None:
    """A full record only gets stamps under names it contains, or under owners' own names. A rejected write leaves no
    trace."""
    names, full = ActorNames(), {f"a{number}": number for number in range(ACTORS_MAX)}
    assert names.name(b"f", Stamp(1000, "n1-g"), full, is_owner=True).actor == "n1-g"
    with pytest.raises(TooManyActors):
        names.name(b"f", Stamp(1001, "n1-g"), full, is_owner=True)
    with pytest.raises(TooManyActors):
        names.name(b"other", Stamp(1001, "n1-g"), full, is_owner=False)
    assert names.is_covered(b"other", {})
    assert not names.is_covered(b"f", full)
    assert names.is_covered(b"f", {**full, "n1-g": 1000})
    assert names.name(b"f", Stamp(1002, "n1-g"), {**full, "n1-g": 1000}, is_owner=False) == Stamp(1002, "n1-g")
