"""Works out the policy under which the target shows what both sides do. Pure.

`ours` is the access of the source, and `theirs` that of the target.
"""

from dynafs.mirror.s3.documents import Document
from dynafs.mirror.s3.policies import has_effect
from dynafs.mirror.s3.public_statements import (
    additions,
    common_allows,
    edited,
    missing_denies,
    parts_of,
    public_allows,
    without,
)
from dynafs.mirror.s3.request_sets import RequestSpace
from dynafs.mirror.settings.access import Access, space_of


def narrowed(
    ours: Access, theirs: Access, left: Access, own: list[Document], *, may_add: bool
) -> tuple[str | None, str | None]:
    """Return the target's policy without what the source does not show, and a fallback that adds no statement.

    left: the target's access once its ACL is narrowed too.
    own: the Allows that stay in any case.
    """
    bucket = theirs.bucket
    if (ours.policy, left) == (theirs.policy, theirs) and (theirs.is_restricted or not ours.is_restricted):
        return theirs.policy, theirs.policy
    space = space_of(ours, theirs)
    parts = parts_of(theirs.policy)
    allows = public_allows(space, parts)
    suspended = theirs.suspended()
    unblocked = ours._replace(is_restricted=False)  # a suspended copy may stay while the source has its original
    in_force, written = ((space.allowed(one.in_force()), space.matched(one.allows())) for one in (ours, unblocked))

    def excess(denies: list[Document]) -> list[Document]:
        hidden = space.denied(parts + denies)
        found = []
        for part in without(allows, own):
            shown, offered = written if part in suspended else in_force
            matched = space.matched([part])
            visible = matched - hidden
            # Behind a Deny for visitors, an outdated Allow would still admit all access keys.
            if not (visible <= shown if visible else matched <= offered):
                found.append(part)
        return found

    fallback = edited(bucket, theirs.policy, removed=excess([]))
    if not may_add:
        return fallback, fallback
    denies = missing_denies(bucket, theirs.policy, ours.policy)
    removed = excess(denies)
    withdrawn = without(removed, suspended) + without(theirs.granted(), left.granted())
    common = common_allows(space, withdrawn, public_allows(space, ours.allows()))
    added = additions(space, without(allows, removed + suspended) + left.granted(), common)
    return edited(bucket, theirs.policy, removed=removed, added=added + denies), fallback


def stand_ins(policy: str | None, ours: Access, theirs: Access) -> list[Document]:
    """Return the Allows that a new policy needs to keep open what the source shows by grants that the target lacks."""
    after = theirs._replace(policy=policy, is_restricted=False)
    space = space_of(ours, theirs, after)
    common = common_allows(space, public_allows(space, parts_of(theirs.policy)), ours.granted())
    return additions(space, after.allows(), common)


def without_outdated_keys(bucket: str, policy: str | None, copied: str | None, current: str | None) -> str | None:
    """Return a policy without the copied Allows for access keys that the current one lacks."""
    allows = [part for part in without(parts_of(copied), parts_of(current)) if has_effect(part, "Allow")]
    named = without(allows, public_allows(RequestSpace(bucket, allows), allows))
    return edited(bucket, policy, removed=[part for part in named if not _is_covered(part, parts_of(current))])


def _is_covered(part: Document, others: list[Document]) -> bool:
    """Return whether another part differs only by a wider action or resource."""
    for other in others:
        wider = {name: other[name] for name in ("Action", "Resource") if _includes(other.get(name), part.get(name))}
        if not without([part | wider], [other]):
            return True
    return False


def _includes(wide: str | None, narrow: str | None) -> bool:
    return bool(wide and narrow and wide.endswith("*") and narrow.startswith(wide[:-1]))
