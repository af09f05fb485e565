"""Logs failures of optional system calls. A sandbox may refuse them, which would otherwise go unnoticed."""

import ctypes
import errno

from dynafs.local.observe.events import get_logger

_logged: set[str] = set()


def note_failure(call: str) -> None:
    """Log the first failure of a call, which this thread has just made through ctypes with `use_errno`."""
    if call not in _logged:
        _logged.add(call)
        number = ctypes.get_errno()
        get_logger().warning("syscall.failed", call=call, error=errno.errorcode.get(number, number))
