"""A member brings the other nodes of its machine into the ring: those of a new disk, and those of a replaced one.

The list comes from the machine's supervisor. Gossip would not do, since any node can claim a machine's name there.

A new machine raises its copies in the change that adds its disks. Until that has ended, its nodes hold back every
request that could store something or change the ring, and no other machine can join.

An imported store has one replica because MinIO had one drive, and not by choice. Its new disks wait for the operator.
"""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

import msgspec

from dynafs.admin.joining.node_trust import NodeTrust
from dynafs.admin.ring_changes.staging import RingChanges
from dynafs.admin.ring_changes.weights.replaced_disks import ReplacedDisks
from dynafs.admin.survey.node_health import Directory
from dynafs.api.operating.status import Problem
from dynafs.cluster.membership.cluster import Cluster
from dynafs.cluster.membership.ring_consensus import RingConsensus
from dynafs.cluster.membership.self_status import SelfStatus
from dynafs.core.ring.change import Change
from dynafs.core.ring.machines import machine_in
from dynafs.core.ring.ring import disk_count
from dynafs.core.ring.transition import RingState, Step
from dynafs.errors import Overloaded, RingError
from dynafs.errors.names import name_list
from dynafs.local.observe.events import get_logger
from dynafs.local.ports import Store

log = get_logger()

#: How long a new node waits for the rest of its machine before it is ready anyway; less than systemd allows a start.
WAIT_S_MAX = 60.0
WAIT_PAUSE_S = 0.05
#: How long a write waits for the copies of a new machine; less than clients wait for a response.
HOLD_S_MAX = 20.0


class LocalNode(msgspec.Struct, frozen=True):
    """A node of this machine.

    An upgraded node reads this from an older supervisor, so fields may only be added, and need defaults.

    is_blank: the node had never seen the ring when it started.
    can_join: it listens, and no other new node is still starting.
    path: the --data directory that it is in.
    problem: why it cannot run there. It then has no address and no key.
    is_awaited: it has neither crashed nor lost its disk.
    is_listening: it has opened its directory and its ports.
    cure: what to do about the problem, if that is an obstacle and not a failure of the disk.
    may_spread: it may enter a ring of one replica by itself, even if it is on a further disk.
    """

    node: str
    address: str
    key: bytes
    disk: str
    is_blank: bool
    can_join: bool = False
    path: str = ""
    problem: str = ""
    is_awaited: bool = False
    is_listening: bool = False
    cure: str = ""
    may_spread: bool = True


class LocalNodes:
    """Admits the nodes of this node's machine."""

    def __init__(
        self,
        cluster: Cluster,
        consensus: RingConsensus,
        changes: RingChanges,
        trust: NodeTrust,
        status: SelfStatus,
        store: Store,
    ) -> None:
        self._status = status
        self._replaced = ReplacedDisks(cluster, consensus, changes, store)
        self._cluster = cluster
        self._consensus = consensus
        self._changes = changes
        self._trust = trust
        #: as the supervisor last told
        self._told: Sequence[LocalNode] = ()
        self._logged: list[Problem] = []

    @property
    def directories(self) -> dict[str, Directory]:
        """{node of this machine: its directory}."""
        return {
            one.node: Directory(one.path, one.problem, self._is_starting(one), one.cure)
            for one in self._told
            if one.path
        }

    def _is_starting(self, one: LocalNode) -> bool:
        return one.is_awaited and (not one.is_listening or self._joins_by_itself(one))

    def _joins_by_itself(self, one: LocalNode) -> bool:
        return self._is_new(one.node) and not self._adds_risk(one)

    def _adds_risk(self, one: LocalNode) -> bool:
        ring = self._consensus.state.newest
        if one.may_spread or ring.n > 1 or self.is_founding:
            return False
        machine = self._status.location.machine
        return all((member.machine, member.disk) != (machine, one.disk) for member in ring.members)

    def problems(self) -> list[Problem]:
        """Return a warning with the operator's choices, if new disks wait for one."""
        state = self._consensus.state
        staged = {change.newcomer for change in state.staged}
        new = [one for one in self._told if one.can_join and self._is_new(one.node) and one.node not in staged]
        if not (waiting := list(filter(self._adds_risk, new))) or not self._cluster.is_member:
            return []
        machine = self._status.location.machine
        count = min(disk_count(state.newest.members) + len({one.disk for one in waiting}), 3)
        paths = name_list({one.path for one in waiting})
        text = f"new disks of {machine} wait ({paths}): with one replica, the loss of any disk would lose objects"
        action = (
            f"to keep {count} replicas, run `dynafs ring stage join {machine}`, `dynafs ring stage copies {count}`, "
            "then `dynafs ring commit`; to spread the one replica over all disks instead, restart with --copies 1 "
            "or DYNAFS_COPIES=1"
        )
        return [Problem("warning", text, action)]

    def _is_new(self, node: str) -> bool:
        # A node stays pinned when an operator removes it or cancels its join, and must not return by itself.
        state = self._consensus.state
        return node not in state.nodes and node not in state.keys.pinned

    @property
    def is_founding(self) -> bool:
        """Whether this is a node of a new machine that does not keep all its copies yet."""
        return self._status.first_copies.is_pending(self._consensus.state)

    async def wait_for_copies(self) -> None:
        """Return when `is_founding` has ended, however long that takes."""
        while self.is_founding:  # noqa: ASYNC110
            await asyncio.sleep(WAIT_PAUSE_S)

    async def hold_write(self) -> None:
        """Like `wait_for_copies`, for a request. Raises Overloaded."""
        try:
            await asyncio.wait_for(self.wait_for_copies(), HOLD_S_MAX)
        except TimeoutError:
            raise self._still_founding() from None

    def check_caller(self, node: str) -> None:
        """Raise Overloaded while a node that looks for its cluster would pass on writes to a single copy."""
        if self.is_founding and machine_in(node) != self._status.location.machine:
            raise self._still_founding()

    def _still_founding(self) -> Overloaded:
        machine = self._status.location.machine
        count = self._status.first_copies.n
        return Overloaded(f"machine {machine} is new, and stores nothing until {count} of its disks are in the ring")

    async def wait_for_disks(self, *, is_founder: bool) -> None:
        """Return when a machine that is the whole cluster has all its working disks in the ring.

        is_founder: also wait for the end of that change. There is no data to move, and the operator's own comes next.
        """

        def is_incomplete() -> bool:
            state = self._consensus.state
            is_alone = {one.node for one in self._told}.issuperset(state.nodes)
            is_moving = is_founder and state.step is not Step.STABLE
            return not self._told or (is_alone and (is_moving or any(map(self._is_starting, self._told))))

        with suppress(TimeoutError):
            async with asyncio.timeout(WAIT_S_MAX):
                while is_incomplete():  # noqa: ASYNC110
                    await asyncio.sleep(WAIT_PAUSE_S)

    async def admit(self, local_nodes: Sequence[LocalNode]) -> None:
        """Accept and weigh replaced disks. The machine's first running member also adds new ones.

        Raises DynafsError.
        """
        self._told = local_nodes
        local_nodes = [one for one in local_nodes if one.key]
        cluster = self._cluster
        state = self._consensus.state
        members = {one.node: one for one in state.ring.members}
        leader = next((one.node for one in local_nodes if one.node in members and cluster.is_up(one.node)), None)
        if (me := members.get(cluster.me)) is None or not me.machine:
            return
        for one in local_nodes:
            is_replaced = one.is_blank and one.node in cluster.view.machines[me.machine] and not cluster.is_up(one.node)
            if is_replaced and state.keys.is_approved(one.node) and state.keys.pinned[one.node] != one.key:
                await self._trust_replacement(one, is_leader=leader == cluster.me)
        await self._replaced.follow({one.node: one.key for one in local_nodes if one.node in members})
        if leader != cluster.me:
            return
        joins = [
            Change("join", one.node, "", None, me.zone, one.address, one.key, machine=me.machine, disk=one.disk)
            for one in local_nodes
            if one.can_join and self._joins_by_itself(one)
        ]
        if (problems := self.problems()) != self._logged:
            self._logged = problems
            for problem in problems:
                log.warning("machine.disks_waiting", reason=problem.text, next=problem.action)
        if not self.is_founding:
            await self._join(joins)
        elif any(one.can_join for one in local_nodes):
            await self._found(joins)

    async def _trust_replacement(self, local_node: LocalNode, *, is_leader: bool) -> None:
        if is_leader:
            await self._trust.trust_key(local_node.node, local_node.key)
        else:
            # This node may have started after the leader passed the key on.
            self._trust.accept_here(local_node.node, local_node.key)

    async def _found(self, joins: Sequence[Change]) -> None:
        state = self._consensus.state
        count = self._status.first_copies.n
        if state.step is not Step.STABLE:
            return
        if (disks := len({self._status.location.disk, *(join.disk for join in joins)})) < count:
            raise RingError(
                f"{count} replicas need {count} disks, but nodes run on {disks}; nothing is stored until the others "
                f"work, or the machine is started with --copies {disks}"
            )
        changes = [*joins, Change("copies", "", copies=count)]
        if state.staged and _staged(state) != changes:
            # They are of an interrupted start, which had other disks or options.
            await self._consensus.propose(state.cleared())
        await self._join(changes)

    async def _join(self, joins: Sequence[Change]) -> None:
        state = self._consensus.state
        if not joins or state.step is not Step.STABLE:
            return
        staged = _staged(state)
        if any(change not in joins for change in staged):
            raise RingError("other changes are staged; run `dynafs ring commit` or `dynafs ring clear`")
        if missing := [join for join in joins if join not in staged]:
            missing = await self._changes.weigher.weighed(state, missing, must_answer=True)
            state, _ = await self._changes.staging(state, missing)
            await self._consensus.propose(state)
        await self._changes.commit(state, None)
        log.info("machine.growing", nodes=[join.node for join in joins if join.newcomer])


def _staged(state: RingState) -> list[Change]:
    """Return the staged changes as they were before they were weighed."""
    return [replace(one, weight=None) for one in state.staged]
