"""The file service's multipart uploads."""

from dynafs.contents.chunker import BodyInfo
from dynafs.files.history.locks import NO_LOCK
from dynafs.files.notifications import COMPLETE
from dynafs.gateway.planner import Planner
from dynafs.gateway.requests import Write
from dynafs.multipart.open_uploads import OpenUploads
from dynafs.multipart.part_choice import EVERY_PART, Completion
from dynafs.multipart.upload_records import UploadSession
from dynafs.multipart.upload_sessions import UploadSessions
from dynafs.ports import Clock


class MultipartGateway:
    """Begins, continues and completes multipart uploads. Raises like `FileGateway`."""

    def __init__(self, planner: Planner, sessions: UploadSessions, open_uploads: OpenUploads, clock: Clock) -> None:
        self._planner = planner
        self._sessions = sessions
        self._clock = clock
        # Parts live in a system bucket, so these calls need nothing of the client's bucket.
        self.find = sessions.find
        self.parts = sessions.parts
        self.abort = sessions.abort
        self.put_part = sessions.put_part
        self.copy_part = sessions.copy_part
        self.list = open_uploads.page

    async def begin(
        self, write: Write, body: BodyInfo, checksum_algorithm: str = "", *, is_listed: bool = False
    ) -> tuple[str, UploadSession]:
        """Begin an upload; return its id and its state. body: of the whole file. See `UploadSession` for the other
        parameters. Raises QuotaExceeded, LockNotEnabled, RetentionInvalid."""
        # A bucket that is being deleted waits for this, and then deletes its listed uploads.
        async with self._planner.protect_bucket(write) as policy:
            await self._planner.check_lock(write)
            key = await self._planner.key(write)
            session = UploadSession(
                bucket=write.name.bucket,
                path=write.name.path,
                content_type=body.content_type,
                metadata=dict(body.metadata),
                chunk_size_bytes=self._planner.chunk_size_bytes(policy),
                began_unix_ms=self._clock.wall_ms(),
                has_md5_etags=body.has_md5_etag,
                checksum_algorithm=checksum_algorithm,
                is_listed=is_listed,
                lock=None if write.lock == NO_LOCK else write.lock,
                envelope=None if key is None else key.envelope,
            )
            return await self._sessions.begin(session), session

    async def complete(
        self, upload_id: str, session: UploadSession, write: Write, wanted: Completion = EVERY_PART
    ) -> tuple[UploadSession, bool]:
        """Make the file out of its parts; return the upload with its result, and whether its bucket is available.
        Raises what `UploadSessions.complete` raises."""
        # An upload does not bring back a bucket that was deleted after it began.
        async with self._planner.protect_bucket(write._replace(creates_bucket=False)) as policy:
            target = await self._planner.target(write._replace(event=COMPLETE), policy)
            if session.lock is not None:
                # It was checked when the upload began; its date may have passed since.
                target = target._replace(lock=session.lock)
            return await self._sessions.complete(upload_id, session, target, wanted), policy.is_available
