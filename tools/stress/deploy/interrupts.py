"""Signals that end a run. None of them may leave a cgroup or a loop device behind."""

import signal
from collections.abc import Iterator
from contextlib import contextmanager

SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


def raise_on_signals() -> None:
    """Make each of the signals raise KeyboardInterrupt, so that the cleanup runs."""
    for number in SIGNALS:
        signal.signal(number, signal.default_int_handler)


@contextmanager
def uninterrupted() -> Iterator[None]:
    """Defer the signals until the block has ended. A signal mask would be inherited by the hosts."""
    received: list[int] = []
    handlers = {one: signal.signal(one, lambda number, _: received.append(number)) for one in SIGNALS}
    try:
        yield
    finally:
        for one, handler in handlers.items():
            signal.signal(one, handler)
        if received:
            raise KeyboardInterrupt
