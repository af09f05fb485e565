"""Replacing the cluster secret while the cluster serves.

Nodes are restarted one after another with the new secret and the former one, which they still accept. When all members
have proved the new one, it takes over here, and the former one can be removed from the settings.
"""

import asyncio
from collections.abc import Awaitable, Callable

from dynafs.errors import QuorumError
from dynafs.local.observe.events import get_logger
from dynafs.local.observe.supervision import cancel_and_wait, supervised

log = get_logger()

CHECK_S = 1.0


class SecretChange:
    """Waits for all members to have the new secret."""

    def __init__(self, lacking: Callable[[], list[str]], take_over: Callable[[], Awaitable[None]]) -> None:
        """Set the callbacks.

        lacking: returns the members that have not yet proved that they have the new secret.
        take_over: switches this node to the new secret; called once no member lacks it.
        """
        self.lacking = lacking
        self._take_over = take_over
        self.is_done = False
        self._task: asyncio.Task[None] | None = None

    def start(self) -> None:
        """Begin to wait."""
        self._task = supervised("change of the secret", self._work)

    async def _work(self) -> None:
        while self.lacking() or not await self._try_take_over():  # noqa: ASYNC110  many connections may bring it about
            await asyncio.sleep(CHECK_S)
        self.is_done = True
        log.info("secret.replaced")

    async def _try_take_over(self) -> bool:
        """Return False if there is no quorum yet, as when all nodes have just started."""
        try:
            await self._take_over()
        except QuorumError:
            return False
        return True

    def problems(self) -> list[str]:
        """Return what an operator has to do for the change."""
        if self.is_done:
            return ["all nodes have the new cluster.secret: remove secret_previous from the settings, then restart"]
        remedy = "set it there, with the former one as secret_previous, then restart that node"
        return [f"{node} does not have the new cluster.secret yet: {remedy}" for node in self.lacking()]

    async def close(self) -> None:
        """Stop waiting."""
        await cancel_and_wait(self._task)
