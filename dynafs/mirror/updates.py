"""Carries over what can change without a new version: tags, retention and legal hold."""

from collections.abc import Iterator
from typing import Any, NamedTuple

from dynafs.mirror.context import Context
from dynafs.mirror.s3.attributes import Attributes


class Update(NamedTuple):
    """A request about a version of the target."""

    what: str
    operation: str
    arguments: dict[str, Any]


def updates(context: Context, key: str, wanted: Attributes, found: Attributes) -> Iterator[Update]:
    """Yield the requests that make a copy like its original. No retention is weakened, and no own hold lifted."""
    if wanted.tags and wanted.tags != found.tags:
        tags = [{"Key": name, "Value": value} for name, value in wanted.tags]
        yield Update("tags", "put_object_tagging", {"Tagging": {"TagSet": tags}})
    elif found.tags and not wanted.tags:
        yield Update("tags", "delete_object_tagging", {})
    if not context.target.has_lock:
        return
    if wanted.hold and (wanted.hold == "ON") != (found.hold == "ON"):
        yield Update("legal hold", "put_object_legal_hold", {"LegalHold": {"Status": wanted.hold}})
    elif found.hold == "ON" and not wanted.hold:
        context.note(key, "kept: a legal hold that only the target has")
    now_s = context.now_s()
    ours, theirs = wanted.retention_at(now_s), found.retention_at(now_s)
    both = [one for one in (theirs, ours) if one]
    if not both:
        return
    longest = max(both, key=lambda one: one.until_s)
    mode = "COMPLIANCE" if any(one.mode == "COMPLIANCE" for one in both) else "GOVERNANCE"
    if not ours or (ours.mode, ours.until_s) != (mode, longest.until_s):
        context.note(key, "kept: a retention that is stricter on the target")
    if not theirs or (theirs.mode, theirs.until_s) != (mode, longest.until_s):
        arguments: dict[str, Any] = {"Retention": {"Mode": mode, "RetainUntilDate": longest.until}}
        if theirs and theirs.mode != mode:  # even the step up to compliance takes the bypass
            arguments["BypassGovernanceRetention"] = True
        yield Update("retention", "put_object_retention", arguments)
