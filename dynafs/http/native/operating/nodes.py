"""Nodes: draining, restarting and throttling them, and how this one is."""

from aiohttp import web

from dynafs.api.operating.nodes import ClusterView, Health, NodeAction, Readiness, Throttle
from dynafs.core.access.minio.inspection import check_sees_buckets
from dynafs.http.native.operating.owners import instance_of
from dynafs.http.native.queries import DrainQuery, RateQuery, RestartQuery
from dynafs.http.responses import json_response
from dynafs.http.routing.parameters import NoQuery, decoded
from dynafs.http.routing.route import Call, PlainCall
from dynafs.local.observe import metrics
from dynafs.services import Services


def node_name(rest: str) -> str:
    """Return the node that NODE/ACTION, still percent-encoded, names. Raises NameInvalid."""
    return decoded(rest.partition("/")[0], "node")


class NodeRoutes:
    """Reports on this node, and carries out orders to any node."""

    def __init__(self, services: Services) -> None:
        self._services = services

    async def alive(self, _: PlainCall) -> web.StreamResponse:
        """Return 200: the process answers."""
        return json_response(Health("alive"))

    async def ready(self, _: PlainCall) -> web.StreamResponse:
        """Return 200 when this node should get requests, 503 when others should."""
        services = self._services
        status = services.readiness()
        instance = instance_of(services, services.settings.node.name, services.status.started_ms)
        return json_response(Readiness(status, instance), 200 if status == "ready" else 503)

    async def metrics(self, call: PlainCall) -> web.StreamResponse:
        """Return the metrics in the text format of Prometheus."""
        check_sees_buckets(call.access.key)
        if self._services.has_quorum():
            await self._services.bucket_metrics.update()
        await self._services.space_meter.update_metrics()
        is_ready = self._services.readiness() == "ready"
        is_refilling = self._services.fragment_refill.is_refilling
        self._services.health_metrics.update(
            is_ready=is_ready, is_refilling_fragments=is_refilling, is_healing=self._services.absences.is_on
        )
        metrics.failing_work.set(sum(not one.is_effect for one in self._services.failures.found()))
        self._services.notifier.update_metrics()
        return web.Response(body=metrics.render(), headers={"Content-Type": "text/plain; version=0.0.4"})

    async def activity(self, _: PlainCall) -> web.StreamResponse:
        """Return what clients asked of each node during the last hour."""
        return json_response(await self._services.activity.ask())

    async def audit(self, _: PlainCall) -> web.StreamResponse:
        """Return the latest entries of all audit logs."""
        return json_response(await self._services.audit.ask())

    async def cluster(self, _: PlainCall) -> web.StreamResponse:
        """Return the cluster's parameters, and which nodes this one can reach."""
        services = self._services
        cluster = self._services.settings.cluster
        is_up = {member.node: services.cluster.membership.is_up(member.node) for member in services.ring.members}
        n = services.cluster.view.n
        default = services.buckets.default
        return json_response(
            ClusterView(
                cluster.id,
                services.settings.node.name,
                n,
                default.r,
                default.w,
                services.has_quorum(),
                is_up,
                services.disk.is_complete,
            )
        )

    async def drain(self, call: Call[str, DrainQuery, None]) -> web.StreamResponse:
        """Take a node out of service."""
        await self._services.maintenance.drain(call.target, for_restart=call.query.for_restart)
        return json_response(NodeAction(call.target, "drain"), 202)

    async def resume(self, call: Call[str, NoQuery, None]) -> web.StreamResponse:
        """Put a node back into service."""
        await self._services.late_writes.check_order()
        await self._services.maintenance.resume(call.target)
        return json_response(NodeAction(call.target, "resume"), 202)

    async def restart(self, call: Call[str, RestartQuery, None]) -> web.StreamResponse:
        """Restart the process of a node."""
        await self._services.maintenance.restart(call.target, [call.target], is_forced=call.query.force)
        return json_response(NodeAction(call.target, "restart"), 202)

    async def check(self, call: Call[str, NoQuery, None]) -> web.StreamResponse:
        """Return whether a node would come back from a restart."""
        return json_response(await self._services.restart_checks.ask(call.target, [call.target]))

    async def throttle(self, call: Call[None, RateQuery, None]) -> web.StreamResponse:
        """Limit how fast every node fetches data while the ring changes, or converts it afterwards."""
        limit = call.query.bytes_per_s_max
        # Its failures add nothing: the same nodes miss the next order.
        await self._services.maintenance.limit("conversion", limit)
        reached, failed = await self._services.maintenance.limit("ring", limit)
        return json_response(Throttle(limit, failed, reached))
