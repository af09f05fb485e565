"""Object operations that all HTTP APIs share: stat, open, list, put, copy, delete, and changes to versions.

A handler on the entry node parses and authorizes the request, and then calls `FileGateway`. That looks up the bucket's
storage policy and quorum, and leaves the data to the `contents` package.

Small contents are inline in the object's record; larger ones are stored separately, as chunks.
"""

from collections.abc import AsyncIterator, Awaitable, Sequence
from contextlib import suppress
from functools import partial

from dynafs.cluster.admission.reservation import Client, Reservation
from dynafs.core.files import FileName, Record, Version
from dynafs.core.files.history.changes import Change, Purge, SetAcl, SetTags
from dynafs.core.files.history.ids import NULL_ID, check_version_id
from dynafs.core.files.history.locks import NO_LOCK, Lock
from dynafs.core.files.history.rule import check_lockable
from dynafs.core.files.notifications import COPY, DELETE
from dynafs.core.files.ranges import ByteRange
from dynafs.core.quorum import ALL_OWNERS, QuorumPolicy
from dynafs.errors import NotFound, OutcomeUnknown, PreconditionFailed, RequestInvalid
from dynafs.objects.catalog.buckets import Buckets
from dynafs.objects.catalog.listing import Listing, ListingReader
from dynafs.objects.catalog.versions import start_after
from dynafs.objects.contents.assembly import AssemblyServices
from dynafs.objects.contents.chunker import BodyInfo
from dynafs.objects.contents.download import Download
from dynafs.objects.contents.file_keys import Encryption, customer_file_key
from dynafs.objects.contents.moves import Attributes, CopyAttributes, copy_file
from dynafs.objects.contents.own_writes import OwnWriteReader, wanted_write
from dynafs.objects.contents.publish import Recheck
from dynafs.objects.contents.upload import Uploader
from dynafs.objects.events.announcer import Cause
from dynafs.objects.events.event import Actor, FindActor
from dynafs.objects.gateway.copying import Copier
from dynafs.objects.gateway.planner import Planner
from dynafs.objects.gateway.requests import NO_OVERRIDE, CopySource, QuorumOverride, Replaces, Write, Written

#: How often `amend` tries to change an object that other clients keep replacing.
AMEND_ATTEMPTS_MAX = 10

#: How many buckets `all_buckets` lists at a time.
PAGE_BUCKETS = 1000


class FileGateway:
    """Reads and writes objects on behalf of clients.

    Methods raise NotFound for a missing bucket, PolicyRefused for a quorum that the bucket does not allow, and
    QuorumError. Writes also raise BucketClosing while the bucket is being deleted.
    """

    def __init__(
        self,
        buckets: Buckets,
        planner: Planner,
        uploader: Uploader,
        assembly: AssemblyServices,
        own_writes: OwnWriteReader,
        lister: ListingReader,
    ) -> None:
        self._buckets = buckets
        self._planner = planner
        self._uploader = uploader
        self._assembly = assembly
        self._files = assembly.files
        self._own_writes = own_writes
        self._lister = lister
        self._keys = planner.keys
        self._copier = Copier(assembly, uploader, planner.keys)

    async def stat(
        self,
        name: FileName,
        override: QuorumOverride = NO_OVERRIDE,
        session: str | None = None,
        version_id: str | None = None,
    ) -> Record:
        """Read an object's record, whose `files` are the newest version and any siblings.

        override: quorum settings that replace the bucket's for this request.
        session: the client's read-your-writes token. A sloppy quorum can miss a write, so if the token names a write
            of this object, the record must include it.
        version_id: return a record with only this version.

        Raises NotFound, SessionBehind, VersionIdInvalid, VersionIsMarker.
        """
        r, w, consistency = override
        policy = await self._buckets.find(name.bucket)
        quorum = self._buckets.quorum(policy, r, w, consistency)
        if version_id is not None:
            version = await self._files.read_version(name, version_id, quorum)
            return Record.of({}, [version])
        if session is not None and quorum.is_available:
            own_write = wanted_write(session, name, self._assembly.clock.wall_ms())
            if own_write is not None:
                return await self._own_writes.read(name, quorum, own_write)
        return await self._files.read(name, quorum)

    async def newest(self, name: FileName, version_id: str | None = None) -> Version:
        """Return an object's newest version, or the one with `version_id`, for APIs that cannot show siblings.

        Raises NotFound, VersionIdInvalid, VersionIsMarker.
        """
        record = await self.stat(name, version_id=version_id)
        return record.files[0]

    async def stat_everywhere(self, name: FileName) -> Record:
        """Like `stat`, but read all replicas."""
        return await self._files.read(name, (await self._buckets.quorum_of(name)).asking(r=ALL_OWNERS))

    async def read_entry(self, entry: FileName, quorum: QuorumPolicy) -> Record:
        """Return a trash entry with its contents. Until anti-entropy has run, one owner alone may have it.

        Raises NotFound.
        """
        for policy in quorum, quorum.asking(r=ALL_OWNERS):
            with suppress(NotFound):
                return await self._files.read(entry, policy)
        raise NotFound("version", f"{entry.file} in the trash")

    def open(
        self,
        name: FileName,
        version: Version,
        ranges: Sequence[tuple[int, int]],
        client: Client | None = None,
        customer_key: bytes | None = None,
    ) -> Awaitable[Download]:
        """Start a download. The first chunk is read at once, so that its loss shows before the response begins.

        ranges: the bytes to read, each as (start, exclusive stop).
        client: the receiver of the download.
        customer_key: the request's SSE-C key.

        Raises ChunkUnavailable, Overloaded, MasterKeyUnavailable, or an error for a missing, needless or wrong key.
        """
        key = self._keys.of(version.envelope, customer_key)
        return self._files.open(name, version, ranges, client, key)

    def with_customer_key(self, version: Version, customer_key: bytes | None) -> Version:
        """Check a request's SSE-C key against a version, and return the version with its checksums decrypted.

        Raises CustomerKeyRequired, CustomerKeyUnexpected, CustomerKeyWrong.
        """
        key = customer_file_key(version.envelope, customer_key)
        return version if key is None else key.revealed(version)

    def read_whole(
        self, name: FileName, version: Version, client: Client, wanted: ByteRange | None = None
    ) -> Awaitable[tuple[list[memoryview], Reservation] | None]:
        """Load a small version, or the `wanted` range of a version, into memory for a response in one piece.

        Returns the buffers and their memory reservation, which the caller must release. Returns None if the caller
        has to stream with `open` instead: the data is inline, empty, encrypted or too long, or the memory is not free.

        Raises ChunkUnavailable.
        """
        return self._files.read_whole(name, version, client, wanted)

    async def list(
        self, bucket: str, prefix: str, delimiter: str, after: bytes, limit: int, override: QuorumOverride = NO_OVERRIDE
    ) -> Listing:
        """Return up to `limit` objects and common prefixes of a bucket.

        after: the position at which the previous page ended; empty for the first page.
        """
        policy = await self._buckets.find(bucket)
        quorum = self._buckets.quorum(policy, *override)
        return await self._lister.page(bucket, prefix, delimiter, after, limit, quorum)

    async def list_buckets(self, prefix: str, delimiter: str, after: bytes, limit: int) -> Listing:
        """Return up to `limit` buckets, which are listed as the objects of a bucket without a name.

        after: the position at which the previous page ended; empty for the first page.
        """
        return await self._lister.page("", prefix, delimiter, after, limit, self._buckets.own_quorum)

    async def all_buckets(self, first: str = "") -> AsyncIterator[tuple[str, Version]]:
        """Yield the name of every bucket from `first` on, and the current version of its record.

        It serves checks of all buckets' access rules, such as the search for public ones.
        Raises ReadQuorumLost.
        """
        after: bytes | None = start_after(first, "", "", is_included=True)
        while after is not None:
            page = await self.list_buckets("", "", after, PAGE_BUCKETS)
            for bucket in page.files:
                yield bucket
            after = page.after

    async def put(self, write: Write, body: BodyInfo, source: AsyncIterator[bytes] | bytes) -> Written:
        """Store an object, and keep its bucket from being deleted meanwhile.

        body: what the request declares about the contents, such as their size, type and digests.
        source: the contents as a stream, or as bytes if they have the size that `body` declares.

        Raises RequestInvalid if the object is too large, and the errors of receiving and committing it, which
        `Uploader.upload` lists.
        """
        planner = self._planner
        protection = planner.protect_bucket(write)
        async with protection as policy:
            if type(source) is not bytes or len(source) > self._uploader.inline_limit_bytes:
                # A node that is rejoining may decide against encryption by an outdated ring state, and catch up while
                # the body is being stored. So that decision is checked again before the commit.
                write = write._replace(recheck=partial(protection.recheck, write.recheck))
            key = None
            if write.encryption or self._keys.keyring.may_be_on:
                key = await planner.key(write)
            target = await planner.target(write, policy)
            plan = planner.plan(target, policy, body, key)
            if isinstance(source, bytes):
                receipt = await self._uploader.store(plan, source)
            else:
                receipt = await self._uploader.upload(plan, source)
            return Written(receipt, policy.is_available)

    async def copy(self, source: CopySource, write: Write, attributes: CopyAttributes) -> Written:
        """Copy or move an object. The copy shares the source's chunks unless its encryption differs.

        write: describes the destination.
        attributes: those in which the copy differs, or a function that derives them from the source's version.

        Raises RequestInvalid if the source has siblings or a move names a version, NotFound, FileChanged,
        ChunkUnavailable, and the errors of a commit, such as PreconditionFailed.
        """
        is_by_id = source.version_id is not None
        source_id = source.version_id or ""
        if is_by_id and source.is_moved:
            raise RequestInvalid("version_id", "a move takes the current version; copy an older one instead")
        source_delete = Write(source.name, request=source.request, actor=write.actor)  # only a move carries it out
        # This precedes `protect_bucket`, so that a copy from a missing bucket does not create the destination bucket.
        source_policy = await self._buckets.find(source.name.bucket)
        origin = await self._planner.target(source_delete, source_policy)

        async def read() -> Record:
            """Read the source, and remember its version id for the response."""
            nonlocal source_id
            if source.entry is not None:
                return await self.read_entry(source.entry, origin.policy)
            record = await self.stat(source.name, write.quorum, source.session, source.version_id)
            source_id = record.files[0].version_id or source_id
            return record

        async with self._planner.protect_bucket(write) as policy:
            event = COPY if write.event else ""
            target = await self._planner.target(write._replace(event=event), policy)
            store = partial(self._copier.store, source, write.encryption, self._planner.chunk_size_bytes(policy))
            receipt = await copy_file(
                self._assembly,
                origin,
                target,
                read,
                attributes,
                store,
                is_move=source.is_moved,
                is_by_id=is_by_id,
                is_from_trash=source.entry is not None,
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
        """Change an object's attributes by copying it onto itself; retry if another client replaces it meanwhile.

        lock: the Object Lock settings of the version that this adds in a versioned bucket.
        recheck: called before the commit, to reject a caller who has lost the permission.
        copier: returns the caller, if the request was an explicit copy. Only then is an event notification sent.
        encryption: the new encryption; None for the bucket's default in an explicit copy, and else for no change.
        customer_key: the object's present SSE-C key.

        Raises the last attempt's PreconditionFailed or OutcomeUnknown, and any other error of `copy` at once.
        """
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
        """Delete an object by writing a tombstone, or a delete marker in a versioned bucket.

        The caller must have authorized the request. The commit checks its precondition.

        Raises NotFound, PreconditionFailed, and the other errors of a commit.
        """
        # The bucket needs no protection against deletion: a tombstone in a deleted bucket loses nothing.
        policy = await self._buckets.find(write.name.bucket)
        publisher = self._assembly.publisher
        target = await self._planner.target(write, policy)
        try:
            receipt = await publisher.delete(target, write.retry_id)
            return Written(receipt, policy.is_available)
        except (NotFound, PreconditionFailed) as error:
            # Without an ETag there is no object. A retrying client may count that as success, so the event of an
            # earlier attempt must not be lost.
            if error.evidence.get("etag") is not None:
                raise
            self._assembly.committer.note_missed_delete(write.name.key)
            await publisher.resend_event(target)
            if write.retry_id and (own := await self._files.earlier_delete(write.name, target.policy, write.retry_id)):
                return Written(own, policy.is_available)
            raise

    async def resend_event(self, write: Write, version: Version | None) -> None:
        """Send the event notification of a retried write that turns out to have taken effect already.

        version: what the earlier attempt stored; None if it was a delete.
        """
        policy = await self._buckets.find(write.name.bucket)
        target = await self._planner.target(write, policy)
        await self._assembly.publisher.resend_event(target, version.upload_id if version else b"")

    async def change(
        self, name: FileName, change: Change, override: QuorumOverride = NO_OVERRIDE, actor: FindActor = Actor
    ) -> Version:
        """Remove a version permanently (`Purge`), or change its tags, ACL or lock in place; return that version.

        The caller must have authorized the request. An object in an unversioned bucket counts as S3's null version.

        actor: returns the caller, for the event notification of a removal.

        Raises VersionIdInvalid, LockNotEnabled, and the errors of the commit, which `Committer.change` lists.
        """
        if change.version_id is not None:
            check_version_id(change.version_id)
        policy = await self._buckets.find(name.bucket)
        quorum = self._buckets.quorum(policy, *override, is_write=True)
        versioning = await self._buckets.versioning(name.bucket)
        if not isinstance(change, Purge | SetTags | SetAcl):
            check_lockable(name.bucket, versioning)
        elif not versioning.is_versioned:
            return await self._change_unversioned(name, change, override, actor)
        if isinstance(change, SetTags) and change.condition is not None:
            change.check(await self.newest(name, change.version_id))  # an older coordinator ignores the condition
        commit = partial(self._assembly.committer.change, name.key, change, quorum)
        events = self._assembly.publisher.events
        if isinstance(change, Purge) and events.is_wanted(name.bucket):
            announcement = await events.prepare(name, Cause(DELETE, actor()), quorum)
            receipt = await announcement.of_removal(commit, change.version_id)
        else:
            receipt = await commit()
        return receipt.version

    async def _change_unversioned(
        self, name: FileName, change: Purge | SetTags | SetAcl, override: QuorumOverride, actor: FindActor
    ) -> Version:
        """Apply a change in an unversioned bucket: tags and ACLs by a copy in place, a removal by a normal delete."""
        if isinstance(change, SetTags | SetAcl):
            if change.version_id is not None:
                await self.newest(name, change.version_id)  # raises NotFound unless that version exists

            async def changed(version: Version) -> Attributes:
                if isinstance(change, SetAcl):
                    return Attributes(acl=change.acl, keeps_date=True)
                change.check(version)
                return Attributes(tags=change.tags, keeps_date=True)

            written = await self.amend(name, changed)
            return written.receipt.version
        write = Write(name, change.condition, replaces=Replaces.CURRENT, quorum=override, actor=actor)
        try:
            version = await self.newest(name, change.version_id)
        except NotFound:
            if change.version_id == NULL_ID:
                self._assembly.committer.note_missed_delete(name.key)
                await self.resend_event(write, None)
            raise
        if change.required_state is not None:  # a normal delete cannot check this precondition
            raise PreconditionFailed("version", version.etag)
        await self.delete(write)
        return version
