"""Bugs in planned restarts: each leaves out one step that keeps requests from failing."""

import asyncio

from dynafs.admin.survey.node_status import StatusSurvey
from dynafs.cluster.coordinator.blind_write import BlindWriter
from dynafs.cluster.coordinator.commit_service import CommitService
from dynafs.cluster.coordinator.decision import Decider
from dynafs.cluster.coordinator.records import ReplicatedRecords
from dynafs.sim.environment.peers import SimPeers

_read_by = ReplicatedRecords._read_by


async def _skip(*_: object) -> None:
    """Go on at once."""


async def _only_refuse(self: CommitService, timeout_s: float) -> None:
    """Stop without waiting for the commits of entry nodes."""
    self._is_stopping = True


async def _only_wait(self: CommitService, timeout_s: float) -> None:
    """Take further commits while waiting for the earlier ones."""
    if self._serving:
        await asyncio.wait(self._serving, timeout=timeout_s)


async def _read_once(self: ReplicatedRecords, key, policy, started_s, fast, view, attempts=1):
    """Give up when an owner fails between the two rounds of a read."""
    return await _read_by(self, key, policy, started_s, fast, view, 1)


def _never_busy(self, held):
    """Let the writes of a busy file compete in one round."""
    return False


RESTART_PLANTS = {
    "busy-file-in-one-round": [(BlindWriter, "_is_busy", _never_busy)],
    "commits-cut-off": [(CommitService, "finish", _only_refuse)],
    "commits-taken-while-stopping": [(CommitService, "finish", _only_wait)],
    "callers-not-dismissed": [(SimPeers, "dismiss_callers", _skip)],
    "ready-before-reached": [(StatusSurvey, "wait_reached", _skip)],
    "competitor-interrupted": [(Decider, "_give_way", _skip)],
    "read-not-repeated": [(ReplicatedRecords, "_read_by", _read_once)],
}
