"""The replicated records of keys, groups and named policies, in a bucket that no client can name.

All reads here are at a quorum, unless their name says otherwise, and raise ReadQuorumLost.
"""

from collections.abc import Awaitable, Callable, Collection, Iterable
from contextlib import suppress
from typing import NamedTuple

from dynafs.cluster.admission.tickets import next_turn
from dynafs.cluster.coordinator.commit import UNSTAMPED, Committer
from dynafs.cluster.coordinator.records import ReplicatedRecords
from dynafs.cluster.jobs.tasks import gather_bounded
from dynafs.cluster.membership.cluster import Cluster
from dynafs.cluster.membership.patience import RECORD_READ_S
from dynafs.cluster.replica.remade_keys import origin_after
from dynafs.core.access.key import FIRST_KEY_NAME, PROBE_ID_PATTERN
from dynafs.core.access.records import AccessRecord, AccountRecord, KeyRecord, UserRecord
from dynafs.core.access.sealed_secret import SecretSealer
from dynafs.core.access.stored_key import decode_key, encode_key
from dynafs.core.access.teams.records import BUILT_IN, kind_of, name_of, references_of
from dynafs.core.access.teams.roster import Roster, is_account_of
from dynafs.core.access.withdrawals import WITHDRAWN, Author, SigningRecord, Withdrawals
from dynafs.core.causality import Stamp
from dynafs.core.files import FileName, Version, VersionKind
from dynafs.core.files.history.upkeep import PERMANENT
from dynafs.core.files.name import KEYS_BUCKET
from dynafs.core.files.version import UPLOAD_ID_SIZE_BYTES
from dynafs.core.files.write_condition import IF_ABSENT, WriteCondition
from dynafs.core.quorum import ANY_COPY, QuorumPolicy
from dynafs.core.wire.messages.bulk import reply_rows
from dynafs.core.wire.messages.records import ScanRecords
from dynafs.core.wire.records import decode_record
from dynafs.errors import DynafsError, NotFound, ReadQuorumLost, RequestInvalid
from dynafs.local.peers.waking import Waking
from dynafs.local.ports import Clock
from dynafs.objects.catalog.cache_drops import CacheDrops
from dynafs.objects.catalog.listing import ListingReader

PAGE_KEYS = 1000
#: Fewer changed records are read one by one, and more by scans with pages of this size.
SCAN_KEYS = 256
#: Records that one request reads or writes concurrently.
RECORDS_AT_ONCE = 16

#: Returns those records with some ids that exist.
Reader = Callable[[Collection[str]], Awaitable[list[AccessRecord]]]


class Latest(NamedTuple):
    """What a read has found under an id.

    version: the newest one, which may be a tombstone. A built-in policy has none until it is replaced.
    """

    record: AccessRecord | None
    version: Version | None

    @property
    def condition(self) -> WriteCondition:
        """The condition of a write that replaces exactly this."""
        if self.version is None or self.version.inline is None:
            return IF_ABSENT
        return WriteCondition(if_match='""', upload_id=self.version.upload_id)


class KeyRecords:
    """Reads, lists and writes the records."""

    def __init__(
        self,
        cluster: Cluster,
        records: ReplicatedRecords,
        committer: Committer,
        lister: ListingReader,
        clock: Clock,
        policy: QuorumPolicy,
        waking: Waking,
        known_since_ms: Callable[[], int],
        sealer: SecretSealer,
        drops: CacheDrops,
    ) -> None:
        """Start without having listed anything.

        known_since_ms: returns the time before which this node may have missed keys. See `replica.remade_keys`.
        """
        self._cluster = cluster
        self._records = records
        self._committer = committer
        self._lister = lister
        self._clock = clock
        self._policy = policy
        self._waking = waking
        self._known_since_ms = known_since_ms
        self._sealer = sealer
        self._drops = drops
        self._observers = drops.observers["key"]
        #: {id: its record as of a stamp}, so that a repeated `all` reads only what has changed
        self._listed: dict[str, tuple[Stamp, AccessRecord]] = {}

    def observe(self, on_change: Callable[[str], None]) -> None:
        """Call a function with the id of each record that any node has written; for this node, also before."""
        self._observers.append(on_change)

    async def latest(self, record_id: str) -> Latest:
        """Return what a conditional write of a record starts from."""
        return _latest(record_id, (await self._records.read(_key_of(record_id), self._policy)).newest)

    async def read(self, record_id: str) -> AccessRecord | None:
        """Return a record, None if there is none."""
        while True:
            try:
                return (await self.latest(record_id)).record
            except ReadQuorumLost:
                # A node that was frozen, and not partitioned, has its quorum back in a moment.
                if not await self._waking.wait():
                    raise

    async def read_any(self, record_id: str) -> Latest:
        """Return what some replica has under an id."""
        return _latest(record_id, (await self._records.read(_key_of(record_id), ANY_COPY)).newest)

    async def require(self, record_id: str) -> AccessRecord:
        """Return a record. Raises NotFound."""
        record = (await self.latest(record_id)).record
        if record is None:
            raise missing(record_id)
        return record

    async def require_as[R: AccessRecord](self, kind: type[R], record_id: str) -> R:
        """Return a record whose id implies its kind. Raises NotFound."""
        record = await self.require(record_id)
        assert isinstance(record, kind)
        return record

    async def read_many(self, ids: Collection[str]) -> list[AccessRecord]:
        """Return those records with some ids that exist."""
        found = await gather_bounded(map(self.read, ids), min(len(ids), RECORDS_AT_ONCE))
        return [one for one in found if one]

    async def accounts_of(self, parent: UserRecord) -> list[AccountRecord]:
        """Return the service accounts of a key by id, without reading any other key."""
        found = await self.read_many(sorted(parent.accounts))
        return [one for one in found if isinstance(one, AccountRecord) and is_account_of(one, parent)]

    async def around(self, *records: AccessRecord, read: Reader | None = None) -> Roster:
        """Return all that some records refer to, directly or not.

        read: replaces the reads at a quorum.
        """
        found: list[AccessRecord] = []
        asked: set[str] = set()
        level: Iterable[AccessRecord] = records
        while ids := sorted({target for one in level for target in references_of(one)} - asked):
            asked.update(ids)
            level = await (read or self.read_many)(ids)
            found += level
        return Roster(found)

    async def stamps(self, prefix: str = "") -> dict[str, Stamp]:
        """Return {id: stamp of its newest version} for all records whose id has this prefix."""
        found: dict[str, Stamp] = {}
        after: bytes | None = b""
        while after is not None:
            page = await self._lister.page(KEYS_BUCKET, prefix, "", after, PAGE_KEYS, self._policy)
            found |= {key_id: version.stamp for key_id, version in page.files}
            after = page.after
        return found

    async def all(self, prefix: str = "") -> list[AccessRecord]:
        """Return the stored records whose id has this prefix, in the order of their ids."""
        stamps = await self.stamps(prefix)
        known = {one: held for one, held in self._listed.items() if stamps.get(one) == held[0]}
        known |= await self._scan({one: stamp for one, stamp in stamps.items() if one not in known})
        changed = await self.read_many([one for one in stamps if one not in known])
        known |= {one.id: (stamps[one.id], one) for one in changed}
        self._listed = {one: held for one, held in self._listed.items() if not one.startswith(prefix)} | known
        return [known[one][1] for one in stamps if one in known]

    async def _scan(self, wanted: dict[str, Stamp]) -> dict[str, tuple[Stamp, AccessRecord]]:
        """Return those of many records that some node holds with the stamps that a quorum has listed."""
        found: dict[str, tuple[Stamp, AccessRecord]] = {}
        cluster = self._cluster
        for node in cluster.by_read_preference(tuple(cluster.view.nodes)):
            missing = {_key_of(one): one for one in wanted if one not in found}
            if len(missing) < SCAN_KEYS:
                break
            after: bytes | None = min(missing)[:-1]
            end = max(missing)
            with suppress(DynafsError):  # what this node does not give is read elsewhere
                while after is not None and after < end:
                    call = cluster.call(node, ScanRecords(after, SCAN_KEYS, "stored"), is_bulk=True)
                    if await cluster.patience.wait({node: call}, RECORD_READ_S * SCAN_KEYS):
                        break
                    for key, data in reply_rows(call.result().body, "key and record"):
                        version = decode_record(data).newest if key in missing else None
                        if version and version.inline and version.stamp == wanted[missing[key]]:
                            found[missing[key]] = version.stamp, decode_key(version.inline)
                    after = call.result().message.after
                    await next_turn()
        return found

    async def write(
        self,
        record: AccessRecord,
        latest: Latest,
        *,
        is_conditional: bool = True,
        at_all_owners: bool = False,
        by: Author = Author.HAND,
    ) -> bytes:
        """Replace a record, and return the id of the new version.

        Raises PreconditionFailed if the write is conditional and `latest` is outdated, OutcomeUnknown, QuorumError,
        and RequestInvalid if its author would bring back what was withdrawn.
        """
        upload_id = self._clock.random_bytes(UPLOAD_ID_SIZE_BYTES)
        metadata = self._metadata(record.id, record, latest, by)
        draft = Version(UNSTAMPED, VersionKind.FILE, upload_id, metadata=metadata, inline=encode_key(record))
        await self._commit(record.id, draft, latest.condition if is_conditional else None, at_all_owners=at_all_owners)
        return upload_id

    async def remove(
        self, record: AccessRecord, latest: Latest, *, is_conditional: bool, by: Author = Author.HAND
    ) -> None:
        """Remove a record. Raises like `write`, and NotFound if a conditional removal comes too late."""
        draft = Version(UNSTAMPED, VersionKind.TOMBSTONE, metadata=self._metadata(record.id, None, latest, by))
        await self._commit(record.id, draft, latest.condition if is_conditional else None)

    async def write_tombstone(self, record_id: str, metadata: dict[str, str]) -> None:
        """Store a tombstone under an id that has no record. Raises QuorumError."""
        await self._commit(record_id, Version(UNSTAMPED, VersionKind.TOMBSTONE, metadata=metadata), None)

    async def keep_tombstone(self, record_id: str) -> None:
        """Make a revocation last that would be reaped. Raises QuorumError."""
        _, version = await self.latest(record_id)
        if version is not None and not version.is_file and PERMANENT not in version.metadata:
            metadata = {**version.metadata, **origin_after(version, 0), PERMANENT: "true"}
            await self.write_tombstone(record_id, metadata)

    def _metadata(self, record_id: str, new: AccessRecord | None, latest: Latest, by: Author) -> dict[str, str]:
        """Return the metadata of a record's next version, or of its tombstone if `new` is None."""
        metadata = origin_after(latest.version, self._known_since_ms())
        if not isinstance(key := new or latest.record, KeyRecord):
            return metadata
        now_ms = self._clock.wall_ms()
        lost, gained = map(self._secret_of, (latest.record, new))
        if lost == gained:
            lost = gained = None
        before = Withdrawals.of(record_id, *latest)
        if isinstance(new, SigningRecord) and (reason := before.refusal(by, new, gained, now_ms)):
            raise RequestInvalid("key", reason)
        marks = before.after(by, new, lost, gained, now_ms)
        is_stopped = new is None or (isinstance(new, SigningRecord) and new.is_disabled)
        # An empty mark still tells a revocation from one that is unknown, and gets the version into `revoked-keys`.
        is_known = not (new is None and by.is_explicit and isinstance(key, SigningRecord) and lost is None)
        if is_known and (marks or is_stopped or (latest.version and WITHDRAWN in latest.version.metadata)):
            metadata[WITHDRAWN] = " ".join(marks)
        # Users can make any number of service accounts, so what they revoke lasts only if a file has stated it.
        is_revoked = new is None and by is Author.HAND and not PROBE_ID_PATTERN.fullmatch(record_id)
        if key.name == FIRST_KEY_NAME:
            metadata[PERMANENT] = "true"
        elif new is None and is_known and not marks:
            metadata.pop(PERMANENT, None)
        elif is_revoked or by is Author.FILE:
            metadata[PERMANENT] = "true"
        return metadata

    def _secret_of(self, key: AccessRecord | None) -> str | None:
        return self._sealer.open(key.id, key.sealed_secret) if isinstance(key, SigningRecord) else None

    async def _commit(
        self, record_id: str, draft: Version, condition: WriteCondition | None, *, at_all_owners: bool = False
    ) -> None:
        async def commit() -> None:
            self._note_change(record_id)
            try:
                if condition is None:
                    await self._committer.commit(_key_of(record_id), draft, self._policy)
                else:
                    commit_if = self._committer.commit_at_all if at_all_owners else self._committer.commit_if
                    await commit_if(_key_of(record_id), draft, condition, self._policy)
            finally:  # a write that fails may still have taken effect
                self._note_change(record_id)

        # Of a link, only its counts change, with each upload. Those must not wait for a node that is frozen.
        is_count = draft.is_file and kind_of(record_id) == "link"
        await (commit() if is_count else self._drops.after(commit(), "key", record_id))

    def _note_change(self, record_id: str) -> None:
        for on_change in self._observers:
            on_change(record_id)


def missing(record_id: str) -> NotFound:
    """Return the error for a key, a group or a named policy that does not exist."""
    return NotFound(kind_of(record_id), name_of(record_id))


def _key_of(record_id: str) -> bytes:
    return FileName.of_access_key(record_id).key


def _latest(record_id: str, newest: Version | None) -> Latest:
    return Latest(
        BUILT_IN.get(record_id) if newest is None or newest.inline is None else decode_key(newest.inline), newest
    )
