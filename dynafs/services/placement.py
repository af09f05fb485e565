"""The services that find where data is, and that change the ring."""

from dynafs.admin.census.job import Census
from dynafs.admin.census.range_count import RangeCounter
from dynafs.admin.joining.join_tokens import JoinTokens
from dynafs.admin.joining.newcomers import Newcomers
from dynafs.admin.joining.node_trust import NodeTrust
from dynafs.admin.maintenance.arrival import Arrival
from dynafs.admin.maintenance.draining import Maintenance
from dynafs.admin.replicas.copies import CopyInspector
from dynafs.admin.replicas.explain import Explainer
from dynafs.admin.ring_changes.local_nodes import LocalNodes
from dynafs.admin.ring_changes.ring_recovery import RingRecovery
from dynafs.admin.ring_changes.staging import RingChanges
from dynafs.admin.ring_changes.weights.weighing import Weigher
from dynafs.admin.self_healing.absences import AbsenceKeeper
from dynafs.admin.self_healing.rebuilds import Rebuilds
from dynafs.admin.survey.node_status import StatusSurvey
from dynafs.background.rebalance.partition_pull import PartitionPull
from dynafs.background.rebalance.policy_survey import PolicySurvey
from dynafs.background.rebalance.promise_settlement import PromiseSettlement
from dynafs.background.rebalance.rebalancer import Rebalancer
from dynafs.background.rejoin.returning import Return
from dynafs.cluster.membership.secret_change import SecretChange
from dynafs.config import Settings
from dynafs.core.ring.transition import RingState, Step
from dynafs.core.wire.messages.ring import CodingStatus
from dynafs.services.dependencies import Dependencies
from dynafs.services.healing import HealingServices


class PlacementServices(HealingServices):
    """Census, maintenance, absences, joins and rebalancing."""

    def __init__(self, settings: Settings, dependencies: Dependencies) -> None:
        super().__init__(settings, dependencies)
        self._compose_surveys()
        self._compose_absences()
        self._compose_ring_changes()
        self._serve(self.rebalancer, self.surveyor, self.maintenance, self._range_counter, self.trust)
        self.register.observe(self._on_ring_learned)

    def _compose_surveys(self) -> None:
        """Create what counts the replicas, and what moves them after a ring change."""
        store = self._store
        clock = self.clock
        jobs = self.jobs
        self.inspector = CopyInspector(self.cluster)
        self.explainer = Explainer(self.cluster, self.buckets, self.files, self.inspector)
        self._range_counter = RangeCounter(self.cluster, self.files, self.throttle, self._store)
        self.census = Census(self.cluster, self._range_counter, clock, jobs)
        policies = self.policies = PolicySurvey(self.cluster, self.lister, self.buckets)
        puller = PartitionPull(jobs, self.cluster, store, self._merge, self._transfers, self._stream)
        promises = PromiseSettlement(self.cluster, store, self._promises, self._decider, self.records, self.buckets)
        self.rebalancer = Rebalancer(
            self.cluster,
            self.register,
            self.consensus,
            policies,
            puller,
            promises,
            jobs,
            self._dependencies.keys,
            self.histories.request,
            self.collector.deletes.hand_over,
        )
        self.disk.observe(self.rebalancer.on_disk_lost)
        self.surveyor = StatusSurvey(
            self.cluster,
            store,
            clock,
            self.status,
            self.disk,
            self.register,
            lambda: self.compactor.dead_bytes,
            jobs.transfers,
            self._coding_status,
            puller.waits_for_room,
            lambda: self.handoff.strays.report(self.compactor.owed_bytes),
        )
        self.arrival = Arrival(self.cluster, self.surveyor, self.fragment_refill)
        self.maintenance = Maintenance(
            self.cluster, self.status, self.surveyor, policies, self._hints, self.inspector, jobs
        )

    def _compose_absences(self) -> None:
        """Create what puts members out, rebuilds their data, and brings this node back."""
        cluster = self.cluster
        consensus = self.consensus
        clock = self.clock
        healing = self.settings.healing
        self.rebuilds = Rebuilds(
            cluster, consensus, self.surveyor, self.maintenance, clock, healing, self._dependencies.run_apart
        )
        self.absences = AbsenceKeeper(
            cluster, consensus, self.disk, self.rebuilds, self.own_quorum, clock, self.jobs, healing
        )
        self._return = Return(self._review_services, self.committer.gate, self.jobs)
        self._serve(self.absences)
        self._follow_absences()

    def _compose_ring_changes(self) -> None:
        """Create what admits, trusts and replaces members."""
        store = self._store
        clock = self.clock
        jobs = self.jobs
        keys = self._dependencies.keys
        self.trust = NodeTrust(self.cluster, self.consensus, keys, store, clock, jobs, self.settings.timeouts)
        self.secret_change = SecretChange(
            lambda: [node for node in self.cluster.others if node not in keys.with_secret], self._use_new_secret
        )
        self.newcomers = Newcomers(
            self.cluster, self._dependencies.gossip, jobs, lambda: self.register.history, self._dependencies.connect
        )
        self.join_tokens = JoinTokens(
            self.settings,
            self.cluster,
            store,
            clock,
            self.newcomers,
            self.trust,
            lambda: self.addresses,
            lambda: self.disk.generation,
        )
        self.ring_changes = RingChanges(
            self.cluster,
            self.consensus,
            self.surveyor,
            self.maintenance,
            self.newcomers,
            self.trust,
            lambda: self.addresses,
            Weigher(self.cluster, self.surveyor, self.newcomers),
            {member.node: member.zone for member in self.settings.cluster.members},
        )
        self.local_nodes = LocalNodes(self.cluster, self.consensus, self.ring_changes, self.trust, self.status, store)
        self.recovery = RingRecovery(
            self.cluster,
            self.register,
            self.consensus,
            self.disk,
            self.surveyor,
            self.policies,
            self.newcomers,
            self.trust,
            self._dependencies.connect,
        )

    def _follow_absences(self) -> None:
        self._return.wake()
        self.absences.wake()

    def _coding_status(self) -> CodingStatus:
        return CodingStatus(self.fragment_refill.is_refilling, self.conversion.left_bytes, self.conversion.obstacle)

    def _on_ring_learned(self, before: RingState, state: RingState) -> None:
        self.rebalancer.job.run_soon()
        self.trust.drop_outdated_orders()
        self.rebuilds.on_ring_learned(before, state)
        self._follow_absences()
        if before.away.keys() - state.away.keys():
            self.handoff.on_peer_up()
            self.anti_entropy.on_peer_up()
        if before.away != state.away:
            self.collector.job.run_soon(self.cluster.limits.collect_soon_s)
        self.fragment_refill.wake()
        self.conversion.wake()
        is_other_ring = before.step is not Step.STABLE or before.ring.epoch != state.ring.epoch
        if state.step is Step.STABLE and is_other_ring:
            # Send data to its new owners.
            for worker in (self.walker, self.collector, self.anti_entropy):
                worker.job.run_soon()
            self.handoff.strays.expect_search([self.walker.job.status, self.collector.job.status])

    async def _use_new_secret(self) -> None:
        if self._dependencies.gossip is not None:
            await self._dependencies.gossip.use_new_secret()
        await self.access_keys.seal_again()
        await self.targets.seal_again()
