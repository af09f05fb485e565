"""Groups and named policies."""

from collections.abc import Callable, Collection, Iterable, Mapping
from contextlib import suppress
from typing import NamedTuple

from msgspec.structs import replace

from dynafs.cluster.jobs.tasks import gather_bounded
from dynafs.core.access.kinds import as_user
from dynafs.core.access.minio.user_policies import parse_user_policy
from dynafs.core.access.policy import parse_policy
from dynafs.core.access.records import AccessRecord, GroupRecord, PolicyRecord, UserRecord
from dynafs.core.access.teams.records import (
    BUILT_IN,
    UID_SIZE_BYTES,
    Holder,
    check_limits,
    group_id,
    name_of,
    policy_id,
    without_references,
)
from dynafs.core.access.teams.roster import Roster
from dynafs.core.access.void_denies import check_denies
from dynafs.core.files.write_condition import WriteCondition
from dynafs.errors import DynafsError, Overloaded, QuorumError, RequestInvalid
from dynafs.local.ports import Clock
from dynafs.objects.catalog.access_keys import LIFETIME_S
from dynafs.objects.catalog.expiring_cache import EXPIRED, ExpiringCache
from dynafs.objects.catalog.key_changes import KeyChanges
from dynafs.objects.catalog.key_records import PAGE_KEYS, RECORDS_AT_ONCE, KeyRecords, missing
from dynafs.objects.catalog.lockouts import check_lockout
from dynafs.objects.catalog.policies import policy_etag


class Attachments(NamedTuple):
    """The names of the policies that a call has really attached and detached."""

    attached: list[str]
    detached: list[str]


class Teams:
    """Changes groups, named policies and what refers to them. Methods raise NotFound and what `KeyChanges` raises.

    A *holder* is a user or a group, given by the id of its record.
    """

    def __init__(self, records: KeyRecords, changes: KeyChanges, clock: Clock) -> None:
        self._records = records
        self._changes = changes
        self._clock = clock
        self._recent = ExpiringCache[Roster](clock)
        records.observe(lambda _: self._recent.clear())

    async def roster(self, prefix: str = "") -> Roster:
        """Return all keys, groups and named policies, or those whose id has a prefix."""
        return Roster(await self._records.all(prefix))

    async def recent_roster(self) -> Roster:
        """Return all records like `roster`, but in a large store as of the last few seconds.

        This is for clients that ask about one group after another: a listing for each would take hours.
        """
        if (found := self._recent.get("")) and self._clock.monotonic_s() < found.until_s:
            return found.value
        expiry = self._recent.begin_read(LIFETIME_S)
        roster = await self.roster()
        self._recent.keep("", roster, expiry() if len(roster.records) > PAGE_KEYS else EXPIRED)
        return roster

    async def references(self, ids: Iterable[str]) -> dict[str, bytes]:
        """Return {name: uid} for some groups or some policies, as `UserRecord.groups` and `attached` have them."""
        wanted = sorted(set(ids))
        found = {
            one.id: one.uid
            for one in await self._records.read_many(wanted)
            if isinstance(one, GroupRecord | PolicyRecord)
        }
        for record_id in wanted:
            if record_id not in found:
                raise missing(record_id)
        return {name_of(one): found[one] for one in wanted}

    async def put_policy(
        self,
        name: str,
        document: str,
        *,
        from_minio: bool | None = None,
        is_by_minio_api: bool = False,
        only_if: WriteCondition | None = None,
    ) -> PolicyRecord:
        """Create or replace a named policy. Raises PolicyInvalid, PreconditionFailed.

        from_minio: whether it has MinIO's meaning. By default it keeps its meaning, and a new one has Amazon's.
        is_by_minio_api: whether a new one has MinIO's by default.
        """
        new = replace(self._new(PolicyRecord, policy_id(name)), from_minio=is_by_minio_api)

        def put(found: AccessRecord | None) -> PolicyRecord:
            assert isinstance(found, PolicyRecord | None)
            failure = only_if and only_if.failure_of_etag(policy_etag(found.policy) if found else None)
            found = found or new
            is_minio = found.from_minio if from_minio is None else from_minio
            changed = with_document(found, document, new.created_unix_ms, is_minio=is_minio)
            if failure and changed != found:  # a retry finds its own policy
                raise failure
            return changed

        policy = await self._changes.change(new.id, put)
        assert policy is not None
        return policy

    async def remove_policy(self, *names: str) -> None:
        """Remove named policies. Raises PolicyInUse."""
        for name in names:
            if policy_id(name) in BUILT_IN:
                raise RequestInvalid("policy", f"{name} is built in; it can be replaced, but not removed")
        await self._changes.remove_policies([policy_id(name) for name in names])

    async def prepare(self, planned: Collection[AccessRecord]) -> None:
        """Do once what each change of many groups and named policies would do by itself. Raises nothing.

        planned: the records as they will be. Other kinds are ignored.
        """
        # Policies first, since a Deny that one of them expects also counts for the groups that get it.
        for kind in (PolicyRecord, GroupRecord):
            if len(some := [one for one in planned if isinstance(one, kind)]) > 1:
                with suppress(DynafsError):  # each change then tries it again, and reports its own failure
                    await self._changes.announce_denies(some)

    async def make_group(self, name: str, *, from_minio: bool = False) -> GroupRecord:
        """Return a group, which is created unless it exists."""
        new = replace(self._new(GroupRecord, group_id(name)), from_minio=from_minio)
        group = await self._changes.change(new.id, lambda found: found if isinstance(found, GroupRecord) else new)
        assert group is not None
        return group

    async def remove_group(self, name: str, *, is_emptied: bool = False) -> None:
        """Remove a group, which ends all its memberships at once.

        is_emptied: whether the caller has just removed its members, which saves a listing of all keys.
        """
        group = await self._changes.remove(group_id(name))
        assert isinstance(group, GroupRecord)
        if is_emptied:
            return

        def left(key: AccessRecord | None) -> UserRecord | None:
            return without_references(key, {group.id: group.uid}) if isinstance(key, UserRecord) else None

        # The references mean nothing now, but count against the limit, and make their keys need a quorum.
        with suppress(QuorumError, Overloaded):
            members = (await self.roster()).below(group)
            await gather_bounded((self._changes.change(one.id, left) for one in members), RECORDS_AT_ONCE)

    async def members(self, key_ids: Collection[str]) -> list[UserRecord]:
        """Return some keys. Raises RequestInvalid unless all of them can be in a group."""
        keys = await gather_bounded(map(self._records.require, key_ids), RECORDS_AT_ONCE)
        return [as_user(key, "groups") for key in keys]

    async def add_members(self, name: str, key_ids: Collection[str], *, makes_for_minio: bool = False) -> None:
        """Add keys to a group. If one of them is missing or cannot be a member, nothing changes.

        makes_for_minio: whether a missing group is created, as MinIO's admin API does it.
        """
        for key in await self.members(key_ids):
            check_limits(replace(key, groups=key.groups | {name: b""}))
        if makes_for_minio:
            await self.make_group(name, from_minio=True)
        group = await self.references([group_id(name)])
        await self._update_all(key_ids, lambda key: replace(key, groups=key.groups | group))

    async def remove_members(self, name: str, key_ids: Collection[str]) -> None:
        """Take keys out of a group. If one of them is missing or cannot be a member, nothing changes."""
        await self._records.require(group_id(name))
        await self.members(key_ids)
        await self._update_all(key_ids, lambda key: _without_group(key, name))

    async def change_members(self, name: str, joining: Collection[str], leaving: Collection[str]) -> None:
        """Add some keys to a group, and take others out. If one of these changes is refused, none is made."""
        group = await self.references([group_id(name)])
        joined = [replace(key, groups=key.groups | group) for key in await self.members(joining)]
        left = [_without_group(key, name) for key in await self.members(leaving)]
        await check_lockout(self._records, {key.id: key for key in (*joined, *left)})
        await self.add_members(name, joining)
        await self.remove_members(name, leaving)

    async def change_policies(
        self, holder_id: str, *, attach: Iterable[str] = (), detach: Iterable[str] = (), detaches_others: bool = False
    ) -> Attachments:
        """Attach and detach named policies in one step.

        detaches_others: whether the holder keeps only those in `attach`.
        """
        wanted = await self.references(map(policy_id, attach))
        unwanted = set(detach)
        before: list[Mapping[str, bytes]] = []

        def changed(holder: Holder) -> Holder:
            before.append(holder.attached)
            kept = {} if detaches_others else {one: uid for one, uid in holder.attached.items() if one not in unwanted}
            return replace(holder, attached=kept | wanted)

        after = (await self._update(holder_id, changed)).attached
        attached = [one for one in wanted if before[0].get(one) != after[one]]
        return Attachments(attached, sorted(before[0].keys() - after.keys()))

    async def set_disabled(self, holder_id: str, *, is_disabled: bool) -> Holder:
        """Disable or enable a user or a group."""
        return await self._update(holder_id, lambda holder: replace(holder, is_disabled=is_disabled))

    async def _update(self, holder_id: str, change: Callable[[Holder], Holder]) -> Holder:
        def changed(found: AccessRecord | None) -> Holder:
            if found is None or isinstance(found, PolicyRecord):
                raise missing(holder_id)
            return change(found if isinstance(found, GroupRecord) else as_user(found, "named policies"))

        holder = await self._changes.change(holder_id, changed)
        assert isinstance(holder, Holder)
        return holder

    async def _update_all(self, key_ids: Collection[str], change: Callable[[UserRecord], UserRecord]) -> None:
        async def update(key_id: str) -> None:
            # A key that is revoked meanwhile is in no group anyway.
            await self._changes.change(key_id, lambda found: found and change(as_user(found, "groups")))

        await gather_bounded(map(update, dict.fromkeys(key_ids)), RECORDS_AT_ONCE)

    def _new[T: (GroupRecord, PolicyRecord)](self, kind: type[T], record_id: str) -> T:
        return kind(id=record_id, uid=self._clock.random_bytes(UID_SIZE_BYTES), created_unix_ms=self._clock.wall_ms())


def with_document(policy: PolicyRecord, document: str, now_ms: int, *, is_minio: bool) -> PolicyRecord:
    """Return the record of a named policy with this document and meaning. Raises PolicyInvalid."""
    text = (parse_user_policy if is_minio else parse_policy)(document).text
    check_denies(text, is_minio=is_minio, stored=policy.policy if is_minio == policy.from_minio else "")
    changed = replace(policy, policy=text, from_minio=is_minio)
    return policy if changed == policy else replace(changed, changed_unix_ms=now_ms)


def _without_group(key: UserRecord, name: str) -> UserRecord:
    return replace(key, groups={one: uid for one, uid in key.groups.items() if one != name})
