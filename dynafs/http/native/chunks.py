"""Chunks: reading one by its id."""

import time

from aiohttp import web

from dynafs.core.files.conditions import Validators, needs_contents, select_ranges
from dynafs.core.files.manifest import CHUNK_ID_SIZE_BYTES
from dynafs.core.files.ranges import ByteRange
from dynafs.errors import NotFound, RequestInvalid
from dynafs.http.connections.outflow import Outflow
from dynafs.http.headers.fields import conditions_of
from dynafs.http.responses import not_modified_response
from dynafs.http.routing.parameters import NoQuery
from dynafs.http.routing.route import OCTETS, Call
from dynafs.http.shared.download import whole
from dynafs.services import Services


def chunk_id(text: str) -> bytes:
    """Return the id that a path segment has in hexadecimal. Raises RequestInvalid."""
    try:
        found = bytes.fromhex(text)
    except ValueError:
        found = b""
    if len(found) != CHUNK_ID_SIZE_BYTES or len(text) != 2 * CHUNK_ID_SIZE_BYTES:
        raise RequestInvalid("id", f"a chunk's id has {2 * CHUNK_ID_SIZE_BYTES} hexadecimal digits")
    return found


class ChunkRoutes:
    """Reads chunks."""

    def __init__(self, services: Services) -> None:
        self._services = services

    async def get(self, call: Call[bytes, NoQuery, None]) -> web.StreamResponse:
        """Send a chunk's verified bytes, or one range of them, from a copy or from its fragments."""
        services = self._services
        request = call.request.general
        wanted = call.target
        now_s = time.time()
        if not await services.inspector.may_exist(wanted):
            raise NotFound("chunk", wanted.hex())
        fields = {
            "Content-Type": OCTETS,
            "ETag": f'"{wanted.hex()}"',
            "Accept-Ranges": "bytes",
            "X-Content-Type-Options": "nosniff",
        }
        current = Validators(wanted.hex())
        conditions = conditions_of(request.headers)
        if conditions is not None and not needs_contents(conditions, current, now_s):
            return not_modified_response(fields)
        outflow = Outflow.of(request, services.settings.http)
        with await services.files.take(services.settings.cluster.chunk_size_bytes, outflow):
            cached = services.chunks.read_now(wanted)
            body = cached if cached is not None else await services.chunks.read_without_repair(wanted)
            if request.method == "HEAD":
                return web.Response(headers={**fields, "Content-Length": str(len(body))})
            ranges = None if conditions is None else select_ranges(conditions, current, len(body), now_s)
            status = 200
            part = ByteRange(0, len(body))
            if ranges is not None and len(ranges) == 1:
                status = 206
                part = ranges[0]
                fields["Content-Range"] = f"bytes {part.start}-{part.stop - 1}/{len(body)}"
            response = web.StreamResponse(status=status, headers=fields)
            response.content_length = part.stop - part.start
            return await outflow.send(request, response, whole(memoryview(body)[part.start : part.stop]))
