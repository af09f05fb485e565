"""A limit on the steps in which the mirror compares the patterns of policies."""

from dynafs.mirror.s3 import value_classes


def limit_steps(monkeypatch, limit):
    def counted(places, past_stars=value_classes._past_stars):
        nonlocal steps
        steps += len(state := past_stars(places))
        assert steps < limit
        return state

    steps = 0
    monkeypatch.setattr(value_classes, "_past_stars", counted)
