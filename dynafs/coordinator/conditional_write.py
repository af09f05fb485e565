"""Conditional writes at the node that decides them.

Problem: when many clients change one file by its ETag, all but one of them fail each time. If each reads the file to
learn that, and promises get in each other's way, the one that could succeed waits for all the others.

Rule: the conditional writes of a file take turns. A version that one of them has found answers those that were waiting
by then: it stood at some moment after their requests had begun, so a condition that it does not meet has failed. For
other requests, the copy of this node is checked, which nearly always is the newest; if it does not meet the condition,
the file is read. Promises are made only for conditions that seem to hold.
"""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Self
from weakref import WeakValueDictionary

from dynafs.coordinator.decision import Decider
from dynafs.coordinator.forwarding import Receipt
from dynafs.coordinator.goal import Goal
from dynafs.coordinator.records import ReplicatedRecords
from dynafs.coordinator.summary import Summary
from dynafs.errors import NotFound, Overloaded, ReadQuorumLost, WriteQuorumLost
from dynafs.files import FileName
from dynafs.files.version import Version
from dynafs.files.write_condition import WriteCondition
from dynafs.ports import Store
from dynafs.quorum import QuorumPolicy
from dynafs.storage.index.stored import stored_record


class Turns:
    """The conditional writes of one file that are under way at this node."""

    def __init__(self) -> None:
        self.lock = asyncio.Lock()
        #: the version that was found last
        self.found: Version | None = None
        self._since_s = float("-inf")

    @asynccontextmanager
    async def take(self, timeout_s: float) -> AsyncIterator[Self]:
        """Wait for a turn. Raises Overloaded."""
        try:
            async with asyncio.timeout(timeout_s):
                await self.lock.acquire()
        except TimeoutError:
            raise Overloaded("too many writes of this object are waiting") from None
        try:
            yield self
        finally:
            self.lock.release()

    def note(self, found: Version | None, since_s: float) -> None:
        """Record which version stood at some moment after a loop time; None: there was no file."""
        self.found, self._since_s = found, since_s

    def answers(self, started_s: float) -> bool:
        """Return whether `found` stood after a request had started."""
        return started_s < self._since_s


class ConditionalWriter:
    """Writes files if a condition holds."""

    def __init__(self, reader: ReplicatedRecords, store: Store, decider: Decider, timeout_s: float) -> None:
        """timeout_s: how long a write waits for its turn."""
        self._reader, self._store, self._decider, self._timeout_s = reader, store, decider, timeout_s
        self._turns = WeakValueDictionary[bytes, Turns]()

    async def write(
        self,
        key: bytes,
        draft: Version,
        condition: WriteCondition,
        policy: QuorumPolicy,
        summary: Summary | None = None,
    ) -> Receipt:
        """Make the draft the newest version if the condition holds. Raises what `Committer.commit_if` does.

        summary: stands in for the replica of a node that has none. Such a node gives up when it meets other writes.
        """
        turns, started_s = self._turns.setdefault(key, Turns()), asyncio.get_running_loop().time()
        async with turns.take(self._timeout_s):
            return await self._write(key, draft, condition, policy, turns, started_s, summary)

    def is_writing(self, key: bytes) -> bool:
        """Return whether a conditional write of the file is under way at this node."""
        turns = self._turns.get(key)
        return turns is not None and turns.lock.locked()

    async def _write(
        self,
        key: bytes,
        draft: Version,
        condition: WriteCondition,
        policy: QuorumPolicy,
        turns: Turns,
        started_s: float,
        summary: Summary | None,
    ) -> Receipt:
        def judge(newest: Version | None) -> Version | None:
            has_work = draft.is_file or (newest is not None and newest.is_file)
            return draft if has_work and condition.failure(newest) is None else None

        if turns.answers(started_s):
            newest = turns.found
        else:
            newest = (summary or stored_record(self._store.latest_record(key))).newest
            if judge(newest) is None:
                newest = await self._read(key, policy, turns)
        if judge(newest) is not None:
            since_s = asyncio.get_running_loop().time()
            goal = Goal(key, policy, judge)
            goal.gives_up = summary is not None
            decision = await self._decider.decide(goal)
            newest = decision.record.newest
            turns.note(newest, since_s)
            if decision.is_written and newest is not None:
                return Receipt(newest, decision.stored_on)
        raise condition.failure(newest) or NotFound("file", str(FileName.from_key(key)))

    async def _read(self, key: bytes, policy: QuorumPolicy, turns: Turns) -> Version | None:
        since_s = asyncio.get_running_loop().time()
        try:
            newest = (await self._reader.read_durable(key, policy)).newest
        except ReadQuorumLost as error:
            raise WriteQuorumLost(error.needed, error.answered, error.failures, "not_written") from error
        turns.note(newest, since_s)
        return newest
