"""Retries of quorum operations that met a node with a newer ring."""

from collections.abc import Awaitable, Callable
from typing import TypeVar

from dynafs.errors import QuorumError, RingOutdated
from dynafs.membership.cluster import Cluster
from dynafs.ring.view import RingView

T = TypeVar("T")

#: Ring states that one operation follows before it gives up.
VIEWS_MAX = 4


async def with_current_ring(cluster: Cluster, attempt: Callable[[RingView], Awaitable[T]]) -> T:
    """Run a quorum operation by the current ring; when nodes reject it as outdated, fetch their ring and run it again.

    Raises what the attempt raises.
    """
    for _ in range(VIEWS_MAX):
        view = cluster.view
        try:
            return await attempt(view)
        except QuorumError as error:
            ahead = [node for node, code in error.failures.items() if code == RingOutdated.code]
            if not ahead:
                raise
            await cluster.catch_up_to_serve(ahead)
            if cluster.view is view:
                raise
    return await attempt(cluster.view)
