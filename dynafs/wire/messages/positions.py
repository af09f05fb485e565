"""Messages by which nodes remember how far each other's disks have got. A position is (run, commits)."""

from dynafs.wire.messages.message import Message, Question


class KnownPosition(Message, frozen=True):
    """yours: what the replying node now remembers of the caller's disk. mine: the position of its own disk.
    generation: see `ReportPosition`."""

    yours: tuple[str, int] | None
    mine: tuple[str, int] | None
    generation: str = ""


class ReportPosition(Question[KnownPosition], frozen=True):
    """Remember this position of the caller's disk.

    replaces: a position from another run that the caller has checked, and that may therefore be forgotten.
    is_stopping: reply with a new position of your own, after storing the caller's.
    generation: of the sender's data directory; empty until that is refilled, and before wire version 9.
    """

    position: tuple[str, int] | None
    replaces: tuple[str, int] | None = None
    is_stopping: bool = False
    generation: str = ""
