"""Orphans: chunks that no object lists, and that no recorded delete has released."""

import msgspec

from dynafs.api.result import Result
from dynafs.api.scalars import Count


class NodeOrphans(Result, frozen=True):
    """The orphans of one node. names: of some objects that they were written for.

    left_s: the running time until the last of them is freed, null while they are held.
    """

    node: str
    chunks: Count
    size_bytes: Count
    names: list[str]
    left_s: Count | None


class Orphans(Result, frozen=True):
    """The members that have orphans. is_alarming: they may belong to objects whose records are missing.

    silent: {member that did not answer: why}. preview: identifies these orphans in a request to free them.
    """

    nodes: list[NodeOrphans]
    is_alarming: bool
    silent: dict[str, str]
    preview: str


class OrphanRemoval(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """preview: as in the list of the orphans that are to be deleted permanently."""

    preview: str
