"""Notifications for systemd's `Type=notify`; see sd_notify(3). Nothing is sent without NOTIFY_SOCKET.

A node of a machine sends the same messages to its supervisor instead.

READY=1 means that the node has done all it can do alone. Waiting for a quorum would make the start timeout kill a node
whose peers are merely late; the status line and `/readyz` tell whether it serves.
"""

import asyncio
import os
import socket
import time
from collections.abc import Callable
from contextlib import suppress

#: Opening the store may have to index a whole disk again.
START_S_MAX = 7 * 86_400
STATUS_EVERY_S = 0.25
REST_EVERY_S = 1.0
OPENING = "opening the data directory"
SEEKING = "waiting for a seed"
UNSTAGED = "waiting to be staged"
FOUNDING = "setting up the copies of a new machine"
#: Set by a supervisor to the number of its nodes.
SUPERVISED_VARIABLE = "DYNAFS_SUPERVISED"
#: The supervisor's socket is then the node's standard input.
SUPERVISOR_FD = 0


def is_supervised() -> bool:
    """Return whether this process is a node of a machine."""
    return bool(os.environ.get(SUPERVISED_VARIABLE))


def supervised_count() -> int:
    """Return how many nodes were started together with this one, itself included."""
    count = os.environ.get(SUPERVISED_VARIABLE, "")
    return max(int(count), 1) if count.isdecimal() else 1


class StatusReporter:
    """Reports the start, and each change of the status."""

    def __init__(self) -> None:
        _notify(f"EXTEND_TIMEOUT_USEC={START_S_MAX * 1_000_000}", f"STATUS={OPENING}")
        self._is_started = False
        self._reported = ""

    def report(self, status: str) -> None:
        """Tell the service manager of a changed status.

        The first status that is neither empty nor FOUNDING also reports that the node has started.
        """
        if status == FOUNDING:
            if status != self._reported and _notify(f"STATUS={status}"):
                self._reported = status
        elif status not in ("", self._reported):
            self._is_started = self._is_started or _notify("READY=1")
            if self._is_started and _notify(f"STATUS={status}"):
                self._reported = status


async def report_status(status: Callable[[], str]) -> None:
    """Report the start and each change of the status, until cancelled.

    status: returns the node's status, which is empty while the node starts.
    """
    if not (os.environ.get("NOTIFY_SOCKET") or is_supervised()):
        return
    reporter = StatusReporter()
    while True:
        reporter.report(status())
        await asyncio.sleep(STATUS_EVERY_S)


async def report_rest(is_resting: Callable[[], bool]) -> None:
    """Keep telling the supervisor whether this node leaves its disk alone, until cancelled."""
    while is_supervised():
        _notify(f"RESTING={is_resting():d}")
        await asyncio.sleep(REST_EVERY_S)


def report_end(*, is_restart: bool) -> None:
    """Report a shutdown. A restart in place counts as a reload: after STOPPING=1, systemd would kill the process."""
    if is_restart:
        _notify("RELOADING=1", f"MONOTONIC_USEC={time.monotonic_ns() // 1000}", "STATUS=restarting")
    else:
        _notify("STOPPING=1", "STATUS=stopping")


def _notify(*lines: str) -> bool:
    """Return whether the message was sent."""
    if is_supervised():
        with suppress(OSError):
            return os.write(SUPERVISOR_FD, "\n".join(lines).encode()) > 0
    elif address := os.environ.get("NOTIFY_SOCKET"):
        target = "\0" + address[1:] if address.startswith("@") else address
        with suppress(OSError), socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
            sender.sendto("\n".join(lines).encode(), socket.MSG_DONTWAIT, target)
            return True
    return False
