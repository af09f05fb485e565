"""The body of a fast-path read that was read in one piece, and what becomes of it when the client is slow."""

from contextlib import closing
from functools import partial
from typing import NamedTuple

from dynafs.cluster.admission.reservation import Reservation
from dynafs.core.files import FileName, Version
from dynafs.http.connections.feeder import STEP_BYTES, Feeder
from dynafs.http.connections.outflow import Outflow
from dynafs.http.pipeline.request import Request
from dynafs.objects.gateway import FileGateway


class LoadedBody(NamedTuple):
    """The bytes of a version from start to stop (exclusive), at most a chunk's length, in reserved memory."""

    parts: list[memoryview]
    reservation: Reservation
    client: Outflow
    files: FileGateway
    name: FileName
    version: Version
    start: int
    stop: int

    @property
    def size_bytes(self) -> int:
        """The size of the body."""
        return self.stop - self.start

    @property
    def fits(self) -> bool:
        """Whether it can be written at once, without leaving much in the transport."""
        return self.size_bytes <= STEP_BYTES or self.size_bytes <= self.client.room_bytes()

    async def feed(self, request: Request) -> bool:
        """Send it as the client takes it; return whether the client is still there."""
        return await self.client.finish(request, 0, partial(self._feed, request))

    async def _feed(self, request: Request) -> None:
        sent_bytes = self.client.offer(self.parts[0])
        if sent_bytes == self.size_bytes:
            return
        self.parts[0] = self.parts[0][sent_bytes:]
        feeder = Feeder(self.client, self.version, [(self.start + sent_bytes, self.stop)])
        await feeder.open_unread(lambda ranges: self.files.open(self.name, self.version, ranges, self.client))
        with closing(feeder):
            await feeder.send_loaded(self.parts)
            self.parts.clear()
            self.reservation.release()
            await feeder.send(partial(self.client.take_turn, request), request.recheck)
