"""Asking nodes for the sizes of their disks, and giving changes of the ring the weights that follow from them."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from dynafs.admin.joining.newcomers import Newcomers
from dynafs.admin.survey.node_status import CONNECT_MAX_S, NodeReport, StatusSurvey
from dynafs.cluster.membership.cluster import Cluster
from dynafs.core.ring.change import Change, changed
from dynafs.core.ring.ring import Member
from dynafs.core.ring.transition import RingState
from dynafs.core.ring.weights import FileSystem, Sizes, newcomer_weight, sizes_of, successor_weight, weights_by_size
from dynafs.errors import ChangeRefused, NodesApart
from dynafs.errors.names import name_list

_BY_SIZE = "weights by size"


def file_systems_in(reports: Mapping[str, NodeReport]) -> dict[str, FileSystem]:
    """Return the file systems of the nodes that report a size."""
    return {
        node: FileSystem(space.file_system or node, space.total_bytes)
        for node, one in reports.items()
        if (space := one.status.disk.space) and space.total_bytes
    }


class Weigher:
    """Chooses weights. Methods raise RequestInvalid or RingError for changes that do not fit the ring."""

    def __init__(self, cluster: Cluster, surveyor: StatusSurvey, newcomers: Newcomers) -> None:
        self._cluster = cluster
        self._surveyor = surveyor
        self._newcomers = newcomers

    async def weighed(self, state: RingState, changes: Sequence[Change], *, must_answer: bool = False) -> list[Change]:
        """Return changes that are to follow the staged ones, with a weight for each newcomer that has none.

        must_answer: raise NodesApart for one that is not reached. Otherwise a node can be staged before it runs.
        """
        joining = [one for one in changes if one.newcomer]
        # Also those that have a weight, since the plan names each that does not answer.
        expected = [one for one in joining if must_answer or self._is_running(one.newcomer)]
        await self._newcomers.reach({one.newcomer: one.address for one in expected}, CONNECT_MAX_S)
        unweighed = [one for one in joining if one.weight is None]
        if not unweighed:
            return list(changes)
        members = _staged_members(state)
        by_name = {one.node: one for one in (*members, *changed(state.newest.members, (*state.staged, *changes)))}
        gaps = [f"{one.newcomer} does not answer" for one in unweighed if not self._cluster.is_up(one.newcomer)]
        if must_answer and gaps:
            raise NodesApart("; ".join(gaps), gaps=gaps)
        sizes = await self.sizes(list(by_name.values()))
        found = list(changes)
        for change in unweighed:
            new = by_name[change.newcomer]
            if change.kind == "join":
                weight = newcomer_weight(new, members, sizes)
            else:
                weight = successor_weight(new, by_name[change.node], members, sizes)
            found[changes.index(change)] = replace(change, weight=weight)
        return found

    async def by_size(self, state: RingState) -> list[Change]:
        """Return the changes that make all weights follow the sizes, after the staged ones."""
        members = _staged_members(state)
        sizes = await self.sizes(members)
        if unknown := [one.node for one in members if one.node not in sizes and one.node not in state.newest.vacated]:
            advice = "start what is down, or set single weights with `dynafs ring stage weight NODE WEIGHT`"
            raise ChangeRefused(_BY_SIZE, f"the disk size of {name_list(unknown)} is unknown; {advice}")
        if not (weights := weights_by_size(members, sizes)):
            raise ChangeRefused(_BY_SIZE, "the weights follow the sizes of the disks already, or are staged to")
        return [Change("weight", node, weight=weight) for node, weight in weights.items()]

    async def sizes(self, members: Sequence[Member]) -> Sizes:
        """Return the sizes of those members that answer."""
        return sizes_of(members, await self.file_systems([one.node for one in members]))

    async def file_systems(self, nodes: Sequence[str]) -> dict[str, FileSystem]:
        """Return the file systems of those nodes that answer."""
        return file_systems_in(await self._surveyor.ask(among=list(filter(self._cluster.is_up, nodes))))

    def _is_running(self, node: str) -> bool:
        kin = self._newcomers.kin(node)
        return not kin.is_avoided if kin else node in self._newcomers.waiting


def _staged_members(state: RingState) -> tuple[Member, ...]:
    state.check_staged()
    return changed(state.newest.members, state.staged)
