"""Keeps a node's address and location in the ring, where peers find them even if it or their seeds are gone."""

import asyncio
from contextlib import suppress
from dataclasses import replace

from dynafs.errors import DynafsError
from dynafs.membership.ring_consensus import RingConsensus
from dynafs.observe.supervision import cancel_and_wait, supervised
from dynafs.ring.machines import Location, relocated
from dynafs.ring.transition import RingState, Step

INTERVAL_S = 1.0


class OwnAddress:
    """Proposes this node's address or location whenever the ring has another one."""

    def __init__(self, me: str, address: str, consensus: RingConsensus, location: Location) -> None:
        """address: empty to leave that of the ring."""
        self._location = location
        self._me = me
        self._address = address
        self._consensus = consensus
        self._task = supervised("publication of the address", self._run)

    async def _run(self) -> None:
        while True:
            if (state := self._corrected(self._consensus.state)) is not None:
                with suppress(DynafsError):  # no majority yet, or another proposal won
                    await self._consensus.propose(state)
            await asyncio.sleep(INTERVAL_S)

    def _corrected(self, state: RingState) -> RingState | None:
        members = state.ring.members
        is_outdated = any(one.node == self._me and one.address != self._address for one in members)
        if state.step is not Step.STABLE or not is_outdated or not self._address:
            return relocated(state, {self._me: self._location}) if self._me in state.ring.zones else None
        members = tuple(replace(one, address=self._address) if one.node == self._me else one for one in members)
        return replace(state.renewed(), ring=replace(state.ring, members=members))

    async def close(self) -> None:
        """Stop proposing."""
        await cancel_and_wait(self._task)
