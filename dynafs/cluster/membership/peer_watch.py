"""Notifies components when a peer comes up, for example to hand over its hints."""

import asyncio
from collections.abc import Callable, Sequence

from dynafs.cluster.membership.cluster import Cluster
from dynafs.local.observe.supervision import cancel_and_wait, reporting, supervised

#: How often the state of peers is checked.
CHECK_INTERVAL_S = 1.0


class PeerWatch:
    """Runs callbacks when a peer comes up or goes away, and checks for peers that have become slow."""

    def __init__(
        self,
        cluster: Cluster,
        on_up: Sequence[Callable[[], None]],
        on_down: Callable[[str], None],
        note_missed: Callable[[list[str]], None] = lambda _: None,
    ) -> None:
        """Set the callbacks.

        on_up: each is called once after a check in which any peer has come up.
        on_down: called with each peer that has gone down.
        note_missed: called after each check with the peers that are not up.
        """
        self._cluster = cluster
        self._on_up = on_up
        self._on_down = on_down
        self._note_missed = note_missed
        self._task: asyncio.Task[None] | None = None

    def start(self) -> None:
        """Start watching. Peers that are already up trigger the callbacks, too."""
        self._task = supervised("watch for peers", self._watch)

    async def _watch(self) -> None:
        """Compare the live peers with those of the previous check, and run the callbacks, until cancelled."""
        previously_up = frozenset[str]()
        while True:
            await asyncio.sleep(CHECK_INTERVAL_S)
            others = self._cluster.others
            up = frozenset(filter(self._cluster.is_up, others))
            self._note_missed([node for node in others if node not in up])
            links = {node: self._cluster.membership.link(node) for node in up}
            for slowdowns in self._cluster.slowdowns.values():
                slowdowns.check(links)
            for node in sorted(previously_up - up):
                self._on_down(node)
            if up - previously_up:
                for callback in self._on_up:
                    with reporting("watch for peers"):
                        callback()
            previously_up = up

    async def close(self) -> None:
        """Stop watching."""
        await cancel_and_wait(self._task)
