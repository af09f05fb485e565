"""Versions made of chunks that are stored already: copies of files, and uploads in parts. No file contents move.

The owners of the chunks confirm references of the new upload before its version is committed, so the new file keeps
them when the old one is deleted. A chunk that too few owners confirm is read and stored again.
"""

from collections.abc import Sequence
from typing import NamedTuple, Self

import msgspec

from dynafs.catalog.quotas import Quotas
from dynafs.contents.files import FileReader
from dynafs.contents.lease import Lease, LeaseTerms
from dynafs.contents.outcomes import Outcomes
from dynafs.contents.publish import Held, Publisher, Target
from dynafs.contents.references import RELEASED_IDS_MAX, ReferenceNotifier, all_chunk_ids
from dynafs.coordinator.backdated_delete import BackdatedDeleter
from dynafs.coordinator.chunks import ReplicatedChunks
from dynafs.coordinator.commit import UNSTAMPED, Committer
from dynafs.coordinator.forwarding import Receipt
from dynafs.files import FileName, Version
from dynafs.files.version import UPLOAD_ID_SIZE_BYTES
from dynafs.ports import Clock


class Source(NamedTuple):
    """Some chunks of a stored version."""

    name: FileName
    version: Version
    ids: Sequence[bytes]


class AssemblyServices(NamedTuple):
    """What an assembly uses. inline_limit_bytes: size up to which contents are in the record."""

    files: FileReader
    chunks: ReplicatedChunks
    references: ReferenceNotifier
    committer: Committer
    backdated: BackdatedDeleter
    publisher: Publisher
    outcomes: Outcomes
    quotas: Quotas
    clock: Clock
    inline_limit_bytes: int
    lease_terms: LeaseTerms


class Assembly:
    """One new version. Leaving its context without a commit releases the chunks."""

    def __init__(self, services: AssemblyServices, target: Target) -> None:
        self._services, self._target = services, target
        self._upload_id = services.clock.random_bytes(UPLOAD_ID_SIZE_BYTES)
        self._ids: list[bytes] = []
        self._is_offered = False
        self._lease = Lease(services.lease_terms, services.clock)

    async def __aenter__(self) -> Self:
        """Return the assembly itself."""
        return self

    async def __aexit__(self, *_: object) -> None:
        """Release the chunks, unless a version that uses them may be stored somewhere."""
        if not self._is_offered:
            self._release()

    def _release(self) -> None:
        self._services.references.on_abandoned(self._target.name.key, self._upload_id, self._ids)

    async def add(self, sources: Sequence[Source]) -> None:
        """Refer to chunks of stored versions. Raises QuorumError, ChunkUnavailable."""
        services, target = self._services, self._target
        ids = [chunk_id for source in sources for chunk_id in source.ids]
        if len(self._ids) < RELEASED_IDS_MAX:
            self._ids += ids
        lacking = await services.references.unconfirmed(target.name.key, self._upload_id, ids, target.policy)
        for source in sources if lacking else ():
            for chunk_id in source.ids:
                if lacking.pop(chunk_id, None) is not None:
                    body = await services.files.read_chunk(source.name, source.version, chunk_id)
                    await self._store(chunk_id, bytes(body))

    async def store(self, chunk_id: bytes, body: bytes) -> None:
        """Store one more chunk. Raises WriteQuorumLost."""
        self._ids.append(chunk_id)
        await self._store(chunk_id, body)

    async def _store(self, chunk_id: bytes, body: bytes) -> None:
        target = self._target
        await self._services.chunks.store(chunk_id, self._upload_id, target.name.key, body, target.policy)

    async def commit(self, draft: Version) -> Receipt:
        """Make the draft the newest version of the target. Raises what `Publisher.publish` raises."""
        target = self._target
        draft = msgspec.structs.replace(
            draft, stamp=UNSTAMPED, upload_id=self._upload_id, keeps_both=target.keeps_both, history=None
        )
        await self._renew(draft)
        self._is_offered = True
        return await self._services.publisher.publish(target, draft, Held(self._lease, self._release))

    async def _renew(self, draft: Version) -> None:
        """Renew the references of a slow assembly: until the commit, no record protects its chunks."""
        services, key = self._services, self._target.name.key
        if not self._lease.is_due:
            return
        with self._lease.renewal():
            async for ids in all_chunk_ids(services.files, key, draft):
                await services.references.renew(key, self._upload_id, ids, self._target.policy)
