"""The erasure code in plans and in the status of the ring. A `code` is "4+2", or empty for whole copies."""

from dynafs.api.result import Result
from dynafs.api.scalars import Count


class Tolerance(Result, frozen=True):
    """How many zones, or else machines, or else disks can be lost at once, whichever they are, while nothing is
    missing. The census shows whether that is so."""

    zones: Count
    machines: Count
    disks: Count


class PlannedCode(Result, frozen=True):
    """What a plan means for erasure-coded data.

    survives: after the change and the conversion. bytes_before, bytes: what the chunks that a code covers take on all
    disks, estimated. slot_moves: slots of fragments that change their node. effects: sentences, if the code changes.
    """

    code_before: str
    code: str
    survives_before: Tolerance
    survives: Tolerance
    bytes_before: Count
    bytes: Count
    slot_moves: Count
    effects: list[str]


class CodeStatus(Result, frozen=True):
    """The code of a ring, and the conversion of stored data.

    is_converted: no node found anything left in its latest run. left_bytes: of the replicas or fragments that wait, on
    all disks; null until every node has counted its own. left_s: at the slowest node, null if unknown. waits: what
    holds the conversion up, in words.
    """

    code: str
    survives: Tolerance
    is_converted: bool
    left_bytes: Count | None
    left_s: Count | None
    waits: list[str]
