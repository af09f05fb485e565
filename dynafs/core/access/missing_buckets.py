"""Permissions on a bucket that does not exist. They are valid, since it can be created later, but often a typo."""

from collections.abc import Iterable

from dynafs.core.access.key import AccessKey
from dynafs.core.files.name import BUCKET_PATTERN
from dynafs.errors.spelling import did_you_mean

#: How each such warning begins.
NO_BUCKET = "there is no bucket"
#: Warnings of one request that suggest another name, which takes a comparison with each.
SUGGESTIONS_MAX = 10


def expected_buckets(key: AccessKey) -> set[str]:
    """Return the buckets that a key's grants and policy name in full, except those that it is meant to create."""
    names = {scope.partition("/")[0] for scope in key.grants}
    for statement in key.parsed_policy.statements if key.parsed_policy else ():
        # A start without a slash may be followed by a wildcard.
        names.update(start.partition("/")[0] for start in statement.starts if "/" in start)
    return {name for name in names if BUCKET_PATTERN.fullmatch(name) and "create" not in key.grants.get(name, ())}


def missing_warning(bucket: str, existing: Iterable[str]) -> str:
    """Return the warning for one missing bucket."""
    advice = did_you_mean(bucket, existing) or "the permissions apply once it is created"
    return f"{NO_BUCKET} {bucket}; {advice}"
