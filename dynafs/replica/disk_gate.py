"""Keeps a disk that cannot be trusted from misleading other nodes.

After a start, requests to and from a peer wait for one round trip, in which the disk is checked against that peer's
memory (`membership.rollback_watch`). While the disk may hold deleted files, no copies of records leave it. A node whose
data directory is gone confirms nothing, but still serves reads: its open files may be the last copy.

A request whose rows are not cached waits for them here, before all checks, so that handlers can read synchronously.
"""

import asyncio
import math
from collections.abc import Awaitable, Callable
from typing import Any

from dynafs.config.time_limits import TimeLimits
from dynafs.errors import PeerUnreachable, ReplicaIncomplete, RingBehind, StoreFailed
from dynafs.membership import DiskHistory, RingRegister
from dynafs.ports import Answer, Body, Membership, Peers, RequestHandler, Store, Storing
from dynafs.ports.peers import R
from dynafs.replica import absence_gate
from dynafs.replica.request_kinds import COMMITS, QUORUM, READS, UNAFFECTED, vouches_for_durability
from dynafs.replica.rows import keys_of
from dynafs.wire.messages.batches import PrepareRecords
from dynafs.wire.messages.bulk import checked_ids, checked_rows
from dynafs.wire.messages.chunks import StatChunks
from dynafs.wire.messages.codec import Request
from dynafs.wire.messages.listings import ReadRows
from dynafs.wire.messages.message import Question, Stored
from dynafs.wire.messages.records import (
    ConfirmRecords,
    PrepareRecord,
    ProbeCommit,
    PullRecords,
    ReadRecord,
    ReadSummary,
    ReapRecords,
    StoreRecord,
    StoreWrites,
)
from dynafs.wire.messages.references import ConfirmReferences
from dynafs.wire.messages.trees import CompareRecords


class DiskGate:
    """All requests of one node pass through here, in both directions."""

    def __init__(
        self,
        me: str,
        store: Store,
        disk: DiskHistory,
        peers: Peers,
        membership: Membership,
        handler: RequestHandler,
        wait_checked: Callable[[str], Awaitable[None]],
        limits: TimeLimits,
        register: RingRegister,
    ) -> None:
        """wait_checked: see `RollbackWatch`."""
        self._register = register
        self._me = me
        self._disk = disk
        self._peers = peers
        self._membership = membership
        self._handler = handler
        self._store, self._wait_checked, self._limits = store, wait_checked, limits
        self._loop = asyncio.get_running_loop()
        #: when a rollback was found; operations in flight may still hold a reply that the disk gave before
        self._tainted_at_s = -math.inf
        self._own_reads_from_s = -math.inf
        disk.observe(self._on_loss)

    def hold_own_reads(self) -> None:
        """Delay this node's own reads until a peer has checked the disk, for one request timeout at most. In a bucket
        with R = 1 they would involve no peer."""
        self._own_reads_from_s = self._loop.time() + self._limits.request_s

    def _on_loss(self) -> None:
        if self._disk.is_rolled_back and self._disk.progress.doubt is None:
            self._tainted_at_s = self._loop.time()

    def handle(
        self, peer: str, request: Request, body: bytes | bytearray
    ) -> Answer[Any] | Storing | Awaitable[Answer[Any]]:
        """Answer a request of a peer or of this node. Raises DynafsError."""
        loading = self._load(peer, request, body)
        if loading is None:
            return self._handle_now(peer, request, body)
        return self._handle_loaded(loading, peer, request, body)

    def _load(self, peer: str, request: Request, body: bytes | bytearray) -> "asyncio.Future[None] | None":
        """Start loading the rows that a request will read, if they are not cached."""
        match request:
            case ReadRecord() | PrepareRecord():
                return self._store.load_record(request.key)
            case StoreRecord():
                # The coordinator has loaded the record, and relies on its own node taking the write at once.
                return None if peer == self._me else self._store.load_record(request.key)
            case ReadSummary() | ProbeCommit():
                return self._store.load_record(request.key)
            case StatChunks() | ConfirmReferences():
                return self._store.load_chunks(checked_ids(request.chunk_ids), request.upload_id)
            case ConfirmRecords() | PrepareRecords() | CompareRecords() | ReapRecords():
                return self._store.load_records(key for key, _ in checked_rows(bytes(body), "key and digest"))
            case StoreWrites() if peer != self._me:
                return self._store.load_records(key for key, _ in checked_rows(bytes(body), "key and record"))
            case ReadRows():
                return self._store.load_records(keys_of(request, bytes(body)))
        return None

    async def _handle_loaded(
        self, loading: "asyncio.Future[None]", peer: str, request: Request, body: bytes | bytearray
    ) -> Answer[Any]:
        await loading
        return await _awaited(self._handle_now(peer, request, body))

    def _handle_now(
        self, peer: str, request: Request, body: bytes | bytearray
    ) -> Answer[Any] | Storing | Awaitable[Answer[Any]]:
        if peer not in self._disk.checked_by and peer != self._me and not isinstance(request, UNAFFECTED):
            return self._handle_later(peer, request, body)
        if not self._disk.checked_by and isinstance(request, READS) and self._loop.time() < self._own_reads_from_s:
            return self._handle_later(peer, request, body)
        if self._disk.is_suspect:
            self._check_incoming(request)
        if self._register.view.away:
            absence_gate.check_incoming(self._register.view, self._me, peer, request)
        return self._handler(peer, request, body)

    async def _handle_later(self, peer: str, request: Request, body: bytes | bytearray) -> Answer[Any]:
        if peer == self._me:
            await self._is_checked_within(peer, self._own_reads_from_s - self._loop.time())
        elif not await self._is_checked_within(peer, self._limits.handler_s):
            raise RingBehind(f"this node has not checked its disk with {peer} yet")
        if self._disk.is_suspect:
            self._check_incoming(request)
        absence_gate.check_incoming(self._register.view, self._me, peer, request)
        return await _awaited(self._handler(peer, request, body))

    def _check_incoming(self, request: Request) -> None:
        progress = self._disk.progress
        if isinstance(request, COMMITS):
            # With this error, gateways of all versions try the next owner.
            raise RingBehind("this node cannot rely on its disk")
        is_outdated = progress.doubt is not None and not isinstance(request, UNAFFECTED)
        if progress.failure and (is_outdated or vouches_for_durability(request)):
            raise StoreFailed(progress.failure)
        if isinstance(request, PullRecords) and request.limit and self._disk.may_hold_deleted:
            raise ReplicaIncomplete(["its peers"])

    def call(
        self, node: str, message: Question[R], body: Body = b"", *, timeout_s: float, is_bulk: bool = False
    ) -> "asyncio.Future[Answer[R]]":
        """Send a request, as the Peers port does."""
        if node in self._register.view.away and not absence_gate.may_get(self._register.view, node, message):
            return self._refused(node, absence_gate.state_of(self._register.view, node))
        if node not in self._disk.checked_by and not isinstance(message, UNAFFECTED):
            if not self._membership.is_up(node):
                return self._refused(node, "not connected yet")
            return asyncio.ensure_future(self._call_later(node, message, bytes(body), timeout_s, is_bulk=is_bulk))
        if self._disk.is_suspect and self._is_tainted(message):
            return self._refused(node, "the disk of this node may have gone back in time")
        return self._peers.call(node, message, body, timeout_s=timeout_s, is_bulk=is_bulk)

    async def _call_later(
        self, node: str, message: Question[R], body: bytes, timeout_s: float, *, is_bulk: bool
    ) -> Answer[R]:
        deadline_s = self._loop.time() + timeout_s
        if not await self._is_checked_within(node, timeout_s / 2) or self._is_tainted(message):
            raise PeerUnreachable(node, "the disk of this node may have gone back in time")
        return await self._peers.call(node, message, body, timeout_s=deadline_s - self._loop.time(), is_bulk=is_bulk)

    def _is_tainted(self, message: Question[Any]) -> bool:
        """Return whether a request could spread what a rolled-back disk holds or has answered."""
        if isinstance(message, StoreRecord) and not message.ring_version:
            return self._disk.may_hold_deleted
        return isinstance(message, QUORUM) and self._loop.time() < self._tainted_at_s + self._limits.after_loss_s

    async def _is_checked_within(self, peer: str, timeout_s: float) -> bool:
        try:
            async with asyncio.timeout(timeout_s):
                await self._wait_checked(peer)
        except TimeoutError:
            return False
        return True

    def _refused(self, node: str, reason: str) -> "asyncio.Future[Answer[Any]]":
        future: asyncio.Future[Answer[Any]] = self._loop.create_future()
        future.set_exception(PeerUnreachable(node, reason))
        return future


async def _awaited(answer: Answer[Any] | Storing | Awaitable[Answer[Any]]) -> Answer[Any]:
    if isinstance(answer, Storing):
        await answer.future
        return Answer(Stored())
    return answer if isinstance(answer, Answer) else await answer
