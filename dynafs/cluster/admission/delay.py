"""How code that makes a request wait tells the request's API, which can keep the client from timing out."""

from collections.abc import Callable
from contextvars import ContextVar

#: A request that has waited this long for memory or peers counts as delayed.
DELAY_S = 4.0

#: Called when the current request may take long. Further calls have no effect.
on_delay: ContextVar[Callable[[], None]] = ContextVar("on_delay", default=lambda: None)
