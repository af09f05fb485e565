"""The linearizability checker: histories that must pass and histories that must fail."""

import pytest

from dynafs.sim.checks.linearizability import Operation, is_linearizable

pytestmark = pytest.mark.everyday

INF = float("inf")


def ops(*rows: tuple) -> list[Operation]:
    return [Operation(*row) for row in rows]


@pytest.mark.parametrize(
    "history",
    [
        ops(("read", None, 0, 1)),
        ops(("write", "a", 0, 1), ("read", "a", 2, 3)),
        ops(("write", "a", 0, 3), ("read", None, 1, 2), ("read", "a", 4, 5)),
        ops(("write", "a", 0, 3), ("read", "a", 1, 2)),
        ops(("write", "a", 0, INF), ("read", None, 1, 2), ("read", "a", 3, 4)),
        ops(("write", "a", 0, INF), ("read", None, 1, 2), ("read", None, 3, 4)),
        ops(("write", "a", 0, 5), ("write", "b", 0, 5), ("read", "b", 6, 7), ("read", "b", 8, 9)),
        ops(("write", "a", 0, 1), ("write", None, 2, 3), ("read", None, 4, 5)),
        ops(("swap", "a", 0, 1, None), ("swap", "b", 2, 3, "a"), ("read", "b", 4, 5)),
        ops(("swap", "a", 0, 5, None), ("refusal", "b", 0, 5, None), ("read", "a", 6, 7)),
        ops(("swap", "a", 0, INF, None), ("refusal", "b", 2, 3, None), ("read", "a", 4, 5)),
        ops(("swap", "a", 0, INF, None), ("swap", "b", 2, 3, None), ("read", "b", 4, 5)),
        ops(("write", "a", 0, 9), ("write", "b", 0, 9), ("swap", "c", 0, 9, "a"), ("read", "b", 10, 11)),
    ],
)
def test_histories_of_a_register_pass(history: list[Operation]) -> None:
    """Histories of an atomic register are accepted."""
    assert is_linearizable(history)


@pytest.mark.parametrize(
    "history",
    [
        ops(("write", "a", 0, 1), ("read", None, 2, 3)),
        ops(("write", "a", 0, 1), ("write", "b", 2, 3), ("read", "a", 4, 5)),
        ops(("write", "a", 0, 9), ("read", "a", 1, 2), ("read", None, 3, 4)),
        ops(("write", "a", 0, INF), ("read", "a", 1, 2), ("read", None, 3, 4)),
        ops(("write", "a", 0, 5), ("write", "b", 0, 5), ("read", "a", 6, 7), ("read", "b", 8, 9)),
        ops(("write", "a", 0, 1), ("write", None, 2, 3), ("read", "a", 4, 5)),
        ops(("read", "a", 0, 1)),
        ops(("swap", "a", 0, 5, None), ("swap", "b", 0, 5, None)),
        ops(("write", "a", 0, 1), ("swap", "b", 2, 3, None)),
        ops(("refusal", "a", 0, 1, None)),
        ops(("write", "a", 0, 1), ("refusal", "b", 2, 3, "a")),
        ops(
            ("write", "a", 0, 1),
            ("write", "b", 2, 9),
            ("swap", "c", 2, 9, "a"),
            ("read", "c", 10, 11),
            ("read", "b", 12, 13),
        ),
    ],
)
def test_histories_no_register_could_make_fail(history: list[Operation]) -> None:
    """Lost writes, stale reads, flips back, resurrected deletes and two winners of one condition are found."""
    assert not is_linearizable(history)
