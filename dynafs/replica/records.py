"""Records on one node: handlers for reads and writes, used by peers and by the node's own coordinator.

An incoming record is verified, merged into the local one, and acknowledged when the result is durable.

A stamp from the future is accepted from a node whose clock is right: it is that of a clock that was wrong once, or lies
above one (`stamps`).
"""

import asyncio
from collections.abc import Awaitable, Callable, Container, Iterable, Sequence
from enum import Enum

import msgspec

from dynafs.causality.stamp import hybrid_time
from dynafs.causality.version_set import covers
from dynafs.errors import ClockSkewed, DynafsError, NewerStored, Promised, Replaced
from dynafs.files.history.unversioned_writes import unversioned_write_refused
from dynafs.files.history.upkeep import needs_room, survives
from dynafs.files.validity import check_record
from dynafs.files.version import Record, Version
from dynafs.jobs.tasks import note_failure
from dynafs.membership.peer_clocks import PeerClocks
from dynafs.peers.dispatcher import Dispatcher
from dynafs.ports import Answer, Hint, Store, Storing
from dynafs.replica.digests import RecordDigests
from dynafs.replica.fence import Fence
from dynafs.replica.forked_heads import ForkedHeads
from dynafs.replica.hints import HintBook
from dynafs.replica.promises import PromiseBook
from dynafs.replica.remade_buckets import merge_records
from dynafs.replica.settings_room import SettingsRoom
from dynafs.replica.stamps import StampSource
from dynafs.storage.index.stored import decode_stored, stored_record
from dynafs.wire.messages.bulk import ROWS_MAX, checked_rows
from dynafs.wire.messages.records import (
    RAW_ROWS_MAX,
    ConfirmRecords,
    PrepareRecord,
    ReadRecord,
    ReadSummary,
    RecordReply,
    ReplaceRecord,
    ScannedRecords,
    ScanRecords,
    StoreRecord,
    StoreWrites,
    SummaryReply,
)
from dynafs.wire.messages.trees import CompareRecords, Differing
from dynafs.wire.records import decode_record, encode_context, encode_record, record_digest, without_inline

#: The context of a smaller record always fits into the message head, which is cheaper than a separate body.
CONTEXT_IN_HEAD_SIZE_BYTES_MAX = 32 << 10

#: Called with a key and the versions that a write has replaced.
OnReplaced = Callable[[bytes, Iterable[Version]], None]
#: Called with the key of a record that could not be copied to this node because of a promise.
OnBlocked = Callable[[bytes], None]
#: Called with a key and a record from a node outside the ring; raises DynafsError if it must not be stored.
CheckFormer = Callable[[bytes, Record], Awaitable[None]]


class Origin(Enum):
    """Why a record is stored. WRITE: a coordinator counts the ack. NEWEST: only if this owner has nothing newer.
    ACCEPT: the coordinator also has the promises of a quorum. COPY: nothing is counted. REFILL: a copy that may pass
    the hard mark, because no node collects garbage until the refill ends."""

    WRITE = "write"
    NEWEST = "newest"
    ACCEPT = "accept"
    COPY = "copy"
    REFILL = "refill"


class RecordService:
    """Serves the records of one node's store."""

    def __init__(
        self,
        store: Store,
        stamps: StampSource,
        fence: Fence,
        hints: HintBook,
        promises: PromiseBook,
        on_replaced: OnReplaced,
        on_blocked: OnBlocked,
        check_former: CheckFormer,
        forked_heads: ForkedHeads,
        clocks: PeerClocks,
    ) -> None:
        self._clocks = clocks
        self._check_former = check_former
        self._forked = forked_heads
        self._store = store
        self._room = SettingsRoom(store)
        self._stamps = stamps
        self._fence = fence
        self._hints = hints
        self._promises = promises
        self._on_replaced, self._on_blocked, self._digests = on_replaced, on_blocked, RecordDigests()

    def register(self, dispatcher: Dispatcher) -> None:
        """Register the handlers for record requests."""
        dispatcher.register(ReadRecord, self.read)
        dispatcher.register(ReadSummary, lambda _, request, _body: self.summarize(request))
        dispatcher.register(StoreRecord, self.store)
        dispatcher.register(ReplaceRecord, self.replace)
        dispatcher.register(ConfirmRecords, lambda _, request, body: self.confirm(request, bytes(body)))
        dispatcher.register(StoreWrites, self.store_writes)
        dispatcher.register(PrepareRecord, lambda peer, request, _body: self.prepare(peer, request))
        dispatcher.register(CompareRecords, lambda _, _request, body: self._compare(_digests_in(bytes(body))))
        dispatcher.register(ScanRecords, lambda _, request, _body: self._scan(request))

    def read(self, _: str, request: ReadRecord, body: bytes | bytearray) -> Answer[RecordReply]:  # noqa: ARG002  a handler's signature
        """Return the digest of a key's record, with its context or the whole record if requested. Raises ClockSkewed,
        ReplicaIncomplete, RingOutdated, RingBehind, StoreError."""
        if request.wall_ms:
            self._stamps.check(hybrid_time(request.wall_ms))
        self._fence.check_held(request.key)
        self._fence.check(request.ring_version)
        data = self._store.read_record(request.key)
        if not request.context:
            return Answer(RecordReply(self._digests.of(request.key, data)), data if request.whole else b"")
        context = stored_record(data).context
        if request.context_in_body and not request.whole and len(data) > CONTEXT_IN_HEAD_SIZE_BYTES_MAX:
            return Answer(RecordReply(record_digest(data), context_in_body=True), encode_context(context))
        return Answer(RecordReply(record_digest(data), dict(context)), data if request.whole else b"")

    def summarize(self, request: ReadSummary) -> Answer[SummaryReply]:
        """Return a record without its contents, and the latest promise about it. Raises like `read`."""
        self._stamps.check(hybrid_time(request.wall_ms))
        self._fence.check_held(request.key)
        self._fence.check(request.ring_version)
        reply = SummaryReply(self._promises.of(request.key))
        data = self._store.read_record(request.key)
        if not data:
            return Answer(reply)
        record = stored_record(data)
        versions = tuple(msgspec.structs.replace(one, inline=None, manifest=None) for one in record.versions)
        return Answer(reply, encode_record(Record(record.context, versions)))

    def confirm(self, request: ConfirmRecords, body: bytes) -> Answer[Differing]:
        """Return which records differ from the digests in the body. Raises RequestInvalid, and like `read`."""
        rows = _digests_in(body)
        self._stamps.check(hybrid_time(request.wall_ms))
        for key, _ in rows:
            self._fence.check_held(key)
        self._fence.check(request.ring_version)
        return self._compare(rows)

    async def prepare(self, peer: str, request: PrepareRecord) -> Answer[RecordReply]:
        """Promise to store nothing below the stamp, and return the record. Raises Promised, ClockSkewed,
        ReplicaIncomplete, RingOutdated, RingBehind, StoreError."""
        key, stamp = request.key, request.stamp
        try:
            self._stamps.check(stamp.time)
        except ClockSkewed:
            await self._clocks.check(peer)
            self._stamps.check_not_forgotten()
        self._fence.check_held(key)
        self._fence.check(request.ring_version)
        await self._promises.make(key, stamp, stored_record(self._store.latest_record(key)))
        # Only now: a write that this node had accepted before the promise is durable by now, or has failed.
        data = self._store.read_record(key)
        newest = stored_record(data).newest
        if newest is not None and newest.stamp > stamp:
            raise Promised(newest.stamp.time)
        wall_ms, reached_ms = self._stamps.wall_ms(), self._clocks.last_run.reached_ms()
        return Answer(RecordReply(record_digest(data), wall_ms=wall_ms, reached_ms=reached_ms), data)

    def store(self, peer: str, request: StoreRecord, body: bytes | bytearray) -> Storing:
        """Merge a record into the local one, and store the hint of the request."""
        self._fence.check(request.ring_version)
        if not request.ring_version and not self._fence.is_member(peer):
            return Storing(asyncio.ensure_future(self._store_checked(request, bytes(body))))
        try:
            return Storing(self._fence.track(self._store_record(request, bytes(body))))
        except ClockSkewed:
            if peer == self._clocks.me:
                return Storing(self._store_ahead(request, bytes(body)))
            return Storing(asyncio.ensure_future(self._store_if_clock_is_right(peer, request, bytes(body))))

    async def _store_if_clock_is_right(self, peer: str, request: StoreRecord, data: bytes) -> None:
        """Store a record from the future, unless the clock of its sender is still there."""
        await self._clocks.check(peer)
        self._fence.check(request.ring_version)
        if isinstance(request, ReplaceRecord):
            self._check_replaces(request, data)
        await self._store_ahead(request, data)

    def _store_ahead(self, request: StoreRecord, data: bytes) -> "asyncio.Future[None]":
        if request.ring_version and not request.hint_for:
            self._stamps.check_not_forgotten()
        return self._fence.track(self._store_record(request, data, skips_clock_check=True))

    def replace(self, peer: str, request: ReplaceRecord, body: bytes | bytearray) -> Storing:
        """Store a record if a read would return the version that it replaces. Raises NewerStored, Replaced, and like
        `read` and `store`."""
        self._check_replaces(request, body)
        return self.store(peer, request, body)

    def _check_replaces(self, request: ReplaceRecord, body: bytes | bytearray) -> None:
        self._fence.check_held(request.key)
        sent, held = decode_record(body).newest, stored_record(self._store.latest_record(request.key))
        durable = stored_record(self._store.read_record(request.key))
        if sent is None or sent.stamp in held.stamps or held.stamps == durable.stamps == (request.replaces,):
            return
        if covers(held.context, sent.stamp):
            raise Replaced
        self._stamps.check(sent.stamp.time)
        raise NewerStored

    def store_writes(self, peer: str, request: StoreWrites, body: bytes | bytearray) -> Storing:
        """Store each record in the body. The future ends when all have, with the first error if there is one."""
        stored: list[asyncio.Future[None]] = []
        refusals: list[DynafsError] = []
        for key, data in checked_rows(bytes(body), "key and record"):
            one = StoreRecord(key, request.hint_for, request.is_counted, request.ring_version)
            try:
                stored.append(self.store(peer, one, data).future)
            except DynafsError as error:
                refusals.append(error)
        return Storing(
            asyncio.ensure_future(self._all_stored(asyncio.gather(*stored, return_exceptions=True), refusals))
        )

    async def _all_stored(self, stored: Awaitable[list[BaseException | None]], refusals: list[DynafsError]) -> None:
        for error in (*refusals, *await stored):
            if error is not None:
                raise error

    async def _store_checked(self, request: StoreRecord, data: bytes) -> None:
        incoming = decode_record(data)
        check_record(request.key, incoming)
        await self._check_former(request.key, incoming)
        await self._fence.track(self._store_record(request, data))

    def _store_record(
        self, request: StoreRecord, data: bytes, *, skips_clock_check: bool = False
    ) -> "asyncio.Future[None]":
        if not request.hint_for:
            return self.merge_record(
                request.key, data, _origin(request), skips_clock_check=skips_clock_check, is_forced=request.is_forced
            )
        requested = Hint(request.hint_for, request.key, size_bytes=len(data), is_counted=request.is_counted)
        hint = self._hints.admit(requested)
        return self._hints.track(
            hint, self.merge_record(request.key, data, skips_clock_check=skips_clock_check, hint=hint)
        )

    def merge_record(
        self,
        key: bytes,
        data: bytes,
        origin: Origin = Origin.COPY,
        *,
        skips_clock_check: bool = False,
        is_forced: bool = False,
        hint: Hint | None = None,
    ) -> "asyncio.Future[None]":
        """Merge a record into the local one; the future resolves when the result is durable.

        skips_clock_check: another owner stores it already, or the clock of its sender is right, so its stamps are not
        checked.
        is_forced: as in StoreRecord. hint: stored with the record. Raises RemoteProtocolError for a damaged record,
        RequestInvalid for one that no file can have,
        ClockSkewed, Promised, NewerStored, BucketStateInvalid, ReplicaIncomplete, StoreError.
        """
        incoming = decode_record(data)
        check_record(key, incoming)
        held_data = self._store.latest_record(key)
        held, time_max = stored_record(held_data), incoming.time_max
        if time_max > held.time_max and not skips_clock_check:
            # A stamp from the far future is rejected, unless the local record has one at least as late already.
            self._stamps.check(time_max)
        if time_max > self._stamps.stored_max:  # noqa: PLR1730  saves every write a call
            self._stamps.stored_max = time_max
        if time_max not in self._stamps.noted:
            self._stamps.note_stored(time_max)
        if held_data and (held.rejects_unversioned(incoming) or incoming.rejects_unversioned(held)):
            return self._keep_history(key, held, incoming, origin, hint)
        self._check_promises(key, incoming, held, origin)
        if held_data and origin is Origin.NEWEST and (refusal := _refusal(incoming, held)) is not None:
            return self._refuse(key, held_data, refusal)
        if self._forked.is_wary:
            self._keep_forked(key, held, incoming, origin)
        is_copy = held_data and origin in (Origin.COPY, Origin.REFILL)
        if is_copy and (relocked := self._forked.relocked(held, incoming, is_pulled=origin is Origin.REFILL)):
            return self._store.put_record(key, encode_record(relocked), hint)
        if held.absorbs(incoming):
            # Nothing to merge: the local record is durable, or is written again together with the pending one.
            if self._store.read_record(key) == held_data:
                return _done() if hint is None else self._store.put_hint(hint)
            return self._store.put_record(key, held_data, hint)
        if needs_room(incoming.newest, held.newest) and origin is not Origin.REFILL and not is_forced:
            self._room.check(key, data, held_data, is_for_others=hint is not None)
        if not held_data or incoming.absorbs(held):
            stored = self._store.put_record(key, data, hint, is_forced=is_forced)
            return self._releasing(stored, key, held.versions, incoming) if held_data else stored
        merged = merge_records(key, held, incoming)
        stored = self._store.put_record(key, encode_record(merged), hint, is_forced=is_forced)
        return self._releasing(stored, key, (*held.versions, *incoming.versions), merged)

    def adopt(
        self, rows: Sequence[tuple[bytes, bytes]], taken: Container[bytes]
    ) -> tuple["asyncio.Future[None] | None", list[tuple[bytes, bytes]]]:
        """Store those of another owner's records together that `merge_record` would store as they are. Return the
        future of that write, and the rows that still need a merge. taken: from `Store.watch_keys`."""
        if self._store.reached_mark():
            return None, list(rows)
        new: dict[bytes, bytes] = {}
        rest, time_max = [], self._stamps.stored_max
        for key, data in rows:
            is_new = key not in taken and key not in new and not self._store.promise(key)
            if is_new and (record := _valid(key, data)) is not None and record.context:
                new[key] = data
                time_max = max(time_max, *record.context.values())
            else:
                rest.append((key, data))
        self._stamps.stored_max = time_max
        return self._store.put_new_records(new) if new else None, rest

    def _keep_history(
        self, key: bytes, held: Record, incoming: Record, origin: Origin, hint: Hint | None
    ) -> "asyncio.Future[None]":
        """Merge a head with history and a later plain write, whichever of them this node holds."""
        head, plain = (held, incoming) if held.rejects_unversioned(incoming) else (incoming, held)
        if origin not in (Origin.COPY, Origin.REFILL):
            if plain is incoming:
                raise unversioned_write_refused(key)
            self._check_promises(key, incoming, held, origin)
        for row in self._forked.rows_of_unversioned(key, plain, head.versions[0], is_pulled=origin is Origin.REFILL):
            self.merge_record(*row, Origin.REFILL, skips_clock_check=True).add_done_callback(note_failure)
        return self._store.put_record(key, encode_record(head), hint)

    def _keep_forked(self, key: bytes, held: Record, incoming: Record, origin: Origin) -> None:
        if (row := self._forked.row_to_keep(key, held, incoming, is_pulled=origin is Origin.REFILL)) is not None:
            # Writes become durable in order, so the head is not replaced without it.
            self.merge_record(*row, Origin.REFILL, skips_clock_check=True).add_done_callback(note_failure)

    def _refuse(self, key: bytes, held_data: bytes, refusal: NewerStored) -> "asyncio.Future[None]":
        """Refuse a version because of the local record, once that is durable: a power cut must not revive the version
        after its coordinator has given it up."""
        if self._store.read_record(key) == held_data:
            raise refusal
        return asyncio.ensure_future(_fail_after(self._store.put_record(key, held_data), refusal))

    def _check_promises(self, key: bytes, incoming: Record, held: Record, origin: Origin) -> None:
        if origin not in (Origin.COPY, Origin.REFILL):
            self._promises.check_store(key, incoming, held, is_accept=origin is Origin.ACCEPT)
            if origin is Origin.NEWEST and self._promises.has_lost_disk:
                self._promises.check_nothing_lost()
            return
        try:
            self._promises.check_copy(key, incoming, held)
        except Promised:
            self._on_blocked(key)
            raise

    def _releasing(
        self, stored: "asyncio.Future[None]", key: bytes, before: tuple[Version, ...], after: Record
    ) -> "asyncio.Future[None]":
        """Release the chunks of replaced versions when the write has ended; return its future. Any earlier, a collector
        could still find the version at every owner, and renew its references."""
        gone = [
            version
            for version in before
            if version.manifest is not None and version not in after.versions and not survives(version, after.newest)
        ]
        if gone:
            stored.add_done_callback(lambda _: self._on_replaced(key, gone))
        return stored

    def _compare(self, rows: list[tuple[bytes, bytes]]) -> Answer[Differing]:
        read = self._store.read_record
        return Answer(Differing([i for i, (key, digest) in enumerate(rows) if record_digest(read(key)) != digest]))

    async def _scan(self, request: ScanRecords) -> Answer[ScannedRecords]:
        limit = min(request.limit, ROWS_MAX if request.form == "brief" else RAW_ROWS_MAX)
        page = await self._store.scan_records(request.after, limit)
        rows = page.rows
        if request.form == "brief":
            rows = [(key, decode_stored("record", without_inline, data)) for key, data in rows]
        body = msgspec.msgpack.encode(rows)
        return Answer(ScannedRecords(page.after), record_digest(body) if request.form == "digest" else body)


def _valid(key: bytes, data: bytes) -> Record | None:
    try:
        record = decode_record(data)
        check_record(key, record)
    except DynafsError:
        return None
    return record


def _digests_in(body: bytes) -> list[tuple[bytes, bytes]]:
    return checked_rows(body, "key and digest")


def _origin(request: StoreRecord) -> Origin:
    if request.is_newest:
        return Origin.NEWEST
    if request.is_accept:
        return Origin.ACCEPT
    return Origin.WRITE if request.ring_version else Origin.COPY


def _refusal(incoming: Record, held: Record) -> NewerStored | None:
    """Return the error for a version that has to be the newest one and is not, None if it is."""
    sent, newest = incoming.newest, held.newest
    if sent is None or newest is None or sent.stamp >= newest.stamp:
        return None
    # The context covers every version that was ever the newest here, and some that were not.
    return Replaced() if covers(held.context, sent.stamp) else NewerStored()


async def _fail_after(stored: "asyncio.Future[None]", error: DynafsError) -> None:
    await stored
    raise error


def _done() -> "asyncio.Future[None]":
    future: asyncio.Future[None] = asyncio.get_running_loop().create_future()
    future.set_result(None)
    return future
