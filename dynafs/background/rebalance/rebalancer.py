"""Rebalancing: moves one node, and the cluster, towards the next ring.

A ring change has three steps: MOVING, in which new owners copy ("pull") their partitions; SWITCHED, in which the new
ring is in use but not all nodes may know it; and STABLE. The members agree on each step by consensus, and
`RingRegister` holds this node's state in that consensus.

Every node gets the current ring state from replies to its calls, and asks for it at an interval. While the ring moves,
each node pulls the partitions that it will own. The first node that is up checks whether the conditions of
`ring.transition` for the next step hold, and proposes it. If two nodes believe that they are the first, no harm is
done: each step is agreed on only once.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress

from dynafs.background.rebalance.partition_pull import PartitionPull, packed, unpacked
from dynafs.background.rebalance.policy_survey import PolicySurvey
from dynafs.background.rebalance.promise_settlement import PromiseSettlement
from dynafs.cluster.jobs.job import UNLIMITED, Job, JobRegistry
from dynafs.cluster.membership import RingConsensus, RingRegister
from dynafs.cluster.membership.cluster import Cluster
from dynafs.cluster.membership.peer_keys import PeerKeys
from dynafs.core.quorum import majority_of
from dynafs.core.ring.transition import RingState, Step
from dynafs.core.ring.view import RingView
from dynafs.core.wire.features import SAFE_DEFAULTS
from dynafs.core.wire.messages.ring import LearnRing, Pulled, ReadPulled, ReadRing
from dynafs.core.wire.ring import encode_ring_state
from dynafs.errors import DynafsError, RingChanged
from dynafs.local.peers.dispatcher import Dispatcher
from dynafs.local.ports import Answer

#: Pause between checks of the ring state.
INTERVAL_S = 60.0
#: Pause between runs while the ring moves.
MOVING_INTERVAL_S = 1.0
#: Pause between runs while the disk rejects the ring state. Catching up tries to store it again.
STORE_RETRY_S = 5.0
#: Peers that one run asks for their ring state. A reply holds the whole ring, so in a larger cluster they take turns.
ASKED_MAX = 8


class Rebalancer:
    """Carries out one node's part in a ring change."""

    def __init__(
        self,
        cluster: Cluster,
        register: RingRegister,
        consensus: RingConsensus,
        policies: PolicySurvey,
        puller: PartitionPull,
        promises: PromiseSettlement,
        jobs: JobRegistry,
        keys: PeerKeys,
        request_recount: Callable[[], Awaitable[None]],
        hand_over_deletes: Callable[[], Awaitable[None]],
    ) -> None:
        self._cluster = cluster
        self._register = register
        self._consensus = consensus
        self._puller = puller
        self._policies = policies
        self._promises = promises
        self._keys = keys
        self._request_recount = request_recount
        self._hand_over_deletes = hand_over_deletes
        self.job = jobs.add("ring", self._work, INTERVAL_S, UNLIMITED)
        #: whether a peer has sent its ring state since this node started
        self.has_asked = not cluster.others
        self._last_asked = cluster.me

    def register(self, dispatcher: Dispatcher) -> None:
        """Answer peers that ask how far the pull is."""
        dispatcher.register(ReadPulled, lambda _, request, _body: self._answer(request))

    def on_peer_up(self) -> None:
        """Run now: the peer may have a newer ring."""
        self.job.run_soon()

    def on_disk_lost(self) -> None:
        """Run now: this node does not vote until the job has recovered the ring state and renewed it."""
        self.job.run_soon()

    def serve(self, request: ReadPulled) -> Answer[Pulled]:
        """Return the partitions that this node has pulled for an epoch."""
        done = self._puller.done(request.epoch, request.needed)
        return Answer(Pulled(), packed(done, self._cluster.view.partition_count))

    def _answer(self, request: ReadPulled) -> Answer[Pulled] | Awaitable[Answer[Pulled]]:
        view = self._cluster.view
        may_have_older_driver = view.state.joiners and not SAFE_DEFAULTS.is_enabled(view.state)
        return self._serve_after_joiners(view, request) if may_have_older_driver else self.serve(request)

    async def _serve_after_joiners(self, view: RingView, request: ReadPulled) -> Answer[Pulled]:
        """Leave out the partitions that this node keeps and a joining one still lacks.

        Until the upgrade is finished, the change may be driven by a node that waits only for those that are up.
        """
        state = view.state
        done = set(self._puller.done(request.epoch, request.needed))
        kept = done.difference(state.gains(self._cluster.me))
        asked = await self._cluster.ask_all(list(filter(self._cluster.is_up, state.joiners)) if kept else [], request)
        pulled = {node: unpacked(bytes(answer.body)) for node, answer in asked.replies.items()}
        lacking = {one for node in state.joiners for one in set(state.pulls(node)).difference(pulled.get(node, ()))}
        return Answer(Pulled(), packed(done - (kept & lacking), view.partition_count))

    async def _work(self, job: Job) -> None:
        """Learn the current ring state from peers, and do what it requires of this node."""
        nodes = [node for node in self._cluster.others if self._cluster.is_up(node)]
        # The two differ if the disk has rejected the current state.
        if self._register.stored is not self._register.state:
            job.run_soon(STORE_RETRY_S)
        # An upgrade is finished only by a round in which all members reply.
        asks_all = not self.has_asked or not SAFE_DEFAULTS.is_enabled(self._register.state)
        asked = nodes if asks_all else self._next_peers_to_ask(nodes)
        self.has_asked |= await self._consensus.catch_up(asked) > 0
        if not self.has_asked:
            job.run_soon(MOVING_INTERVAL_S)
        job.status.items += len(asked)
        if self._consensus.is_split:
            # A peer has a ring that conflicts with this node's. Nothing moves until that is resolved.
            job.run_soon(MOVING_INTERVAL_S)
            return
        await self._settle_register(job, nodes)
        await self._hand_over_deletes()
        await self._follow_ring(job)

    async def _settle_register(self, job: Job, nodes: list[str]) -> None:
        """Propose what the cluster has yet to agree on, and recover a lost register from `nodes`.

        A proposal of `state.renewed()` keeps the ring as it is, and raises the version. Each step schedules the next
        run first, so that it is retried soon if it raises.
        """
        if (pending := self._register.pending) is not None:
            # This node has voted for a state whose proposer may have crashed before it announced the result.
            job.run_soon(MOVING_INTERVAL_S)
            await self._consensus.propose(pending)
        while self._keys.provisional:
            # An operator has accepted a new key of a member at this node. The whole cluster has to trust it.
            job.run_soon(MOVING_INTERVAL_S)
            node, key = next(iter(self._keys.provisional.items()))
            await self._consensus.propose(self._register.state.trusting(node, key))
        if not self._register.is_reliable:
            # The disk is new or restored, so this node may have forgotten ring states and votes.
            job.run_soon(MOVING_INTERVAL_S)
            await self._consensus.recover(nodes)
        state = self._register.state
        if (self._register.unmet != state.unmet and state.descent) or state.with_due_votes() is not state:
            # `unmet` lists the first members that the cluster was founded without and has not met since. The agreed
            # list differs from this node's, and a new version updates it. A state without `descent` has no such list.
            # A new version also brings the votes that a finished upgrade allows.
            job.run_soon(MOVING_INTERVAL_S)
            with suppress(RingChanged):
                await self._consensus.propose(state.renewed())

    async def _follow_ring(self, job: Job) -> None:
        """Do this node's part in the current step of the ring."""
        view = self._cluster.view
        if view.state.step is Step.STABLE:
            if self._register.is_abstaining:
                # After losing its disk, this node may not vote until a new version is agreed on, so it proposes one.
                # Otherwise, replacing disks one after the other would leave too few votes for any change.
                job.run_soon(MOVING_INTERVAL_S)
                with suppress(RingChanged):  # any decision ends the abstention
                    await self._consensus.propose(view.state.renewed())
            return
        job.run_soon(MOVING_INTERVAL_S)
        if view.state.step is Step.MOVING:
            # Decide this node's open conditional writes before the new owners copy its records.
            await self._promises.settle(view)
            await self._puller.pull(view)
        leader = next((node for node in view.nodes if self._cluster.is_up(node)), None)
        if leader == self._cluster.me:
            await self._propose_next_step(view)

    def _next_peers_to_ask(self, nodes: list[str]) -> list[str]:
        """Return the peers for this run. Each node starts after its own name, so that all are asked equally often."""
        if len(nodes) <= ASKED_MAX:
            return nodes
        asked = sorted(nodes, key=lambda node: (node <= self._last_asked, node))[:ASKED_MAX]
        self._last_asked = asked[-1]
        return asked

    async def _propose_next_step(self, view: RingView) -> None:
        """Propose the next step if its conditions hold. Raises DynafsError."""
        r_min, needed = await self._quorums(view.state)
        if view.state.step is Step.MOVING:
            may_advance = await self._is_pulled(view, r_min, needed)
        else:
            may_advance = view.state.is_known_to_enough(await self._up_to_date(view.state), r_min)
        if may_advance and self._register.state is view.state:
            if view.state.is_recovery and view.state.has_history and view.state.step is Step.SWITCHED:
                # The lost nodes may have taken the record of a file's current version and left those of its older
                # versions, or the reverse. A recount makes them agree again.
                await self._request_recount()
            await self._consensus.propose(view.state.advanced())

    async def _is_pulled(self, view: RingView, r_min: int, needed: list[int]) -> bool:
        """Return whether enough was pulled to switch the ring, and every new owner that is up has pulled all it can.

        Less would be enough, but the rest would then have to come from nodes that are no owners any more. A joining
        node counts even if it is down: the old owners would give up good replicas for one that may never return.
        """
        pulled = await self._pulled(view, needed)
        done = {(partition, node) for node, partitions in pulled.items() for partition in partitions}
        awaited = {*filter(self._cluster.is_up, view.nodes), *view.state.joiners}
        have_all_finished = all(len(pulled.get(node, ())) >= len(view.state.pulls(node)) for node in awaited)
        return have_all_finished and view.state.is_pulled(done, r_min)

    async def progress(self, view: RingView) -> dict[str, list[int]]:
        """Return {new owner: partitions that it has pulled completely}, without nodes that do not answer. Raises
        ReadQuorumLost."""
        _, needed = await self._quorums(view.state)
        return await self._pulled(view, needed)

    async def _quorums(self, state: RingState) -> tuple[int, list[int]]:
        """Return the two thresholds for the next step, `r_min` and `needed`.

        `r_min` is the fewest owners that any read or pull asks, in the ring that the step depends on. `needed` lists
        for each partition how many owners a pull must copy it from.
        """
        if state.is_recovery:
            # The policies may be unreadable, so assume the most demanding ones.
            return 1, [len(state.voters)] * state.ring.partition_count
        quorums = await self._policies.in_use()
        if state.step is Step.MOVING:
            # A later pull may ask fewer owners than a read does.
            n = state.newest.n
            fewest = n + 1 - majority_of(n)
        else:
            n = state.ring.n
            fewest = majority_of(n)
        return fewest, quorums.sources_by_partition(state.ring)

    async def _pulled(self, view: RingView, needed: list[int]) -> dict[str, list[int]]:
        """Return {new owner: partitions that it has pulled completely}, without nodes that do not answer."""
        nodes = [member.node for member in view.ring.members]
        pulled: dict[str, list[int]] = {}
        for count in sorted(set(needed)):
            partitions = [partition for partition, sources in enumerate(needed) if sources == count]
            asked = await self._cluster.ask_all(nodes, ReadPulled(view.ring.epoch, count))
            for error in asked.failures.values():
                self.job.note(error)
            for node, answer in asked.replies.items():
                done = set(unpacked(bytes(answer.body)))
                pulled.setdefault(node, []).extend(partition for partition in partitions if partition in done)
        return pulled

    async def _up_to_date(self, state: RingState) -> list[str]:
        """Return the nodes that have this ring state; send it to those with an older one."""
        outcomes = await asyncio.gather(*(self._update_ring(node, state) for node in state.nodes))
        return [node for node, is_current in zip(state.nodes, outcomes, strict=True) if is_current]

    async def _update_ring(self, node: str, state: RingState) -> bool:
        try:
            answer = await self._cluster.call(node, ReadRing())
            if answer.message.version < state.version:
                await self._cluster.call(node, LearnRing(), encode_ring_state(state))
        except DynafsError as error:
            self.job.note(error)
            return False
        return True
