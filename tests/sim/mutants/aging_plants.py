"""Bugs in what deletes files by rules, and uploads that were not completed."""

from collections.abc import Callable
from typing import Any

from msgspec.structs import replace

from dynafs.background.expiry.bucket_pass import BucketPass
from dynafs.background.expiry.pauses import Pauses
from dynafs.cluster.coordinator.commit import Committer
from dynafs.cluster.coordinator.decision import Decider
from dynafs.cluster.coordinator.goal import Goal
from dynafs.core.files import FileName, Version
from dynafs.core.files.dated_rules import DatedRules, Lasts
from dynafs.core.files.lifecycle import Lifecycle
from dynafs.core.files.write_condition import WriteCondition
from dynafs.core.quorum import QuorumPolicy
from dynafs.core.ring.view import RingView
from dynafs.objects.catalog.rule_dates import RuleDates
from dynafs.objects.multipart.upload_sessions import UploadSessions

_failure = WriteCondition.failure


async def _delete_whatever_is_there(self: BucketPass, name: FileName, *_: object) -> None:
    """Delete a file although another version has replaced the old one."""
    await self._services.files.delete(name, self._quorum)


def _ignore_tags(self: WriteCondition, newest: Version | None) -> Exception | None:
    """Take the upload id for proof that a file still has its tags."""
    return _failure(replace(self, tags=None), newest)


async def _trust_own_clock(self: Committer, key: bytes, policy: QuorumPolicy) -> int:
    """Judge the age of files by a clock that no other node has checked."""
    return self._stamps.wall_ms()


async def _decide_by_own_clock(self: Decider, goal: Goal, view: RingView) -> None:
    """Make the stamp of a conditional write by a clock that no other node has checked."""
    self._stamps.note_clock_accepted(self._stamps.offset_ms)


async def _delete_parts_first(self: UploadSessions, upload_id: str) -> None:
    """Abort an upload by deleting its parts, the last one first, while it can still be completed."""
    await self.find(upload_id)
    for number, _ in reversed(await self.parts(upload_id)):
        await self._delete_parts(upload_id, [number])
    await self._services.files.delete(FileName.of_upload(upload_id), self._policy)


def _all_in_force(self: DatedRules, _: object) -> Lifecycle:
    """Apply a new rule at once."""
    return Lifecycle(tuple(one.clause for one in self.current))


def _none_while_one_waits(self: DatedRules, lasts: Lasts) -> Lifecycle:
    """Forget the rule that a slip has replaced."""
    return Lifecycle(tuple(one.clause for one in self.current if not one.waits(lasts)))


async def _date_by_own_clock(self: RuleDates, dated: DatedRules, undated: DatedRules) -> DatedRules:
    """Begin a wait by the clock of the node that a client has asked."""
    now_ms = self._clock.wall_ms()
    return dated.followed_by(undated, now_ms, self.lasts_at(now_ms))


async def _nothing(self: Pauses) -> None:
    """Skip a step."""


def _never_hold(*_: object) -> None:
    """Expire objects right after a start, before the node can know of a pause."""


AGING_PLANTS: dict[str, list[tuple[type, str, Callable[..., Any]]]] = {
    "new-rule-does-not-wait": [(DatedRules, "in_force", _all_in_force)],
    "replaced-rule-stops": [(DatedRules, "in_force", _none_while_one_waits)],
    "wait-dated-by-own-clock": [(RuleDates, "followed", _date_by_own_clock)],
    "pause-not-stored": [(Pauses, "_save", _nothing)],
    "missed-pause-not-learned": [(Pauses, "check", _nothing), (Pauses, "_tell", _nothing)],
    "expiry-just-after-a-start": [(Pauses, "guard", _never_hold), (Pauses, "defers", lambda *_: False)],
    "replaced-file-expires": [(BucketPass, "_delete", _delete_whatever_is_there)],
    "untagged-file-expires": [(WriteCondition, "failure", _ignore_tags)],
    "expired-by-unchecked-clock": [
        (Committer, "checked_wall_ms", _trust_own_clock),
        (Decider, "_check_clock", _decide_by_own_clock),
    ],
    "parts-deleted-before-upload": [(UploadSessions, "abort", _delete_parts_first)],
}
