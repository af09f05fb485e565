"""Absences: puts members out that the others cannot reach, and has their data rebuilt and moved back.

Each node counts how long it has missed each member. The first one that is up asks the others when that is
`healing.out_after_s`, and proposes the state if a majority agrees. It also keeps the ring's vacated members in line
with those that are out. If two nodes believe that they are the first, no harm is done: each state is agreed on only
once. While every member is in and up, the job does not run.

A ring change waits for a joining node, and no rebuild can begin meanwhile. So it is cancelled when that node has been
missing for as long as it takes until a member's data is rebuilt.

A founder that the cluster has never met is left alone: it may have all the data, while the others run on empty disks.
"""

import asyncio
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import replace

from dynafs.admin.self_healing.rebuilds import Rebuilds
from dynafs.admin.survey.timetable import Outages, Timetable
from dynafs.cluster.jobs.job import Job, JobRegistry
from dynafs.cluster.membership import DiskHistory, RingConsensus
from dynafs.cluster.membership.cluster import Cluster
from dynafs.cluster.membership.reports import check_known
from dynafs.config import HealingSettings
from dynafs.core.quorum import QuorumPolicy
from dynafs.core.ring.absence import put_out, why_needed, with_healing
from dynafs.core.ring.transition import RingState
from dynafs.core.wire.messages.message import Stored
from dynafs.core.wire.messages.ring import Absences, AskAbsences, AskStatus, ReportFailedDisk
from dynafs.errors import DynafsError, NotSafe, PeerUnreachable
from dynafs.errors.names import name_list
from dynafs.local.observe.events import get_logger
from dynafs.local.peers.dispatcher import Dispatcher
from dynafs.local.ports import Answer, Clock

log = get_logger()

#: Longest pause between two runs while a member is absent, out or vacated; a tenth of `out_after_s` if that is less.
PAUSE_S_MAX = 10.0


class AbsenceKeeper:
    """Carries out one node's part in putting members out. Methods raise DynafsError."""

    def __init__(
        self,
        cluster: Cluster,
        consensus: RingConsensus,
        disk: DiskHistory,
        rebuilds: Rebuilds,
        quorum: QuorumPolicy,
        clock: Clock,
        jobs: JobRegistry,
        settings: HealingSettings,
    ) -> None:
        """Register the job that handles absent members.

        quorum: the cluster's default quorum.
        """
        self._cluster = cluster
        self._consensus = consensus
        self._disk = disk
        self._rebuilds = rebuilds
        self._quorum = quorum
        self._clock = clock
        self._out_after_s = settings.out_after_s
        self._pause_s = min(PAUSE_S_MAX, settings.out_after_s / 10)
        #: {required member that is not up, or this node if its disk is gone: since when, by the monotonic clock}
        self._missed_s: dict[str, float] = {}
        #: {joining node that is not up or is out: since when, by the monotonic clock}
        self._awaited_s: dict[str, float] = {}
        self._join_patience_s = settings.out_after_s + settings.rebuild_after_s
        self._unmet: tuple[str, ...] = ()
        self._outages = Outages(cluster, clock)
        self.job = jobs.add("absences", self._work, None)

    def register(self, dispatcher: Dispatcher) -> None:
        """Answer peers that ask whom this node misses, and those whose disks are gone."""
        dispatcher.register(AskAbsences, lambda _, _request, _body: Answer(Absences(self._absent_s())))
        dispatcher.register(ReportFailedDisk, lambda peer, _request, _body: self._on_failed_disk(peer))

    @property
    def is_on(self) -> bool:
        """Whether absent members go out and are vacated by themselves."""
        chosen = self._cluster.view.state.is_healing
        return self._disk.heals_by_default if chosen is None else chosen

    def note_missed(self, nodes: Iterable[str]) -> None:
        """Take the members that are not up now. Called about once a second."""
        self._outages.look()
        missed = (*nodes, self._cluster.me) if self._disk.progress.failure else nodes
        now_s = self._clock.monotonic_s()
        before = self._missed_s
        self._missed_s = {node: before.get(node, now_s) for node in missed if node not in self._cluster.view.out}
        awaited = [node for node in self._cluster.view.state.joiners if not self._cluster.is_up(node)]
        self._awaited_s = {node: self._awaited_s.get(node, now_s) for node in awaited}
        if self._missed_s.keys() - before.keys():
            self.job.run_soon(self._pause_s)

    def timetable(self) -> Timetable:
        """Return since when this node misses members, and when it would go on without them."""
        outages = self._outages.look()
        now_ms = self._clock.wall_ms()
        now_s = self._clock.monotonic_s()
        since_ms = {node: now_ms - 1000 * (now_s - since_s) for node, since_s in self._missed_s.items()}
        since_ms |= {node: one.since_ms for node, one in outages.items()}
        out_at_ms = {node: int(one + 1000 * self._patience_s(node)) for node, one in since_ms.items()}
        return Timetable(outages, out_at_ms, self._rebuilds.due_at_ms())

    def wake(self) -> None:
        """Run now if the ring state calls for it."""
        view = self._cluster.view
        # A member that returns gets the whole time again.
        self._missed_s = {node: since_s for node, since_s in self._missed_s.items() if node not in view.out}
        if view.away or view.state.ring.vacated or view.ring.vacated:
            self.job.run_soon()

    async def set_healing(self, *, is_on: bool) -> None:
        """Turn both automatic steps on or off for the cluster."""
        await self._consensus.amend(lambda state: with_healing(state, is_on=is_on))

    async def put_out_by_order(self, name: str) -> None:
        """Put a member or all of a machine out at an operator's word, whether or not healing is on."""
        view = self._cluster.view
        doing = f"putting {name} out"
        if name not in view.machines:
            check_known(self._cluster, name)
        nodes = [node for node in ([name] if name in view.nodes else view.machines[name]) if node not in view.out]
        if up := [node for node in nodes if await self._would_return(node)]:
            raise NotSafe(doing, [f"{name_list(up)} would return at once; only what is stopped or dead can go out"])
        if nodes:
            await self._put_out(nodes)

    async def _would_return(self, node: str) -> bool:
        # A member counts as up for some seconds after it fails.
        try:
            status = (await self._cluster.call(node, AskStatus())).message
        except DynafsError:
            return False
        return status.is_whole or not status.disk_problem

    async def _put_out(self, nodes: list[str]) -> None:
        def without(state: RingState) -> RingState:
            after = state
            for node in nodes:
                after = put_out(after, node, self._quorum.needed_at, self._clock.wall_ms())
            return replace(after, version=state.version + 1)

        await self._consensus.amend(without)
        log.warning("node.put_out", nodes=nodes)

    async def _on_failed_disk(self, node: str) -> Answer[Stored]:
        if self.is_on and node in self._cluster.required:
            await self._put_out([node])
        return Answer(Stored())

    def _absent_s(self) -> dict[str, int]:
        now_s = self._clock.monotonic_s()
        unmet = self._maybe_unmet()
        # The time before a member was met does not count, or it would go out at the moment it arrives.
        self._missed_s |= {node: now_s for node in self._unmet if node in self._missed_s and node not in unmet}
        self._unmet = unmet
        return {node: int(now_s - since_s) for node, since_s in self._missed_s.items() if not self._is_back(node)}

    def _maybe_unmet(self) -> tuple[str, ...]:
        """Return the members that the cluster has never met; during the founding, that may be any."""
        return tuple(self._cluster.others) if self._cluster.is_founding else self._cluster.unmet

    def _is_back(self, node: str) -> bool:
        """Return whether a member has connected since `note_missed` last named it."""
        return node != self._cluster.me and self._cluster.is_up(node)

    def _is_due(self, node: str, absent_s: float) -> bool:
        return absent_s >= self._patience_s(node)

    def _patience_s(self, node: str) -> float:
        # A leave may be waiting for the space that collection can free only without the member.
        is_leaving = node not in self._cluster.ring.zones
        return min(self._out_after_s, self._cluster.limits.grace_s) if is_leaving else self._out_after_s

    async def _work(self, job: Job) -> None:
        cluster = self._cluster
        view = self._cluster.view
        if not (self._missed_s or view.away or view.state.ring.vacated or view.ring.vacated):
            return
        job.run_soon(self._pause_s)
        due = [node for node, one in self._absent_s().items() if node in view.required and self._is_due(node, one)]
        peers = [node for node in view.nodes if cluster.is_up(node) and node not in view.away]
        if self._disk.progress.failure:
            if cluster.me in due:
                await self._report_failure([node for node in peers if node != cluster.me])
        elif self.is_on and (overdue := self._overdue_joiners(is_first=peers[:1] == [cluster.me])):
            await self._consensus.propose(view.state.cancelled())
            log.warning("ring.join_given_up", nodes=overdue)
        elif peers[:1] == [cluster.me]:
            due = [node for node in due if not why_needed(view.state, node, self._quorum.needed_at)]
            if self.is_on and due:
                await self._put_out_if_agreed(await self._without_unmet(due), job)
            await self._rebuilds.step(is_on=self.is_on)

    def _overdue_joiners(self, *, is_first: bool) -> list[str]:
        """Return the joining nodes that the ring change has waited for long enough.

        Any node acts on one that a majority has put out, since the first may run a release that cancels nothing.
        """
        view = self._cluster.view
        now_s = self._clock.monotonic_s()
        overdue = [one for one in view.state.joiners if now_s - self._awaited_s.get(one, now_s) > self._join_patience_s]
        return [node for node in overdue if is_first or node in view.out]

    async def _without_unmet(self, nodes: list[str]) -> list[str]:
        """Return those of these members that the cluster has met, or that an operator is removing."""
        cluster = self._cluster
        state = self._consensus.state
        unmet = [node for node in nodes if node in self._maybe_unmet() and node in cluster.ring.zones]
        if not set(unmet).issubset(state.unmet):
            # Every decision records them. A node that has met one then corrects that.
            await self._consensus.propose(state.renewed())
        return [node for node in nodes if node not in unmet]

    async def _report_failure(self, peers: list[str]) -> None:
        # It cannot store the ring, so it does not learn that it is out. Then the peer does nothing.
        for node in peers:
            with suppress(PeerUnreachable):
                await self._cluster.call(node, ReportFailedDisk())
                return

    async def _put_out_if_agreed(self, nodes: list[str], job: Job) -> None:
        if not nodes:
            return
        state = self._cluster.view.state
        asked = list(filter(self._cluster.is_up, state.voters))
        replies = dict(zip(asked, await asyncio.gather(*map(self._ask, asked)), strict=True))
        for node in nodes:
            if state.is_majority(by for by, one in replies.items() if node in one and self._is_due(node, one[node])):
                try:
                    await self._put_out([node])
                except NotSafe as error:
                    job.note(error)

    async def _ask(self, node: str) -> dict[str, int]:
        try:
            return (await self._cluster.call(node, AskAbsences())).message.seconds
        except DynafsError:
            return {}
