"""Reads the import's report as an operator would."""

import re
from typing import NamedTuple

_LINE = r"^{}: (.+?)(?: \(version ([^)]+)\))?: (.+)$"


class Line(NamedTuple):
    """subject: such as `BUCKET/KEY`, `bucket NAME` or `key ID`. version_id: empty if it names none."""

    subject: str
    version_id: str
    text: str


class Report(NamedTuple):
    """What was not imported, and what the operator should know."""

    refusals: list[Line]
    notes: list[Line]


def parse_report(text: str) -> Report:
    """Return the refusals and notes in a report."""

    def lines(mark: str) -> list[Line]:
        return [Line(*one) for one in re.findall(_LINE.format(mark), text, re.MULTILINE)]

    return Report(lines("not imported"), lines("note"))


def kind_of(reason: str) -> str:
    """Return a reason without its paths, ids and numbers."""
    return re.sub(r"\S*[0-9/]\S*", "_", reason)
