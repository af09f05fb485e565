"""Changes of keys, groups and named policies as differences.

A step applies them to the record as it is by then, so it never restores what somebody has removed since it was read.
"""

from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import Any, NamedTuple

from msgspec.structs import replace

from dynafs.admin.provisioning.plan import Plan, Stage, Step
from dynafs.api.spec import SpecChange
from dynafs.core.access import AccessKey
from dynafs.core.access.teams.records import check_record, kind_of, name_of, uses_teams
from dynafs.core.wire import features
from dynafs.errors import RequestInvalid
from dynafs.objects.catalog.key_records import missing

_NEW = {"policy": Stage.NEW_POLICIES, "group": Stage.NEW_GROUPS}
_WIDENING = {"policy": Stage.POLICIES, "group": Stage.GROUPS, "key": Stage.KEYS}


class Edit(NamedTuple):
    """A part of the change of one record. It `widens` if it may allow some key to do more."""

    changes: list[SpecChange]
    apply: Callable[[AccessKey], AccessKey]
    widens: bool


def setting(change: SpecChange | None, *, widens: bool, **fields: Any) -> list[Edit]:
    """Return the edit that sets some fields, if there is a change."""
    return [Edit([change], partial(replace, **fields), widens)] if change else []


def with_reference(target: AccessKey, holder: AccessKey, *, is_wanted: bool) -> AccessKey:
    """Return a key or group with or without a reference to a group or a named policy."""
    field = "groups" if kind_of(target.id) == "group" else "attached"
    name = name_of(target.id)
    others = {one: uid for one, uid in getattr(holder, field).items() if one != name}
    return replace(holder, **{field: others | {name: target.uid} if is_wanted else others})


def edited(record: AccessKey, edits: Iterable[Edit]) -> AccessKey:
    """Return a record after some edits."""
    for edit in edits:
        record = edit.apply(record)
    return record


def add_steps(plan: Plan, record: AccessKey, edits: Sequence[Edit], *, narrows_first: bool = False) -> AccessKey:
    """Add the steps for a new or stored record, and return it as it will be. Raises NotSafe, RequestInvalid.

    narrows_first: whether the edits that only narrow get an earlier write. Otherwise one write makes all of them, so
        that no request falls between the loss of a policy and the arrival of its successor.
    """
    if not edits:
        return record
    after = plan.edited[record.id] = edited(record, edits)
    check_record(after)
    if uses_teams(after):
        plan.catalog.upgrade.check(features.TEAMS)
    kind = kind_of(record.id)
    late = Stage.ACCOUNTS if record.parent else _WIDENING[kind]
    if record.id not in plan.state.roster.records:
        parts = {_NEW.get(kind, late): edits}
    elif narrows_first:
        parts = {Stage.NARROWING: [one for one in edits if not one.widens], late: [one for one in edits if one.widens]}
    else:
        parts = {late if any(one.widens for one in edits) else Stage.NARROWING: edits}
    for stage, some in parts.items():
        if changes := [change for edit in some for change in edit.changes]:
            run = partial(_store, plan, record, some)
            plan.steps.append(Step(changes, run, widens=stage > Stage.NARROWING, stage=stage, record_id=record.id))
    return after


async def _store(plan: Plan, record: AccessKey, edits: Sequence[Edit]) -> None:
    keys = plan.catalog.keys
    is_new = record.id not in plan.state.roster.records

    def updated(latest: AccessKey | None) -> AccessKey:
        if latest is None and not (is_new or record.is_anonymous):
            raise missing(record.id)
        # The plan refers to groups and policies by uid, and gives a key what suits its kind.
        is_same_uid = latest is None or latest.uid == record.uid or kind_of(record.id) == "key"
        if not is_same_uid or (latest and latest.parent != record.parent):
            raise RequestInvalid(kind_of(record.id), "somebody else has just created it")
        return edited(latest or record, edits)

    if is_new and record.parent:
        account = edited(record, edits)
        await plan.catalog.accounts.add(account, keys.secret_of(account) or "")
    else:
        await keys.change(record.id, updated)
