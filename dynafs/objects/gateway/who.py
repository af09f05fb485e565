"""Finds everyone who has access to a bucket, a folder or an object. `core.access.policy.ways` has the rules."""

from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import batched
from typing import NamedTuple

from msgspec import structs

from dynafs.api.keys import KeyUses
from dynafs.api.who import Accessor, Accessors, Way
from dynafs.cluster.admission.tickets import next_turn
from dynafs.core.access import ANONYMOUS_ID, AccessKey
from dynafs.core.access.owned_buckets import owner_of
from dynafs.core.access.policy.bucket_rules import rules_of
from dynafs.core.access.policy.ways import FoundAcls, Place, WaySource
from dynafs.core.access.records import AccountRecord, AnonymousRecord, KeyRecord, LinkRecord
from dynafs.core.access.teams.effective import effective_key, own_key
from dynafs.core.access.teams.related import without_unrelated
from dynafs.core.access.teams.roster import Roster
from dynafs.core.files import FileName, Version
from dynafs.core.files.acls import PRIVATE, PUBLIC_READ, acl_of
from dynafs.core.files.tags import tags_of
from dynafs.errors import NotFound
from dynafs.errors.names import short_name_list
from dynafs.local.ports import Clock
from dynafs.objects.catalog.access_keys import AccessKeys
from dynafs.objects.catalog.buckets import Buckets
from dynafs.objects.catalog.key_records import KeyRecords
from dynafs.objects.gateway.authorization import NO_KEY, ROOT_KEY
from dynafs.objects.gateway.files import FileGateway
from dynafs.objects.gateway.public import PublicGateway

#: Objects of a folder whose ACLs are looked at.
SEARCHED_MAX = 10_000
PAGE_FILES = 1000
#: More public objects than these are not named one by one.
NAMED_MAX = 5
#: Keys that are judged before other requests get a turn.
KEYS_PER_TURN = 32
_SOURCES: dict[str, WaySource] = {"acl": "bucket_acl", "policy": "bucket_policy"}


class AccessSurvey(NamedTuple):
    """Reads at a quorum, past the caches of requests.

    standing: returns the key by which a link's visitors are judged, or None if it admits nobody.
    needs_key: false if the node has no http.token.
    """

    records: KeyRecords
    keys: AccessKeys
    buckets: Buckets
    files: FileGateway
    public: PublicGateway
    clock: Clock
    standing: Callable[[LinkRecord], Awaitable[tuple[AccessKey | None, str]]]
    needs_key: bool

    async def who(self, bucket: str, path: str, uses: KeyUses) -> Accessors:
        """Return who has access. Raises RequestInvalid, NotFound, NotSafe and QuorumError."""
        notes: list[str] = []
        place = await self._place(bucket, path, notes)
        roster = Roster(await self.records.all())
        anonymous = roster.records.get(ANONYMOUS_ID)
        if isinstance(anonymous, AnonymousRecord) and not anonymous.is_expired(place.now_ms):
            place = replace(place, everyone=own_key(anonymous))
        public = place.ways_of(place.everyone)
        token = [one for one in place.ways_of(ROOT_KEY) if one.source == "token"]
        if not self.needs_key:
            public += [structs.replace(one, by="this node having no http.token") for one in token]
        found = [_with_use(Accessor(ANONYMOUS_ID, "public", public), AnonymousRecord(), uses)]
        for link in filter(place.overlaps, roster.named(LinkRecord).values()):
            await next_turn()
            if maker := (await self.standing(link))[0]:
                ways = place.ways_of_link(link, maker)
                found.append(
                    _with_use(Accessor(link.name, "link", ways, "", link.maker, link.expires_unix_ms), link, uses)
                )
        found += [Accessor(ROOT_KEY.id, "token", token)] if self.needs_key else []
        roster = without_unrelated(roster, bucket)
        for records in batched(roster.all_keys(), KEYS_PER_TURN, strict=False):
            await next_turn()
            for record in records:
                key = effective_key(record, roster)
                if key and not key.is_anonymous and not key.rejection(place.now_ms):
                    ways = place.ways_of(key)
                    if ways and not self.keys.is_unreadable(record):
                        found.append(_with_use(_accessor(record, key, ways), record, uses))
        if uses.unheard:
            notes.append(f"last uses leave out the requests to {short_name_list(uses.unheard)}, which did not answer")
        return Accessors(bucket, place.path, [one for one in found if one.ways], notes)

    async def _place(self, bucket: str, path: str, notes: list[str]) -> Place:
        name = FileName.parse(bucket, path) if path else None
        state = await self.buckets.read(bucket)
        if state.lost:
            raise state.lost.with_traceback(None)
        entries = await self.public.entries(bucket)
        sources = {
            one.places[0]: _SOURCES[one.source]
            for one in entries
            if one.source in _SOURCES and not (one.statement or one.suspended_by)
        }
        rules = rules_of(bucket, state.version.metadata)
        place = Place(bucket, path, self.clock.wall_ms(), rules, owner_of(state.version), NO_KEY, sources)
        if name and not path.endswith("/"):
            with suppress(NotFound):
                file = await self.files.newest(name)
                return replace(place, acls=_with_acls(FoundAcls(), [(path, file)]), tags=tags_of(file))
            if not (await self.files.list(bucket, f"{path}/", "", b"", 1)).files:
                notes.append(f"there is no object {name}; for a folder, end the name with a slash")
                return replace(place, tags={})
            place = replace(place, path=f"{path}/")
        return replace(place, acls=await self._acls(place, notes)) if rules.follows_acls else place

    async def _acls(self, place: Place, notes: list[str]) -> FoundAcls:
        found = FoundAcls()
        after = b""
        for _ in range(SEARCHED_MAX // PAGE_FILES):
            page = await self.files.list(place.bucket, place.path, "", after, PAGE_FILES)
            found = _with_acls(found, page.files)
            if page.after is None:
                return found
            after = page.after
            await next_turn()
        if found.public == () and place.rules.has_public_files:
            notes.append(f"none of the first {SEARCHED_MAX:,} objects has the ACL public-read, but later ones may")
        return FoundAcls(None, has_private=True)


def _with_acls(found: FoundAcls, files: Sequence[tuple[str, Version]]) -> FoundAcls:
    public = found.public
    if public is not None:
        public = (*public, *(path for path, file in files if acl_of(file) == PUBLIC_READ))
    has_private = found.has_private or any(acl_of(file) == PRIVATE for _, file in files)
    return FoundAcls(None if public is None or len(public) > NAMED_MAX else public, has_private)


def _accessor(record: KeyRecord, key: AccessKey, ways: list[Way]) -> Accessor:
    if isinstance(record, AccountRecord):
        return Accessor(record.id, "account", ways, record.name, record.parent, key.expires_unix_ms)
    return Accessor(record.id, "role" if key.is_role else "user", ways, record.name, "", key.expires_unix_ms)


def _with_use(accessor: Accessor, record: KeyRecord | LinkRecord, uses: KeyUses) -> Accessor:
    created_ms = record.created_unix_ms
    # An earlier use was that of another key with this id.
    if (last_ms := uses.last_unix_ms.get(record.id, -1)) >= created_ms:
        return structs.replace(accessor, last_used_unix_ms=last_ms)
    return structs.replace(accessor, unused_since_unix_ms=max(uses.since_unix_ms, created_ms))
