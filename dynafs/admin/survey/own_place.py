"""Where a node's data directory is, and whether it could be erased without harm to another node."""

import asyncio
import os
import socket
from collections.abc import Callable, Collection
from pathlib import Path
from typing import NamedTuple

from dynafs.config import Settings
from dynafs.config.defaults import own_address
from dynafs.local.storage.index_home import index_home_of
from dynafs.local.storage.nesting import why_not_erasable


class Place(NamedTuple):
    """The fields of `Handover` that come from the node's machine."""

    host: str
    address: str
    path: str
    obstacle: str


class OwnPlace:
    """Looks at the data directory of this node."""

    def __init__(self, settings: Settings, neighbours: Callable[[], Collection[str]]) -> None:
        """Keep the settings.

        neighbours: returns the nodes that the machine runs on this node's disk.
        """
        self._settings = settings
        self._neighbours = neighbours
        self._search: asyncio.Task[Place] | None = None

    async def look(self) -> Place:
        """Search the directory. Concurrent callers share a search, so that a hung mount holds only one thread."""
        if self._search is None or self._search.done():
            self._search = asyncio.create_task(asyncio.to_thread(self._look, self._neighbours()))
        return await asyncio.shield(self._search)

    def _look(self, neighbours: Collection[str]) -> Place:
        node = self._settings.node
        data = Path(node.data_dir).absolute()
        listed = {member.node: member.address for member in self._settings.cluster.members}
        address = node.advertise or listed.get(node.name) or own_address(node)
        obstacle = why_not_erasable(data, index_home_of(self._settings), node.name, neighbours)
        return Place(_as_utf8(socket.gethostname()) or address, address, _as_utf8(str(data)), _as_utf8(obstacle))


def _as_utf8(text: str) -> str:
    # Unlike `sendable`, this never shortens: the start of a path is another directory.
    return os.fsencode(text).decode(errors="backslashreplace")
