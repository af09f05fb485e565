"""Owners: which node owns which files, so that clients can send a request to a node that need not forward it.

A client gets an address that only its own machine reaches only when it is on that machine and so is the node.
"""

import asyncio

from aiohttp import web
from blake3 import blake3

from dynafs.admin.survey.node_status import NodeReport
from dynafs.api.headers import OWNERS
from dynafs.api.operating.ring import OwnerNode, RingOwners
from dynafs.config import is_loopback, is_loopback_host
from dynafs.core.files import FileName
from dynafs.core.ring import Ring, file_hash
from dynafs.core.ring.names import is_address
from dynafs.core.ring.view import RingView
from dynafs.http.responses import json_response
from dynafs.http.routing.route import PlainCall
from dynafs.services import Services

#: How long one survey of all nodes serves further requests.
SURVEY_KEPT_S = 1.0
INSTANCE_SIZE_BYTES = 8


def owners_header(services: Services, name: FileName) -> dict[str, str]:
    """Return the header that names an object's live owners, in order of preference.

    There is no such header if this node is an owner itself and is not draining.
    """
    cluster = services.cluster
    owners = cluster.view.readers(file_hash(name.key))
    if cluster.me in owners and not services.maintenance.is_draining:
        return {}
    others = ", ".join(node for node in owners if node != cluster.me and cluster.is_up(node))
    return {OWNERS: others} if others else {}


def instance_of(services: Services, node: str, started_ms: int) -> str:
    """Return what identifies a node since its start: with it clients check an address that another node gave them."""
    text = f"{services.settings.cluster.id}\0{node}\0{started_ms}"
    return blake3(text.encode()).hexdigest(INSTANCE_SIZE_BYTES)


def is_for_client(http: str, peers: str, *, is_near: bool) -> bool:
    """Return whether a client may be sent to a node's HTTP address.

    peers: the address at which this node calls that node, or empty if they are the same node.
    is_near: whether the client is on the same machine as this node.
    """
    if not http or not is_address(http):
        return False
    return not is_loopback(http) or (is_near and (not peers or is_loopback(peers)))


class OwnerRoutes:
    """Describes the owners of all partitions."""

    def __init__(self, services: Services) -> None:
        self._services = services
        self._survey: asyncio.Task[dict[str, NodeReport]] | None = None
        self._surveyed_s = 0.0
        #: the latest ring, and its owners as positions among its members
        self._described: tuple[Ring, list[list[int]]] | None = None

    async def owners(self, call: PlainCall) -> web.StreamResponse:
        """Return the members with their addresses for clients, and the owners of every partition."""
        reports = await self._reports()
        view = self._services.cluster.view
        ring = view.reading_ring
        is_near = is_loopback_host(call.request.general.remote or "")
        nodes = [self._node(member.node, view, reports, is_near=is_near) for member in ring.members]
        return json_response(
            RingOwners(
                self._services.settings.node.name,
                view.version,
                view.state.step,
                ring.epoch,
                view.partition_count,
                ring.n,
                nodes,
                self._rows(ring),
            )
        )

    def _node(self, node: str, view: RingView, reports: dict[str, NodeReport], *, is_near: bool) -> OwnerNode:
        report = reports.get(node, NodeReport(problem="not_asked"))
        peers = "" if node == self._services.cluster.me else self._services.addresses.get(node, "")
        http = report.status.http if is_for_client(report.status.http, peers, is_near=is_near) else ""
        keys = view.state.store_keys
        held = report.status.master_key
        if keys.current_id and keys.fingerprint not in (held.present, held.previous):
            # It would refuse encrypted files, and a client cannot send the body of a write twice.
            http = ""
        instance = instance_of(self._services, node, report.status.started_ms)
        return OwnerNode(node, view.zones[node], http, not report.problem, report.status.is_draining, instance)

    def _rows(self, ring: Ring) -> list[list[int]]:
        if self._described is None or self._described[0] is not ring:
            places = {member.node: place for place, member in enumerate(ring.members)}
            self._described = ring, [[places[node] for node in nodes] for nodes in ring.owners]
        return self._described[1]

    async def _reports(self) -> dict[str, NodeReport]:
        """Return the reports of all nodes; requests that come at about the same time share one survey."""
        loop = asyncio.get_running_loop()
        if self._survey is None or (self._survey.done() and loop.time() > self._surveyed_s + SURVEY_KEPT_S):
            self._survey = asyncio.create_task(self._services.surveyor.ask_briefly())
            self._survey.add_done_callback(self._on_surveyed)
        return await asyncio.shield(self._survey)

    def _on_surveyed(self, survey: asyncio.Task[dict[str, NodeReport]]) -> None:
        self._surveyed_s = survey.get_loop().time()
        if survey.cancelled() or survey.exception() is not None:
            self._survey = None
