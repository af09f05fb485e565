"""Promises and accepts of many files in one request. Each row is handled like a request of its own."""

import asyncio

from dynafs.errors import DynafsError, Promised, RequestInvalid
from dynafs.peers.dispatcher import Dispatcher
from dynafs.ports import Answer, Storing
from dynafs.replica.records import RecordService
from dynafs.wire.messages.batches import AcceptWrites, PreparedRecords, PrepareRecords
from dynafs.wire.messages.bulk import checked_rows
from dynafs.wire.messages.records import PrepareRecord, RecordReply, StoreRecord


class BatchService:
    """Serves `coordinator.bulk.shared_rounds`."""

    def __init__(self, records: RecordService) -> None:
        self._records = records

    def register(self, dispatcher: Dispatcher) -> None:
        """Register the handlers."""
        dispatcher.register(PrepareRecords, lambda peer, request, body: self.prepare(peer, request, bytes(body)))
        dispatcher.register(AcceptWrites, self.accept)

    async def prepare(self, peer: str, request: PrepareRecords, body: bytes) -> Answer[PreparedRecords]:
        """Raises RequestInvalid, and like `RecordService.prepare`, except for Promised."""
        rows = checked_rows(body, "key and digest")
        if len(rows) != len(request.stamps):
            raise RequestInvalid("stamps", "give one for each row")
        replies = await asyncio.gather(
            *(
                self._promise(peer, PrepareRecord(key, stamp, request.ring_version), digest)
                for (key, digest), stamp in zip(rows, request.stamps, strict=True)
            )
        )
        clock = next(filter(None, replies), RecordReply(b""))
        left = [number for number, reply in enumerate(replies) if reply is None]
        return Answer(PreparedRecords(left, clock.wall_ms, clock.reached_ms))

    async def _promise(self, peer: str, request: PrepareRecord, digest: bytes) -> RecordReply | None:
        """Return None unless the stamp is promised, and the record has this digest."""
        try:
            reply = (await self._records.prepare(peer, request)).message
        except Promised:
            return None
        return reply if reply.digest == digest else None

    def accept(self, peer: str, request: AcceptWrites, body: bytes | bytearray) -> Storing:
        """Store each record in the body. The future fails if any of them is refused."""
        stored = []
        for key, data in checked_rows(bytes(body), "key and record"):
            one = StoreRecord(key, request.hint_for, request.is_counted, request.ring_version, is_accept=True)
            stored.append(self._store(peer, one, data))
        return Storing(asyncio.ensure_future(self._all_stored(stored)))

    def _store(self, peer: str, request: StoreRecord, data: bytes) -> "asyncio.Future[None]":
        try:
            return self._records.store(peer, request, data).future
        except DynafsError as error:
            refused: asyncio.Future[None] = asyncio.get_running_loop().create_future()
            refused.set_exception(error.with_traceback(None))
            return refused

    async def _all_stored(self, stored: "list[asyncio.Future[None]]") -> None:
        await asyncio.gather(*stored)
