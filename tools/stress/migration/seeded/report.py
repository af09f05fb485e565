"""Reads the import's report as an operator would."""

import re
from typing import NamedTuple

_REFUSAL = re.compile(r"^not imported: (.+?)(?: \(version ([^)]+)\))?: (.+)$", re.MULTILINE)


class Refusal(NamedTuple):
    """subject: such as `BUCKET/KEY`, `bucket NAME` or `key ID`. version_id: empty if it names none."""

    subject: str
    version_id: str
    reason: str


def refusals_in(report: str) -> list[Refusal]:
    """Return what was not imported."""
    return [Refusal(*one) for one in _REFUSAL.findall(report)]


def kind_of(reason: str) -> str:
    """Return a reason without its paths, ids and numbers."""
    return re.sub(r"\S*[0-9/]\S*", "_", reason)
