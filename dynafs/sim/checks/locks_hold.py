"""The checker of Object Lock: a locked version stays readable until its retention has ended in true time.

It goes by what clients have asked for, never by a date that a node has chosen, and needs no linearizable history. So it
also applies under wrong clocks and across a fork, where the checker of `sim.versions` does not.
"""

import math
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from itertools import cycle
from typing import ClassVar

from dynafs.config.sections import DAY_S
from dynafs.core.files import FileName, Version
from dynafs.core.files.history.changes import Purge
from dynafs.core.files.history.locks import NO_LOCK, Lock, RetentionMode
from dynafs.errors import DynafsError
from dynafs.objects.gateway import BodyInfo, Write
from dynafs.services import Services
from dynafs.sim.checks.history import History
from dynafs.sim.client import CLIENT_DELAY_S, SimClient, pieces_of
from dynafs.sim.environment.world import World
from dynafs.sim.errors import PromiseBroken
from dynafs.sim.versions.lifetime import SKEW_S

FAILURES = (DynafsError, TimeoutError)


@dataclass(frozen=True)
class Locked:
    """An acknowledged version that is locked.

    until_s: when the lock ends, in true time; infinite under a legal hold.
    """

    name: FileName
    version_id: str
    body: bytes = field(repr=False)
    until_s: float
    resists_bypass: bool


class LocksHold:
    """Follows locked versions. Its checks raise PromiseBroken."""

    name: ClassVar[str] = "locks"

    def __init__(self, world: World, history: History) -> None:
        self._world = world
        self._history = history
        self._client = SimClient(world, history, "lock checker")
        #: {value: its version}; whoever lifts a lock, or destroys all its replicas, removes the entry
        self.versions: dict[str, Locked] = {}

    @property
    def standing(self) -> dict[str, Locked]:
        """The versions whose lock has not ended."""
        return {value: one for value, one in self.versions.items() if self._world.true_s() < one.until_s}

    async def put(
        self, node: str, name: FileName, value: str, lock: Lock = NO_LOCK, default_days: int = 0, size_bytes: int = 1500
    ) -> Version | None:
        """Write a version and follow it, see `add`. Returns None unless the write is acknowledged."""
        body = self._history.new_body(value, size_bytes)
        called_s = self._world.true_s()

        async def work(services: Services) -> Version:
            info = BodyInfo(len(body), metadata={"value": value})
            pieces = pieces_of(body, 1024, CLIENT_DELAY_S)
            return (await services.gateway.put(Write(name, lock=lock), info, pieces)).receipt.version

        try:
            version = await self._client.ask(node, work)
        except FAILURES as error:
            self._world.trace.note("lock checker", f"put {name} {value}", f"{node} {error!r}")
            return None
        self.add(name, version, body, called_s, lock, default_days)
        return version

    def add(
        self, name: FileName, version: Version, body: bytes, called_s: float, lock: Lock, default_days: int = 0
    ) -> None:
        """Start watching an acknowledged write, if it is locked.

        called_s: the true time of the request.
        lock: the lock that the request asked for.
        default_days: the bucket's default retention.
        """
        if lock.legal_hold:
            until_s = math.inf
        elif lock.retention is not None:
            until_s = lock.retention.until_ms / 1000
        elif default_days:
            until_s = called_s + default_days * DAY_S - SKEW_S
        else:
            return
        retention = lock.retention or version.lock.retention
        resists = bool(lock.legal_hold) or retention is None or retention.mode is RetentionMode.COMPLIANCE
        self.versions[version.metadata["value"]] = Locked(name, version.version_id, body, until_s, resists)
        self._history.count("versions locked")

    def excuse(self, shown_s: float) -> None:
        """Forget the retentions that end by this Unix time. Only for clocks that show it when nodes cannot tell their
        error from time that has passed: a day after a jump ahead, or after a start less than 35 days ahead."""
        self.versions = {value: one for value, one in self.versions.items() if one.until_s > shown_s + SKEW_S}

    async def try_to_purge(self, nodes: Sequence[str] = ()) -> None:
        """Try to delete each version by its id, asking for a bypass where none is permitted.

        Any error counts as a refusal, so this can run during faults.

        nodes: the nodes that get the requests in turn; by default, all running nodes.
        """
        for (value, locked), node in zip(self.standing.items(), cycle(nodes or self._world.running)):
            is_purged = False
            with suppress(*FAILURES):
                await self._client.ask(node, partial(_purge, locked))
                is_purged = True
            if is_purged:
                self._fail_if_standing(value, f"{node} has deleted it")
            else:
                self._history.count("purges refused")

    async def check(self, nodes: Sequence[str] = ()) -> None:
        """Try to delete each version, then read it at the first attempt. The cluster must be able to serve."""
        await self.try_to_purge(nodes)
        for (value, locked), node in zip(self.standing.items(), cycle(nodes or self._world.running)):
            try:
                body = await self._client.ask(node, partial(read_version, locked.name, locked.version_id))
            except FAILURES as error:
                self._fail_if_standing(value, f"{node} cannot read it: {error!r}")
                continue
            if body != locked.body:
                self._fail_if_standing(value, f"{node} returns {body[:8]!r}")
            self._history.count("locked versions read")

    def _fail_if_standing(self, value: str, problem: str) -> None:
        if (locked := self.standing.get(value)) is not None:
            left_s = locked.until_s - self._world.true_s()
            lock = "a legal hold" if left_s == math.inf else f"{left_s:.0f} s of retention left"
            raise PromiseBroken(self.name, f"{locked.name} ({value}) has {lock}, but {problem}")


async def read_version(name: FileName, version_id: str, services: Services) -> bytes:
    """Return the contents of a version; without an id, of the current one."""
    version = await services.gateway.newest(name, version_id or None)
    download = await services.gateway.open(name, version, [(0, version.size_bytes)])
    try:
        return b"".join([bytes(piece.data) async for piece in download.pieces()])
    finally:
        download.close()


async def _purge(locked: Locked, services: Services) -> None:
    await services.gateway.change(locked.name, Purge(locked.version_id, bypasses_governance=locked.resists_bypass))
