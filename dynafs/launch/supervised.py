"""A node's end of the socket to its machine's supervisor, which is its standard input."""

import asyncio
import os
from collections.abc import Callable

import msgspec

from dynafs.admin.ring_changes.local_nodes import LocalNode
from dynafs.errors import DynafsError, RingChanged
from dynafs.local.observe.events import get_logger
from dynafs.local.observe.failures import BRIEF, REPEATED, count_failure, end_failures
from dynafs.local.observe.service_manager import SUPERVISOR_FD
from dynafs.services import Services

MESSAGE_SIZE_BYTES_MAX = 1 << 16
GROWTH = "bring the new disks of its machine into the ring"


class SupervisorLink:
    """Receives the machine's nodes, which the supervisor sends regularly, and notices its end."""

    def __init__(self, stop: Callable[[], None]) -> None:
        """Start listening to the supervisor.

        stop: called if the supervisor is killed. A node that kept running would lock its successor out of the disk.
        """
        self._stop = stop
        self._latest = b""
        self._has_news = asyncio.Event()
        asyncio.get_running_loop().add_reader(SUPERVISOR_FD, self._read)

    def _read(self) -> None:
        try:
            message = os.read(SUPERVISOR_FD, MESSAGE_SIZE_BYTES_MAX)
        except BlockingIOError:
            return
        except OSError:
            message = b""
        if message:
            self._latest = message
            self._has_news.set()
        else:
            asyncio.get_running_loop().remove_reader(SUPERVISOR_FD)
            self._stop()

    async def admit_local_nodes(self, services: Services) -> None:
        """Bring new nodes of the machine into the ring, until cancelled."""
        logged = ""
        while await self._has_news.wait():
            self._has_news.clear()
            try:
                await services.local_nodes.admit(msgspec.json.decode(self._latest, type=list[LocalNode]))
                end_failures(GROWTH)
            except DynafsError as error:
                # Else the status would advise waiting for the machine's start.
                advice = f"let the new disks join: {error.message}"
                count_failure(GROWTH, error.code, REPEATED._replace(duration_min=BRIEF), advice)
                if error.message != logged and not isinstance(error, RingChanged):
                    logged = error.message
                    get_logger().warning("machine.growth_delayed", reason=logged)
