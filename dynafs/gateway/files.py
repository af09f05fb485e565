"""The file service: stat, open, list, put, copy, delete, and changes of versions."""

from collections.abc import AsyncIterator, Awaitable, Sequence
from contextlib import suppress
from functools import partial

from dynafs.admission.reservation import Client, Reservation
from dynafs.catalog.buckets import Buckets
from dynafs.catalog.listing import Listing, ListingReader
from dynafs.contents.assembly import AssemblyServices
from dynafs.contents.chunker import BodyInfo
from dynafs.contents.download import Download
from dynafs.contents.file_keys import Encryption, customer_file_key
from dynafs.contents.moves import Attributes, CopyAttributes, copy_file
from dynafs.contents.own_writes import OwnWriteReader, wanted_write
from dynafs.contents.publish import Recheck
from dynafs.contents.upload import Uploader
from dynafs.errors import NotFound, OutcomeUnknown, PreconditionFailed, RequestInvalid
from dynafs.events.announcer import Cause
from dynafs.events.event import Actor, FindActor
from dynafs.files import FileName, Record, Version
from dynafs.files.history.changes import Change, Purge, SetAcl, SetTags
from dynafs.files.history.ids import NULL_ID, check_version_id
from dynafs.files.history.locks import NO_LOCK, Lock
from dynafs.files.history.rule import check_lockable
from dynafs.files.notifications import COPY, DELETE
from dynafs.files.ranges import ByteRange
from dynafs.gateway.copying import Copier
from dynafs.gateway.planner import Planner
from dynafs.gateway.requests import NO_OVERRIDE, CopySource, QuorumOverride, Replaces, Write, Written

#: Attempts to change the attributes of a file that other clients write at the same time.
AMEND_ATTEMPTS_MAX = 10

PAGE_BUCKETS = 1000


class FileGateway:
    """Reads and writes clients' files. Calls raise NotFound for a missing bucket, PolicyRefused for a quorum that the
    bucket does not allow, and QuorumError; writes also raise BucketClosing."""

    def __init__(
        self,
        buckets: Buckets,
        planner: Planner,
        uploader: Uploader,
        assembly: AssemblyServices,
        own_writes: OwnWriteReader,
        lister: ListingReader,
    ) -> None:
        self._buckets, self._planner, self._uploader, self._assembly = buckets, planner, uploader, assembly
        self._files, self._own_writes, self._lister = assembly.files, own_writes, lister
        self._keys, self._copier = planner.keys, Copier(assembly, uploader, planner.keys)

    async def stat(
        self,
        name: FileName,
        override: QuorumOverride = NO_OVERRIDE,
        session: str | None = None,
        version_id: str | None = None,
    ) -> Record:
        """Return a file's record; its `files` are the newest version and any siblings.

        session: the client's session token, whose write of the file the record must include. version_id: return a
        record of only this version. Raises NotFound, SessionBehind, VersionIdInvalid, VersionIsMarker.
        """
        r, w, consistency = override
        quorum = self._buckets.quorum(await self._buckets.find(name.bucket), r, w, consistency)
        if version_id is not None:
            return Record.of({}, [await self._files.read_version(name, version_id, quorum)])
        if session is not None and quorum.is_available:
            own_write = wanted_write(session, name, self._assembly.clock.wall_ms())
            if own_write is not None:
                return await self._own_writes.read(name, quorum, own_write)
        return await self._files.read(name, quorum)

    async def newest(self, name: FileName, version_id: str | None = None) -> Version:
        """Return a file's newest version or the one with an id, for APIs without siblings. Raises like `stat`."""
        return (await self.stat(name, version_id=version_id)).files[0]

    def open(
        self,
        name: FileName,
        version: Version,
        ranges: Sequence[tuple[int, int]],
        client: Client | None = None,
        customer_key: bytes | None = None,
    ) -> Awaitable[Download]:
        """Start a download; see `FileReader.open`. Also raises like `FileKeys.of`."""
        return self._files.open(name, version, ranges, client, self._keys.of(version.envelope, customer_key))

    def with_customer_key(self, version: Version, customer_key: bytes | None) -> Version:
        """Check the key of a request that describes a file; return the version with readable checksums. Raises like
        `customer_file_key`."""
        key = customer_file_key(version.envelope, customer_key)
        return version if key is None else key.revealed(version)

    def read_whole(
        self, name: FileName, version: Version, client: Client, wanted: ByteRange | None = None
    ) -> Awaitable[tuple[list[memoryview], Reservation] | None]:
        """Read at most a chunk's length of a version, for the fast path; see `FileReader.read_whole`."""
        return self._files.read_whole(name, version, client, wanted)

    async def list(
        self, bucket: str, prefix: str, delimiter: str, after: bytes, limit: int, override: QuorumOverride = NO_OVERRIDE
    ) -> Listing:
        """Return up to `limit` files and common prefixes after a position."""
        quorum = self._buckets.quorum(await self._buckets.find(bucket), *override)
        return await self._lister.page(bucket, prefix, delimiter, after, limit, quorum)

    async def list_buckets(self, prefix: str, delimiter: str, after: bytes, limit: int) -> Listing:
        """Return the records of up to `limit` buckets after a position."""
        return await self._lister.page("", prefix, delimiter, after, limit, self._buckets.own_quorum)

    async def all_buckets(self) -> AsyncIterator[tuple[str, Version]]:
        """Yield the name and record of every bucket. Raises ReadQuorumLost."""
        after: bytes | None = b""
        while after is not None:
            page = await self.list_buckets("", "", after, PAGE_BUCKETS)
            for row in page.files:
                yield row
            after = page.after

    async def put(self, write: Write, body: BodyInfo, source: AsyncIterator[bytes] | bytes) -> Written:
        """Store a file. source: its contents; as bytes only up to the inline limit. Raises what `Planner.plan` and
        `Uploader.upload` raise."""
        planner, uploader = self._planner, self._uploader
        async with (guard := planner.protect_bucket(write)) as policy:
            if type(source) is not bytes:  # a body can take longer than the return of this node
                write = write._replace(recheck=partial(guard.recheck, write.recheck))
            key = await planner.key(write) if write.encryption or self._keys.keyring.may_be_on else None
            plan = planner.plan(await planner.target(write, policy), policy, body, key)
            storing = uploader.store(plan, source) if isinstance(source, bytes) else uploader.upload(plan, source)
            return Written(await storing, policy.is_available)

    async def copy(self, source: CopySource, write: Write, attributes: CopyAttributes) -> Written:
        """Copy or move a file; its chunks stay unless its encryption changes. Raises what `copy_file` raises."""
        is_by_id, source_id = source.version_id is not None, source.version_id or ""
        if is_by_id and source.is_moved:
            raise RequestInvalid("version_id", "a move takes the current version; copy an older one instead")
        # Before the guard, so that a copy from a missing bucket does not create the target's.
        origin = await self._planner.target(
            Write(source.name, request=source.request, actor=write.actor), await self._buckets.find(source.name.bucket)
        )

        async def read() -> Record:
            nonlocal source_id
            record = await self.stat(source.name, write.quorum, source.session, source.version_id)
            source_id = record.files[0].version_id or source_id
            return record

        async with self._planner.protect_bucket(write) as policy:
            target = await self._planner.target(write._replace(event=write.event and COPY), policy)
            store = partial(self._copier.store, source, write.encryption, self._planner.chunk_size_bytes(policy))
            receipt = await copy_file(
                self._assembly, origin, target, read, attributes, store, is_move=source.is_moved, is_by_id=is_by_id
            )
            return Written(receipt, policy.is_available, source_id)

    async def amend(
        self,
        name: FileName,
        attributes: CopyAttributes,
        lock: Lock = NO_LOCK,
        recheck: Recheck | None = None,
        copier: FindActor | None = None,
        encryption: Encryption | None = None,
        customer_key: bytes | None = None,
    ) -> Written:
        """Change the attributes of a file, and retry if another client replaces it meanwhile. In a versioned bucket
        this adds a version, with this lock. Raises the last attempt's PreconditionFailed or OutcomeUnknown, and
        otherwise like `copy`. copier: the client, if it has asked for a copy; only that has an event, or
        changes the encryption. customer_key: the file's present one."""
        write = Write(
            name, lock=lock, recheck=recheck, event=COPY if copier else "", actor=copier or Actor, encryption=encryption
        )
        source = CopySource(name, customer_key=customer_key, keeps_encryption=copier is None)
        attempt = partial(self.copy, source, write, attributes)
        for _ in range(AMEND_ATTEMPTS_MAX - 1):
            with suppress(PreconditionFailed, OutcomeUnknown):
                return await attempt()
        return await attempt()

    async def delete(self, write: Write) -> Written:
        """Delete a file; a versioned bucket keeps it under a delete marker. Raises what `Publisher.delete` raises."""
        # No guard: a tombstone in a deleted bucket loses nothing.
        policy = await self._buckets.find(write.name.bucket)
        publisher, target = self._assembly.publisher, await self._planner.target(write, policy)
        try:
            return Written(await publisher.delete(target), policy.is_available)
        except (NotFound, PreconditionFailed) as error:
            if error.evidence.get("etag") is None:  # no file: success in S3, and for any client that is retrying
                await publisher.resend_event(target)
            raise

    async def resend_event(self, write: Write, version: Version | None) -> None:
        """Send the event of a write that turns out to be done: of this version, or with None of a delete."""
        target = await self._planner.target(write, await self._buckets.find(write.name.bucket))
        await self._assembly.publisher.resend_event(target, version.upload_id if version else b"")

    async def change(
        self, name: FileName, change: Change, override: QuorumOverride = NO_OVERRIDE, actor: FindActor = Actor
    ) -> Version:
        """Remove a version permanently, or change its tags, ACL or lock in place; return that version. A file in an
        unversioned bucket counts as the null version. Raises VersionIdInvalid, and what `Committer.change` raises."""
        if change.version_id is not None:
            check_version_id(change.version_id)
        quorum = self._buckets.quorum(await self._buckets.find(name.bucket), *override, is_write=True)
        versioning = await self._buckets.versioning(name.bucket)
        if not isinstance(change, Purge | SetTags | SetAcl):
            check_lockable(name.bucket, versioning)
        elif not versioning.is_versioned:
            return await self._change_unversioned(name, change, override, actor)
        commit = partial(self._assembly.committer.change, name.key, change, quorum)
        if isinstance(change, Purge) and (events := self._assembly.publisher.events).is_wanted(name.bucket):
            announcement = await events.prepare(name, Cause(DELETE, actor()), quorum)
            return (await announcement.of_removal(commit, change.version_id)).version
        return (await commit()).version

    async def _change_unversioned(
        self, name: FileName, change: Purge | SetTags | SetAcl, override: QuorumOverride, actor: FindActor
    ) -> Version:
        if isinstance(change, SetTags | SetAcl):
            if change.version_id is not None:
                await self.newest(name, change.version_id)
            given = Attributes(tags=change.tags) if isinstance(change, SetTags) else Attributes(acl=change.acl)
            return (await self.amend(name, given._replace(keeps_date=True))).receipt.version
        write = Write(name, change.condition, replaces=Replaces.CURRENT, quorum=override, actor=actor)
        try:
            version = await self.newest(name, change.version_id)
        except NotFound:
            if change.version_id == NULL_ID:
                await self.resend_event(write, None)
            raise
        if change.required_state is not None:
            raise PreconditionFailed("version", version.etag)
        await self.delete(write)
        return version
