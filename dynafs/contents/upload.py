"""Uploads: store a body and commit it as a version."""

from collections import defaultdict
from collections.abc import AsyncIterator
from contextlib import nullcontext
from functools import partial

from dynafs.admission.chunk_buffer import ChunkBuffer
from dynafs.contents.chunker import Chunker, ChunkerServices, UploadPlan, size_mismatch
from dynafs.contents.encryption import BodyEncryptor
from dynafs.contents.inline_window import COUNTED_SIZE_BYTES_MIN, InlineWindow
from dynafs.contents.publish import Held, Publisher
from dynafs.contents.read_ahead import ReadAhead
from dynafs.coordinator.commit import Committer
from dynafs.coordinator.forwarding import Receipt
from dynafs.files.version import UPLOAD_ID_SIZE_BYTES
from dynafs.jobs.tasks import note_failure
from dynafs.quorum import QuorumPolicy
from dynafs.wire.segments import chunk_id_of


class Uploader:
    """Receives the bodies of uploads. One per node. inline_limit_bytes: bodies up to this size are stored in the
    record."""

    def __init__(
        self, committer: Committer, publisher: Publisher, services: ChunkerServices, inline_commit_s: float
    ) -> None:
        """services: what each upload's chunker uses. inline_commit_s: the target of the windows for inline files."""
        self._committer, self._publisher = committer, publisher
        #: one for each quorum, so that writes which wait for every owner hold up no others
        self._windows = defaultdict[QuorumPolicy, InlineWindow](partial(InlineWindow, inline_commit_s))
        self._seats, self._services = services.seats, services
        self.inline_limit_bytes = services.inline_limit_bytes

    async def upload(self, plan: UploadPlan, source: AsyncIterator[bytes]) -> Receipt:
        """Store the body and commit it as the file's newest version.

        Unless this returns, nothing becomes visible; only after WriteQuorumLost with the outcome "unknown" the version
        may appear. Raises BodyIncomplete, DigestMismatch, Overloaded, and what `Publisher.publish` raises.
        """
        target, plain_bytes = plan.target, plan.body.size_bytes
        if plan.encryption is not None:
            encryptor = BodyEncryptor(plan, plan.encryption, self._services.clock)
            plan, source = encryptor.stored_plan(plan), encryptor.blocks(source)
        size_bytes = plan.body.size_bytes
        if size_bytes is not None and size_bytes <= self._services.inline_limit_bytes:
            return await self._upload_small(plan, size_bytes, source)
        await self._publisher.precheck(target, plain_bytes or 0)
        with self._seats.open(plan.buffer_bytes(), plan.body.client) as seat:
            context = None
            if target.condition is None:
                context = self._committer.begin_context(target.name.key, target.policy)
            chunker = Chunker(self._services, plan, seat)
            pieces = ReadAhead(source, plan.body, self._services.spool)
            pin = self._services.pins.hold(chunker.upload_id)
            try:
                async with chunker, pieces:
                    async for piece in pieces:
                        await chunker.feed(piece)
                        del piece  # its seat is gone, and the client may pause now
                    draft = await chunker.finish()
            except BaseException:
                chunker.abandon()
                raise
            else:
                # A body of unknown size may have turned out to be small.
                async with self._windows[target.policy].room_for(draft.size_bytes) if draft.inline else nullcontext():
                    return await self._publisher.publish(target, draft, Held(chunker.lease, chunker.abandon), context)
            finally:
                pin.release()
                if context is not None:
                    context.cancel()
                    context.add_done_callback(note_failure)

    async def _upload_small(self, plan: UploadPlan, size_bytes: int, source: AsyncIterator[bytes]) -> Receipt:
        """Store a small body inline in its record. It arrives almost at once, so only the commit reads the context."""
        buffer, left_bytes = ChunkBuffer(), size_bytes
        upload_id = self._services.clock.random_bytes(UPLOAD_ID_SIZE_BYTES)
        with self._seats.open(max(size_bytes, 1), plan.body.client) as seat:
            async for piece in source:
                if not seat.try_grow(len(piece)):
                    await seat.grow(len(piece))
                buffer.add(piece)
                left_bytes -= len(piece)
                if left_bytes < 0:
                    break
            if left_bytes:
                raise size_mismatch(size_bytes - left_bytes, size_bytes)
            return await self._commit_small(plan, upload_id, buffer.take())

    async def store(self, plan: UploadPlan, body: bytes) -> Receipt:
        """Store a whole body of at most `inline_limit_bytes`, and commit it like `upload`."""
        if plan.encryption is not None:
            return await self.upload(plan._replace(body=plan.body._replace(size_bytes=len(body))), _in_one_piece(body))
        upload_id = self._services.clock.random_bytes(UPLOAD_ID_SIZE_BYTES)
        with self._seats.open(max(len(body), 1), plan.body.client) as seat:
            if not seat.try_grow(len(body)):
                await seat.grow(len(body))
            return await self._commit_small(plan, upload_id, body)

    async def _commit_small(self, plan: UploadPlan, upload_id: bytes, body: bytes) -> Receipt:
        digests = plan.digests()
        await digests.add(body)
        await digests.check()
        chunk_ids = [] if plan.body.has_md5_etag else [chunk_id_of(body)]  # they only make the ETag
        draft = plan.draft(upload_id, len(body), chunk_ids, digests, inline=body)
        if len(body) < COUNTED_SIZE_BYTES_MIN:
            return await self._publisher.publish(plan.target, draft)
        async with self._windows[plan.target.policy].room_for(len(body)):
            return await self._publisher.publish(plan.target, draft)


async def _in_one_piece(body: bytes) -> AsyncIterator[bytes]:
    yield body
