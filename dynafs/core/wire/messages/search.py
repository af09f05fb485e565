"""Messages of searches."""

from typing import ClassVar

from dynafs.core.files.criteria import Criteria, Place
from dynafs.core.wire.messages.message import Count, Message, Question


class Nominees(Message, frozen=True):
    """The reply to `Nominate`. The body is [(path, listing row)].

    last: the path up to which the node has searched, None for the end.
    searched: the number of rows up to there.
    next_best: in a sorted search, the place of the best match that it has left out.
    """

    since: ClassVar[int] = 14

    last: str | None
    searched: Count
    next_best: Place | None = None


class Nominate(Question[Nominees], frozen=True):
    """Search the next listing rows after a path, as many as the node sees fit, and return those that match.

    bucket: what the rows' keys begin with. It may also name the marker rows or the trash of a bucket.
    limit, size_bytes_max: of the reply. A sorted search returns the best rows, and any other ends there.
    worst: only rows up to this place match, and they count as unsorted.
    ring_version: see `ReadRecord`.
    """

    since: ClassVar[int] = 14

    bucket: str
    prefix: str
    after: str
    criteria: Criteria
    limit: Count
    worst: Place | None = None
    size_bytes_max: Count = 0
    ring_version: int = 0

    @property
    def is_sorted(self) -> bool:
        """Whether it asks for the best rows rather than the first."""
        return self.criteria.sort is not None and self.worst is None
