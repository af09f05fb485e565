"""The sockets of a shared port, of which a machine's supervisor holds duplicates.

A process that waits for a hung disk cannot close its sockets, not even on SIGKILL, and would keep getting connections.
"""

import os
import socket
from collections.abc import Sequence
from contextlib import suppress

from dynafs.local.observe.service_manager import SUPERVISOR_FD, is_supervised


def lend(sockets: Sequence[socket.socket]) -> None:
    """Send listening sockets or a beacon to the supervisor, if there is one. `retire` them before closing them."""
    if is_supervised():
        with suppress(OSError), socket.socket(fileno=os.dup(SUPERVISOR_FD)) as link:
            for one in sockets:
                socket.send_fds(link, [b"FDSTORE=1"], [one.fileno()])


def retire(lent: socket.socket) -> None:
    """Make a socket refuse connections, in every process that has it."""
    with suppress(OSError):
        if lent.family == socket.AF_UNIX:
            # Only its peer may connect to a connected datagram socket.
            lent.connect(lent.getsockname())
        else:
            lent.shutdown(socket.SHUT_RD)


def is_retired(lent: socket.socket) -> bool:
    """Return whether any process has retired the socket."""
    if lent.family != socket.AF_UNIX:
        return not lent.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN)
    with suppress(OSError):
        return bool(lent.getpeername())
    return False
