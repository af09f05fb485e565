"""Carries over what can change without a new version: tags, retention and legal hold. No lock is ever weakened."""

from collections.abc import Iterator
from datetime import UTC, datetime
from math import ceil
from typing import Any, NamedTuple

from dynafs.mirror.context import Context
from dynafs.mirror.s3.attributes import Attributes, Retention

TAGS = "tags"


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
    if wanted.hold == "ON" != found.hold:
        yield Update("legal hold", "put_object_legal_hold", {"LegalHold": {"Status": "ON"}})
    now_s = context.now_s()
    ours, theirs = wanted.retention_at(now_s), found.retention
    if ours and not _covers(theirs, ours):
        theirs = theirs if theirs and theirs.until_s >= now_s else None
        mode, until = _strictest(ours, theirs)
        arguments: dict[str, Any] = {"Retention": {"Mode": mode, "RetainUntilDate": until}}
        if theirs and theirs.mode != mode:  # even the step up to compliance takes the bypass
            arguments["BypassGovernanceRetention"] = True
        yield Update("retention", "put_object_retention", arguments)


def stricter_locks(wanted: Attributes, found: Attributes, now_s: float) -> Iterator[str]:
    """Yield a note for each lock of a copy that goes beyond its original's."""
    if found.hold == "ON" != wanted.hold:
        yield "kept: a legal hold that only the target has"
    if (theirs := found.retention_at(now_s)) and not _covers(wanted.retention, theirs):
        yield "kept: a retention that is stricter on the target"


def with_default_retention(context: Context, attributes: Attributes) -> Attributes:
    """Return the attributes for a new copy. A lock in a PUT replaces the target's own default, so it must cover it."""
    default, now_s = context.target.default_retention, context.now_s()
    ours = attributes.retention_at(now_s)
    if not default or default == context.source.default_retention or not (ours or attributes.hold):
        return attributes
    days = default.get("Days") or ceil(default["Years"] * 365.25)
    until = datetime.fromtimestamp(ceil(now_s) + days * 86_400, UTC)
    return attributes._replace(retention=_strictest(Retention(default["Mode"], f"{until:%Y-%m-%dT%H:%M:%SZ}"), ours))


def _covers(one: Retention | None, other: Retention) -> bool:
    return one is not None and one.until_s >= other.until_s and one.mode in ("COMPLIANCE", other.mode)


def _strictest(one: Retention, other: Retention | None) -> Retention:
    if other is None:
        return one
    mode = "COMPLIANCE" if "COMPLIANCE" in (one.mode, other.mode) else "GOVERNANCE"
    return Retention(mode, (one if one.until_s > other.until_s else other).until)
