"""What a request has done and holds so far.

Rule: a request gets one `Progress` when it begins. A fall-back passes it on to the general path, which parses the
request again, but neither dates, counts nor invites it again. Whatever has to outlast a fall-back belongs here, unless
the connection has it: that stays busy, and keeps the dates of a write (`dating`).
"""

import msgspec

from dynafs.cluster.admission.reservation import Reservation


class Progress(msgspec.Struct):
    """The state of one request, on whichever path it is. Creating it takes no Python function call.

    began_s, began_unix_s: when the request began, on the monotonic clock and on the wall clock.
    queued_s: how long it has waited for turns on the fast path.
    is_rate_counted: whether the rate limits have counted it.
    is_invited: whether the fast path has sent 100 Continue.
    is_last: whether the connection has to end with the response.
    memory: covers the body that the fast path has buffered, until either path reads it.
    """

    request_id: str
    began_s: float
    began_unix_s: float
    queued_s: float = 0.0
    is_rate_counted: bool = False
    is_invited: bool = False
    is_last: bool = False
    memory: Reservation | None = None

    def release_memory(self) -> None:
        """Release the memory of the buffered body, if any. Its reader reserves what it keeps."""
        if self.memory is not None:
            self.memory.release()
            self.memory = None
