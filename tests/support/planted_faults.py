"""Faults and older behaviour that tests plant in real nodes."""

import msgspec

from dynafs.healing.compaction import Compactor
from dynafs.operations.node_health import HealthSurvey
from dynafs.ports import Answer


def report_like_wire_7(monkeypatch):
    """Have nodes leave out of their health what those of wire version 7 do not know."""

    def without_fact(self, request):
        answer = serve(self, request)
        health = msgspec.msgpack.decode(answer.body)
        del health["blocked_rebuild"]
        return Answer(answer.message, msgspec.msgpack.encode(health))

    serve = HealthSurvey._serve
    monkeypatch.setattr(HealthSurvey, "_serve", without_fact)


def compact_every_segment(monkeypatch):
    monkeypatch.setattr(Compactor, "_looks_mostly_dead", lambda *_: True)
