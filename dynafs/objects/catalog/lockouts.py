"""Keeps an operator from taking her own permission `operate`, if her request asks for that.

She may have it from her key, a role, a parent, a group or a named policy, and lose it by a change of any of these. So
the check is made where all those records are written, on the key that she would have afterwards. It guards against a
slip, and does not order her change with those of other operators.
"""

from collections.abc import Collection, Iterator
from contextlib import contextmanager
from contextvars import ContextVar

from dynafs.core.access import AccessKey, Right
from dynafs.core.access.key import ROOT_KEY
from dynafs.core.access.records import AccessRecord, KeyRecord
from dynafs.core.access.session import SessionKey
from dynafs.core.access.teams.effective import effective_key
from dynafs.errors import LocksOut
from dynafs.objects.catalog.key_records import KeyRecords

#: The stored keys whose permissions the sender of the current request has, and the time of that request.
_KEPT: ContextVar[tuple[tuple[str, ...], int]] = ContextVar("kept", default=((), 0))


@contextmanager
def keeping_operate(caller: AccessKey, now_ms: int) -> Iterator[None]:
    """Make the changes in a block raise LocksOut, rather than take `operate` from this caller."""
    ids = caller.session.granting if isinstance(caller, SessionKey) else (caller.own_id,)
    token = _KEPT.set((ids if caller.id != ROOT_KEY.id and caller.allows(Right.OPERATE) else (), now_ms))
    try:
        yield
    finally:
        _KEPT.reset(token)


async def check_lockout(records: KeyRecords, changes: dict[str, AccessRecord | None]) -> None:
    """Raise LocksOut if `keeping_operate` forbids some changes, given as {id: the next record, or None for none}."""
    key_ids, now_ms = _KEPT.get()
    if not key_ids:
        return

    async def read(ids: Collection[str]) -> list[AccessRecord]:
        stored = await records.read_many([one for one in ids if one not in changes])
        return [*stored, *filter(None, map(changes.get, ids))]

    for record in await read(key_ids):
        key = effective_key(record, await records.around(record, read=read)) if isinstance(record, KeyRecord) else None
        if key and key.allows(Right.OPERATE) and not key.rejection(now_ms):
            return
    raise LocksOut
