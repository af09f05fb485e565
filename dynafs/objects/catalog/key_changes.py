"""Changes the records of keys, groups and named policies.

Rule: a change replaces exactly the version that it was made from. Of two operators who change a record at the same
time, neither gives back what the other one takes.

A partitioned node trusts its own copy of a key that has only grants, and that copy may be old. So before a key gets its
first Deny, all its owners get a version that they do not trust. A Deny can also arrive through a group or a named
policy, and then this is done for each key below that record.

Two rules span several records: that one, and that an attached policy is not removed. Both hold because each side
writes first and looks at the other afterwards. Whoever changes the upper record marks it, and then lists the
references to it. Whoever adds a reference stores it, and then looks for a mark. At least one of them sees the other.
A reference that this second look refuses is taken back, since a retry that found it stored would look no further.
If such a race meets a call that ends before its look, a partitioned node may miss the Deny, like a revocation.

A user who changes her own records in a loop would overtake an operator's change at every attempt. So such changes
give way: they leave one version in `YIELDED_ONE_IN` alone for `YIELD_S`. The random id of a version says which, so
that all nodes pause together without a message.
"""

import asyncio
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import starmap, takewhile

from msgspec.structs import replace

from dynafs.cluster.jobs.tasks import gather_bounded
from dynafs.core.access.records import AccessRecord, AccountRecord, GroupRecord, PolicyRecord, Principal
from dynafs.core.access.teams.records import (
    Holder,
    check_limits,
    kind_of,
    name_of,
    references_of,
    uses_teams,
    without_references,
)
from dynafs.core.access.teams.roster import Roster
from dynafs.core.access.withdrawals import Author
from dynafs.core.wire import features
from dynafs.errors import DynafsError, NotFound, OutcomeUnknown, Overloaded, PolicyInUse, PreconditionFailed
from dynafs.objects.catalog.key_records import RECORDS_AT_ONCE, KeyRecords, Latest, missing
from dynafs.objects.catalog.lockouts import check_lockout
from dynafs.objects.catalog.policy_support import PolicySupport

#: Times that a change is tried while others change the same record. It gets the further ones only for `ATTEMPTS_S_MAX`.
ATTEMPTS_MIN = 20
ATTEMPTS_MAX = 250
ATTEMPTS_S_MAX = 15.0
YIELDED_ONE_IN = 16
YIELD_S = 0.25
_OVERTAKEN = (PreconditionFailed, OutcomeUnknown)

#: Gets a record, or None if there is none. Returns its next version, or None to leave it as it is.
type Change[R: AccessRecord] = Callable[[AccessRecord | None], R | None]


class KeyChanges:
    """Makes conditional changes. All methods raise NotSafe, Overloaded and QuorumError."""

    def __init__(self, records: KeyRecords, support: PolicySupport) -> None:
        self._records = records
        self._support = support
        #: {id: the version of the record that `announce_denies` has left}
        self._announced: dict[str, bytes | None] = {}

    async def store(self, record: AccessRecord) -> None:
        """Create or replace a key, whatever is there."""
        await self._admit(record)
        await self._records.write(record, await self._records.latest(record.id), is_conditional=False)

    async def change[R: AccessRecord](
        self, record_id: str, change: Change[R], *, gives_way: bool = False, by: Author = Author.HAND
    ) -> R | None:
        """Replace a record by what `change` returns for it, and return that.

        gives_way: whether users can ask for this change.
        Raises what `change` raises, RequestInvalid for a record that cannot be, and NotFound if a group or a policy is
        removed while the record gets it.
        """
        announced = self._announced.pop(record_id, None)
        attempt: tuple[AccessRecord | None, AccessRecord, bool] | None = None
        for _ in _attempts():
            latest = await self._records.latest(record_id)
            found = latest.record
            changed = change(found)
            if changed is None or changed == found:
                break
            await check_lockout(self._records, {record_id: changed})
            await self._admit(changed)
            if gives_way and _is_yielded(latest):
                await asyncio.sleep(YIELD_S)
            changed = replace(_kept(changed), expects_deny=False)
            is_announced = latest.version is not None and latest.version.upload_id == announced
            if found and not is_announced and await self._gets_first_deny(found, changed):
                announced = await self._announce_deny(found)
                continue
            attempt = found, changed, is_announced
            with suppress(*_OVERTAKEN):
                await self._records.write(changed, latest, by=by)
                break
        else:
            raise _crowded(record_id)
        if attempt and (
            changed or found
        ):  # also one whose outcome was unknown, and which the next read has found stored
            before, after, is_announced = attempt
            await self._confirm_references(before, after, is_announced=is_announced)
        return changed

    async def remove(
        self, record_id: str, check: Callable[[AccessRecord], None] | None = None, by: Author = Author.HAND
    ) -> AccessRecord:
        """Remove a key or a group, and return it. Raises NotFound.

        check: raises unless the record may go. Without it, the removal also overrides concurrent changes.
        """
        removed = None
        for _ in _attempts():
            latest = await self._records.latest(record_id)
            if latest.record is None:
                if removed is None:
                    raise missing(record_id)
                return removed
            if check:
                check(latest.record)
            await check_lockout(self._records, {record_id: None})
            removed = latest.record
            with suppress(*_OVERTAKEN, NotFound):
                await self._records.remove(removed, latest, is_conditional=check is not None, by=by)
                return removed
        raise _crowded(record_id)

    async def remove_policies(self, ids: Collection[str]) -> None:
        """Remove named policies, with two listings for all of them. Raises NotFound, PolicyInUse."""

        async def advance(policy: PolicyRecord, latest: Latest) -> bool:
            with suppress(*_OVERTAKEN, NotFound):
                if policy.expects_removal:
                    await self._records.remove(policy, latest, is_conditional=True)
                    return True
                await self._records.write(replace(policy, expects_removal=True), latest)
            return False

        await gather_bounded(map(self._records.require, ids), RECORDS_AT_ONCE)
        for _ in _attempts():
            found = await gather_bounded(map(self._records.latest, ids), RECORDS_AT_ONCE)
            left = [(one.record, one) for one in found if isinstance(one.record, PolicyRecord)]
            roster = Roster(await self._records.all() if left else ())
            for policy, _ in left:
                if holders := roster.below(policy):
                    raise PolicyInUse(name_of(policy.id), [f"{kind_of(one.id)} {name_of(one.id)}" for one in holders])
            are_gone = await gather_bounded(starmap(advance, left), RECORDS_AT_ONCE)
            if not (ids := [policy.id for (policy, _), is_gone in zip(left, are_gone, strict=True) if not is_gone]):
                return
        raise _crowded(next(iter(ids)))

    async def announce_denies(self, planned: Iterable[AccessRecord]) -> None:
        """Announce the first Denies of groups or named policies together, so that `change` need not list all records
        for each.

        planned: the records as they will be.
        """

        async def if_due(changed: AccessRecord) -> AccessRecord | None:
            found, version = await self._records.latest(changed.id)
            is_announced = version is not None and version.upload_id == self._announced.get(changed.id)
            return found if found and not is_announced and await self._gets_first_deny(found, changed) else None

        if due := [one for one in await gather_bounded(map(if_due, planned), RECORDS_AT_ONCE) if one]:
            self._announced |= zip((one.id for one in due), await self._announce_through(due), strict=True)

    async def _admit(self, record: AccessRecord) -> None:
        check_limits(record)
        if is_of_teams := uses_teams(record):
            await self._support.require(features.TEAMS)
        if is_of_teams or (isinstance(record, Principal) and (record.policy or record.username)):
            await self._support.require(features.POLICIES)

    async def _gets_first_deny(self, found: AccessRecord, changed: AccessRecord) -> bool:
        # No version of a service account is trusted without a quorum.
        if isinstance(changed, AccountRecord) or (
            _own_terms(changed) == _own_terms(found) and not _added(found, changed)
        ):
            return False
        roster = await self._records.around(found, changed)
        if roster.has_deny(found):
            return False
        new = [roster.records[one] for one in _added(found, changed) if one in roster.records]
        return roster.has_deny(changed) or any(one.expects_deny for added in new for one in roster.above(added))

    async def _announce_deny(self, record: AccessRecord) -> bytes | None:
        """Make all owners distrust their own copy of each key that a Deny in this record reaches.

        Return the id of the record's version that says so. This is a separate write, so that a retry which finds the
        Deny knows that no owner was left out.
        """
        if kind_of(record.id) == "key":
            self._support.check_first_deny(f"key {record.id}")
            return await self._expect_deny(record.id)
        return (await self._announce_through([record]))[0]

    async def _announce_through(self, records: Sequence[AccessRecord]) -> list[bytes | None]:
        await self._unwarned(records)  # so that a refusal leaves no mark
        marked = await gather_bounded((self._expect_deny(one.id) for one in records), RECORDS_AT_ONCE)
        await gather_bounded(map(self._expect_deny, await self._unwarned(records)), RECORDS_AT_ONCE)
        return marked

    async def _unwarned(self, records: Sequence[AccessRecord]) -> list[str]:
        """Return the keys below records that have no Deny yet. Raises NotSafe if there are some and a node is down."""
        # A record may have its Deny already, if that has arrived while it got its reference.
        roster = Roster(await self._records.all())
        others = Roster(
            [
                *roster.records.values(),
                *(type(one)(id=one.id) for one in records if isinstance(one, GroupRecord | PolicyRecord)),
            ]
        )
        keys = [key for key in roster.keys_below(*records) if not others.has_deny(key)]
        if keys:
            above = {one.id for one in roster.above(keys[0])}
            through = next((one.id for one in records if one.id in above), records[0].id)
            self._support.check_first_deny(f"key {keys[0].id} through {kind_of(through)} {name_of(through)}")
        return [key.id for key in keys]

    async def _expect_deny(self, record_id: str) -> bytes | None:
        for _ in _attempts():
            if (latest := await self._records.latest(record_id)).record is None:
                return None
            marked = replace(latest.record, expects_deny=True)
            with suppress(*_OVERTAKEN):
                return await self._records.write(marked, latest, at_all_owners=kind_of(record_id) == "key")
        raise _crowded(record_id)

    async def _confirm_references(
        self, found: AccessRecord | None, changed: AccessRecord, *, is_announced: bool
    ) -> None:
        """Look for what has happened to the targets of new references while those were being stored."""
        added = {} if isinstance(changed, AccountRecord) else _added(found, changed)
        for record_id, uid in added.items():
            target = await self.change(record_id, lambda found: found and _kept(found))
            if not isinstance(target, GroupRecord | PolicyRecord) or target.uid != uid:
                await self._take_back(changed.id, {record_id: uid})
                raise missing(record_id)
        if added and found and not is_announced and await self._gets_first_deny(found, changed):
            try:
                await self._announce_deny(changed)
            except DynafsError:
                # Only here does this lift no Deny that the record had before.
                await self._take_back(changed.id, added)
                raise

    async def _take_back(self, record_id: str, references: dict[str, bytes]) -> None:
        with suppress(DynafsError):
            await self.change(
                record_id, lambda one: without_references(one, references) if isinstance(one, Holder) else None
            )


def _attempts() -> Iterator[int]:
    now_s = asyncio.get_running_loop().time
    deadline_s = now_s() + ATTEMPTS_S_MAX
    return takewhile(lambda number: number < ATTEMPTS_MIN or now_s() < deadline_s, range(ATTEMPTS_MAX))


def _is_yielded(latest: Latest) -> bool:
    """Return whether users leave a version alone for a moment. An announced Deny needs its very version."""
    if latest.record is None or latest.version is None:
        return False
    return latest.record.expects_deny or sum(latest.version.upload_id) % YIELDED_ONE_IN == 0


def _added(found: AccessRecord | None, changed: AccessRecord) -> dict[str, bytes]:
    before = references_of(found)
    return {one: uid for one, uid in references_of(changed).items() if before.get(one) != uid}


def _own_terms(record: AccessRecord) -> tuple[str, bool]:
    """Return the policy in a record itself, and whether it has MinIO's meaning."""
    if isinstance(record, PolicyRecord):
        return record.policy, record.from_minio
    return record.policy if isinstance(record, Principal) else "", False


def _kept[R: AccessRecord](target: R) -> R:
    """Take back the mark of a removal, whose conditional write then fails."""
    return replace(target, expects_removal=False) if isinstance(target, PolicyRecord) else target


def _crowded(record_id: str) -> Overloaded:
    return Overloaded(f"too many clients change the {kind_of(record_id)} {name_of(record_id)}")
