"""Keeps a node's address and location (machine and disk) up to date in the ring.

Every member stores the ring, so peers find them there even if this node or their seed nodes are gone.
"""

import asyncio
from contextlib import suppress
from dataclasses import replace

from dynafs.cluster.membership.ring_consensus import RingConsensus
from dynafs.core.ring.machines import Location, relocated
from dynafs.core.ring.transition import RingState, Step
from dynafs.errors import DynafsError
from dynafs.local.observe.supervision import cancel_and_wait, supervised

INTERVAL_S = 1.0


class OwnAddress:
    """Proposes this node's address or location whenever the ring has another one."""

    def __init__(self, me: str, address: str, consensus: RingConsensus, location: Location) -> None:
        """Start checking the ring in the background.

        address: this node's HOST:PORT; empty to keep the one in the ring.
        """
        self._location = location
        self._me = me
        self.address = address
        self._consensus = consensus
        self._task = supervised("publication of the address", self._run)

    async def _run(self) -> None:
        while True:
            state = self._corrected(self._consensus.state)
            if state is not None:
                with suppress(DynafsError):  # no majority yet, or another proposal won
                    await self._consensus.propose(state)
            await asyncio.sleep(INTERVAL_S)

    def _corrected(self, state: RingState) -> RingState | None:
        """Return the next ring state with the right address, or else the right location; None if none is due."""
        members = state.ring.members
        is_outdated = any(member.node == self._me and member.address != self.address for member in members)
        if self.address and is_outdated and state.step is Step.STABLE:
            members = tuple(
                replace(member, address=self.address) if member.node == self._me else member for member in members
            )
            return replace(state.renewed(), ring=replace(state.ring, members=members))
        if self._me in state.ring.zones:
            return relocated(state, {self._me: self._location})
        return None

    async def close(self) -> None:
        """Stop proposing."""
        await cancel_and_wait(self._task)
