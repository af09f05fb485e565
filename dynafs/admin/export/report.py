"""The lines of an export's report."""

from typing import Literal

import msgspec

Outcome = Literal["exported", "renamed", "skipped", "marker", "incomplete", "warning", "finished"]


class Entry(msgspec.Struct, frozen=True, omit_defaults=True):
    """What became of one file, or a statement about the whole export.

    name: BUCKET/PATH. file: where it was written, relative to the target. partitions: those without an owner.
    version_id: empty in an unversioned bucket. A "marker" is a delete marker, for which nothing is written.
    """

    outcome: Outcome
    name: str = ""
    reason: str = ""
    file: str = ""
    size_bytes: int = 0
    content_type: str = ""
    metadata: dict[str, str] = {}
    partitions: list[int] = []
    version_id: str = ""
