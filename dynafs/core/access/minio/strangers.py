"""What a bucket's policy lets strangers do in MinIO, as statements under Amazon's rules."""

import json
import re
from collections.abc import Iterator, Sequence
from copy import copy
from fnmatch import fnmatchcase
from functools import partial
from typing import Any

from msgspec.structs import replace

from dynafs.core.access.minio.conditions import with_conditions
from dynafs.core.access.minio.documents import BucketStatement, MinioStatement, read_bucket_policy
from dynafs.core.access.minio.statements import ARN, Note, Patterns, Statement, expanded, written
from dynafs.core.access.minio.translation import actions_of, conditions_of, texts_of, with_resources
from dynafs.core.access.policy import S3_ACTIONS, actions_named
from dynafs.core.access.policy.document import Element
from dynafs.core.access.policy.parser import VERSION, StatementParser, targets_of
from dynafs.errors import PolicyInvalid

#: MinIO has no such requests, or decides on them by the bucket's `s3:GetBucketPolicy` and `s3:PutBucketPolicy`.
_NOT_IN_MINIO = re.compile(
    r"Accelerate|Acl|Analytics|Bypass|CORS|Inventory|Logging|Metrics|Ownership|Payment|PublicAccessBlock|Tiering|Website"
)
#: MinIO may grant these to strangers; dynafs never does, or not all that they cover there.
_WITHHELD = frozenset(
    {
        "s3:DeleteBucketPolicy",
        "s3:GetBucketPolicy",
        "s3:PutBucketNotification",
        "s3:PutBucketObjectLockConfiguration",
        "s3:PutBucketPolicy",
        "s3:PutObjectRetention",
    }
)
#: A stranger's name is empty, and these patterns match it.
_ANYONE = re.compile(r"\**|\?\**")


def policy_for_strangers(document: str | bytes, bucket: str, note: Note = lambda _: None) -> str:
    """Return a policy under Amazon's rules that lets strangers do what a bucket's policy lets them do in MinIO.

    It allows less where Amazon's rules cannot say the same, and `note` is told so. The result is empty if no statement
    is left. All its statements are for `*`, so they apply to keys too. It can be larger than a bucket may store.

    Raises PolicyInvalid if neither MinIO nor Amazon would accept the document.
    """
    statements = list(for_strangers(read_bucket_policy(document)[1], bucket, note).values())
    whole = {"Version": VERSION, "Statement": statements}
    return json.dumps(whole, separators=(",", ":"), ensure_ascii=False) if statements else ""


def for_strangers(statements: Sequence[BucketStatement], bucket: str, note: Note) -> dict[int, dict[str, Any]]:
    """Return the JSON of each statement that has an effect on strangers, by its index."""
    parser = StatementParser(bucket)
    found = {}
    # The Denies come first to the limited number of wildcards.
    for index, one in sorted(enumerate(statements), key=lambda pair: pair[1].is_allow):
        tell = partial(_note_at, note, index)
        if (statement := _translated(one, bucket, tell)) is None:
            continue
        trial = copy(parser)
        try:
            trial.statement(index, Element.of(written([statement])))
            parser = trial
        except PolicyInvalid as error:
            tell(f"{'is left out' if one.is_allow else 'applies to the whole bucket, always'}: {error.reason}")
            if one.is_allow:
                continue
            everything = frozenset({ARN + bucket, f"{ARN}{bucket}/*"})
            statement = statement._replace(resources=everything, excludes=False, conditions=frozenset())
        found[index] = written([statement])
    return dict(sorted(found.items()))


def _note_at(note: Note, index: int, text: str) -> None:
    note(f"Statement[{index}]: {text}")


def _translated(one: BucketStatement, bucket: str, note: Note) -> Statement | None:
    if not _names_strangers(one):
        return None
    given = one.given
    statement = Statement(one.is_allow, _actions(given, note), origin=given.sid, is_public=True)
    statement = with_resources(statement, given, note, is_for_strangers=True)
    statement = with_conditions(statement, conditions_of(given), note, is_for_strangers=True)
    if statement.excludes:
        return statement if statement.actions and statement.resources else None
    # Amazon's rules refuse the actions and resources that can never meet.
    targets = {pattern: targets_of(pattern.removeprefix(ARN), bucket) for pattern in statement.resources}
    reached = {target for some in targets.values() for target in some}
    actions = frozenset(name for name in statement.actions if reached & {one.target for one in actions_named(name)})
    resources = frozenset(pattern for pattern, some in targets.items() if some)
    return statement._replace(actions=actions, resources=resources) if actions else None


def _names_strangers(one: BucketStatement) -> bool:
    if one.excludes_principals:
        return not one.is_allow and "*" not in one.principals
    return any(_ANYONE.fullmatch(name) if one.is_allow else not name.strip("*?") for name in one.principals)


def _actions(given: MinioStatement, note: Note) -> Patterns:
    if given.effect == "Deny":
        return expanded(actions_of(given, note))
    if given.action:
        named = set(_in_exact_case(texts_of(given.action), note))
        if "s3:GetObjectVersion" in named and "s3:GetObject" not in named:
            note("s3:GetObjectVersion without s3:GetObject is left out, as only some releases of MinIO honor it")
            named.remove("s3:GetObjectVersion")
        given = replace(given, action=sorted(named))
    names = expanded(actions_of(given, note))
    if withheld := names & _WITHHELD:
        note(f"left out, as dynafs requires a key for them: {', '.join(sorted(withheld))}")
    return frozenset(name for name in names - withheld if not _NOT_IN_MINIO.search(name))


def _in_exact_case(patterns: Sequence[str], note: Note) -> Iterator[str]:
    """MinIO stores a misspelled action, which then matches nothing."""
    for pattern in patterns:
        names = [name for name in S3_ACTIONS if "[" not in pattern and fnmatchcase(name, pattern)]
        if not names:
            note(f"left out, as dynafs has no such action: {pattern}")
        yield from names
