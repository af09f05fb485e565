"""Carries over what can change without a new version: tags, retention and legal hold. No lock is ever weakened."""

from collections.abc import Iterator
from datetime import UTC, datetime
from math import ceil
from typing import Any, NamedTuple

from dynafs.mirror.context import Context
from dynafs.mirror.s3.attributes import Attributes, Retention

TAGS = "tags"
OUTRANKED = "not carried: a retention that would shorten or weaken the target's own; it follows when that has ended"


class Update(NamedTuple):
    """A request about a version of the target."""

    what: str
    operation: str
    arguments: dict[str, Any]

    @property
    def loss(self) -> str:
        """The note for a target on which it has no effect."""
        return f"not carried: {'' if self.what == TAGS else 'a '}{self.what}, which the target does not store"


def updates(context: Context, wanted: Attributes, found: Attributes) -> Iterator[Update]:
    """Yield the requests that make a copy like its original."""
    if wanted.tags and wanted.tags != found.tags:
        tags = [{"Key": name, "Value": value} for name, value in wanted.tags]
        yield Update(TAGS, "put_object_tagging", {"Tagging": {"TagSet": tags}})
    elif found.tags and not wanted.tags:
        yield Update(TAGS, "delete_object_tagging", {})
    if not context.target.has_lock:
        return
    if wanted.hold == "ON" and found.hold != "ON":
        yield Update("legal hold", "put_object_legal_hold", {"LegalHold": {"Status": "ON"}})
    now_s = context.now_s()
    ours = wanted.retention_at(now_s)
    theirs = _in_force(found, now_s)
    if ours and not _covers(theirs, ours) and not is_outranked(wanted, found, now_s):
        arguments: dict[str, Any] = {"Retention": {"Mode": ours.mode, "RetainUntilDate": ours.until}}
        if theirs and theirs.mode != ours.mode:  # even the step up to compliance takes the bypass
            arguments["BypassGovernanceRetention"] = True
        yield Update("retention", "put_object_retention", arguments)


def is_outranked(wanted: Attributes, found: Attributes, now_s: float) -> bool:
    """Return whether one retention is longer and the other stricter, so that the copy has to keep its own.

    Combining them would make a compliance lock that is longer than anybody has asked for, and cannot be undone.
    """
    ours = wanted.retention_at(now_s)
    theirs = _in_force(found, now_s)
    return ours is not None and theirs is not None and not (_covers(ours, theirs) or _covers(theirs, ours))


def stricter_locks(wanted: Attributes, found: Attributes, now_s: float) -> Iterator[str]:
    """Yield a note for each lock of a copy that goes beyond its original's."""
    if found.hold == "ON" and wanted.hold != "ON":
        yield "kept: a legal hold that only the target has"
    if (theirs := found.retention_at(now_s)) and not _covers(wanted.retention, theirs):
        yield "kept: a retention that is stricter on the target"


def with_default_retention(context: Context, attributes: Attributes) -> Attributes:
    """Return the attributes for a new copy. A lock in a PUT replaces the target's own default, so it must cover it."""
    default = context.target.default_retention
    now_s = context.now_s()
    ours = attributes.retention_at(now_s)
    if not default or default == context.source.default_retention or not (ours or attributes.hold):
        return attributes
    days = default.get("Days") or ceil(default["Years"] * 365.25)
    until = datetime.fromtimestamp(ceil(now_s) + days * 86_400, UTC)
    theirs = Retention(default["Mode"], f"{until:%Y-%m-%dT%H:%M:%SZ}")
    return attributes if _covers(ours, theirs) else attributes._replace(retention=theirs)


def _covers(one: Retention | None, other: Retention) -> bool:
    return one is not None and one.until_s >= other.until_s and one.mode in ("COMPLIANCE", other.mode)


def _in_force(attributes: Attributes, now_s: float) -> Retention | None:
    return attributes.retention if attributes.retention and attributes.retention.until_s >= now_s else None
