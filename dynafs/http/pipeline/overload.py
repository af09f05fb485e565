"""Refusals for lack of capacity, as they count against the health of this node."""

from dynafs.local.observe.failures import BRIEF, REPEATED, count_failure

#: A short burst is what a 503 is for, and clients retry.
_LOAD = REPEATED._replace(quiet=BRIEF, duration_min=BRIEF)


def count_overload() -> None:
    """Count a request or connection that was refused for lack of capacity."""
    advice = "raise the limit that the clients' errors name, or send it fewer requests at a time"
    count_failure("keep up with its clients", "it refuses them as overloaded", _LOAD, advice)
