"""Asks one node, those of a machine, or all for a report."""

from typing import TypeVar

from dynafs.admin.survey.node_reports import check_known
from dynafs.membership.cluster import Cluster
from dynafs.membership.poll import Poll, poll
from dynafs.wire.messages.message import Question
from dynafs.wire.messages.operations import Report, decode_report

T = TypeVar("T")


async def ask_nodes(cluster: Cluster, name: str, request: Question[Report], kind: type[T]) -> Poll[T]:
    """Return the reports of a node or machine, of all if the name is empty. Raises NotFound."""

    async def ask(node: str) -> T:
        return decode_report((await cluster.call(node, request)).body, kind)

    return await poll({node: ask(node) for node in _nodes_named(cluster, name)})


def _nodes_named(cluster: Cluster, name: str) -> list[str]:
    # This node may still be waiting to join.
    if not name:
        return sorted({cluster.me, *cluster.view.nodes})
    if name in cluster.view.machines:
        return sorted(cluster.view.machines[name])
    if name != cluster.me:
        check_known(cluster, name)
    return [name]
