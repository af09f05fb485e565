"""Makes S3 requests wait while the node starts, or imports MinIO's volume.

Problem: start scripts run `mc` as soon as the health check passes. It waits for a response, but does not retry a 503.

Rule: every request waits briefly. A complete request of `mc` is then held until the import ends, if a place is free.
Its key may only arrive with the import, so it is not authenticated yet, and one address gets few places.
"""

import asyncio
import re
from contextlib import suppress

from dynafs.errors import ImportUnderWay, Overloaded
from dynafs.http.access.proxies import client_address
from dynafs.http.connections.connection_limits import ConnectionLimits, counted_address
from dynafs.http.pipeline.request import ClientRequest
from dynafs.http.s3.parsing import S3Request
from dynafs.services import Services

#: Scripts take liveness for readiness, and not all of their clients retry. So a request waits this long for the start.
START_WAIT_S = 2.0
START_PAUSE_S = 0.01
HOLD_S = 360.0
HOLD_PAUSE_S = 0.1
HELD_MAX = 64
#: `mc` gives the name of its file and its release. `mc alias set` gives neither, but asks for a bucket of this kind.
_MC_AGENT = re.compile(r"-go/\S+ (mc/|mcli/|minio-client/|\S+/(RELEASE|DEVELOPMENT)\.)")
_MC_BUCKETS = ("probe-bsign-", "probe-bucket-sign-")


class StartGate:
    """The S3 requests of one node that wait for its start."""

    def __init__(self, services: Services, limits: ConnectionLimits) -> None:
        self._status = services.status
        self._settings = services.settings.http
        # A held connection is never closed to make room, and probes must find some.
        self._held_max = min(HELD_MAX, limits.lowest_count_max // 4)
        # A script may run commands in parallel, and all scripts behind a published port have one address.
        self._of_address_max = max(self._held_max // 4, 1)
        #: the address of each held request; empty for loopback, which is exempt from all limits per address
        self._held: list[str] = []

    async def wait(self, request: ClientRequest, parsed: S3Request) -> None:
        """Wait until the first access key and the declared buckets exist, and an import is complete.

        Raises Overloaded or ImportUnderWay if that takes too long. Clients retry after these errors, but not after an
        unknown key or bucket.
        """
        status = self._status
        was_importing = status.is_importing
        with suppress(TimeoutError):
            async with asyncio.timeout(START_WAIT_S):
                while status.is_provisioning or status.is_importing:  # noqa: ASYNC110
                    await asyncio.sleep(START_PAUSE_S)
        # Behind the unread rest of a body, the close of a client that has left would stay unseen.
        if _is_from_mc(parsed) and request.content.is_eof():
            await self._hold(request)
        if status.is_importing or (was_importing and request.client.presence() == "gone"):
            raise ImportUnderWay(status.import_progress)
        if status.is_provisioning:
            raise Overloaded("the node is starting, and its first access key or buckets do not exist yet")

    async def _hold(self, request: ClientRequest) -> None:
        """Wait for the import in a free place, until the client leaves or the node stops, as after a failed import."""
        status = self._status
        address = counted_address(client_address(self._settings, request.client.address, request.headers))
        if len(self._held) >= self._held_max or (address and self._held.count(address) >= self._of_address_max):
            return
        self._held.append(address)
        try:
            with suppress(TimeoutError):
                async with asyncio.timeout(HOLD_S):
                    while status.is_importing and not status.is_draining and not request.client.has_left:  # noqa: ASYNC110
                        await asyncio.sleep(HOLD_PAUSE_S)
        finally:
            self._held.remove(address)


def _is_from_mc(request: S3Request) -> bool:
    return request.bucket.startswith(_MC_BUCKETS) or bool(_MC_AGENT.search(request.headers.get("User-Agent", "")[:200]))
