"""Rewrites a MinIO policy so that it means the same under Amazon's rules, or else allows less."""

import json
import re
from collections.abc import Iterator, Mapping

from dynafs.cli.minio.archive import MinioPolicy, MinioStatement, Names, Value
from dynafs.cli.minio.conditions import with_conditions
from dynafs.cli.minio.statements import ARN, Condition, Note, Patterns, Statement, expanded, is_supported
from dynafs.core.access import Action

_ACTIONS = frozenset(one.permission for one in Action if one.permission.startswith("s3:"))
_BUCKET_ACTIONS = _ACTIONS - {one.permission for one in Action if one.target == "file"}
#: {action: the one that MinIO checks for the same request}
_CHECKED_AS: Mapping[str, str] = {
    "s3:GetObjectVersion": "s3:GetObject",
    "s3:DeleteObjectVersion": "s3:DeleteObject",
    "s3:GetObjectVersionTagging": "s3:GetObjectTagging",
    "s3:PutObjectVersionTagging": "s3:PutObjectTagging",
    "s3:DeleteObjectVersionTagging": "s3:DeleteObjectTagging",
    "s3:ListBucketVersions": "s3:ListBucket",
    "s3:GetBucketAcl": "s3:GetBucketPolicy",
    "s3:PutBucketAcl": "s3:PutBucketPolicy",
}
#: Only a Deny of these has an effect, and it needs no resource.
_SESSIONS = frozenset({"sts:AssumeRole", "sts:*"})
_VARIABLE = re.compile(r"\$\{[^${}]*\}")
_ALL_FILES = re.compile(r"([^/]+)/\**")


def translate(name: str, policy: MinioPolicy, note: Note) -> list[Statement]:
    """Return the statements of a policy that have an effect in dynafs."""
    found = []
    for given in policy.statement or ():
        if given.effect == "Deny" and (named := _SESSIONS.intersection(_texts(given.action))):
            denial = Statement(is_allow=False, actions=named, resources=frozenset({"*"}), origin=name)
            found.append(with_conditions(denial, _conditions(given), note))
        if actions := _actions(given, note):
            statement = Statement(given.effect == "Allow", actions, origin=name)
            found.append(with_conditions(_with_resources(statement, given, note), _conditions(given), note))
    return [statement for statement in found if statement.resources]


def _texts(given: Value | list[Value] | list[str] | None) -> list[str]:
    values = [] if given is None else given if isinstance(given, list) else [given]
    texts = (one if isinstance(one, str) else json.dumps(one) for one in values)
    return sorted(one.replace("${aws:userid}", "${aws:username}") for one in texts)


def _action_patterns(given: Names) -> list[str]:
    """In MinIO, exactly this name also matches s3:GetObject, in a Deny and a NotAction too."""
    named = _texts(given)
    return [*named, "s3:GetObject"] if "s3:GetObjectVersion" in named else named


def _actions(given: MinioStatement, note: Note) -> Patterns:
    named = _action_patterns(given.action) or (["s3:*"] if given.not_action else [])
    kept = {one for one in named if expanded([one])}
    if dropped := [one for one in named if one not in kept | _SESSIONS]:
        note(f"left out, as dynafs has no such actions: {', '.join(dropped)}")
    names = expanded(kept)
    kept |= {one for one, other in _CHECKED_AS.items() if other in names} - names
    if given.not_action:
        excepted = expanded(_action_patterns(given.not_action))
        is_excepted = any if given.effect == "Allow" else all
        return frozenset(
            one
            for one in _ACTIONS & names
            if not is_excepted(name in excepted for name in (one, _CHECKED_AS.get(one, one)))
        )
    # MinIO ignores an Allow of these by themselves. Only the listing of versions is also checked by its own name.
    inert = names & {one for one, other in _CHECKED_AS.items() if other not in names} - {"s3:ListBucketVersions"}
    if inert and given.effect == "Allow":
        note(f"left out, as MinIO checks other actions in their place: {', '.join(sorted(inert))}")
        return expanded(kept) - inert
    return frozenset(kept)


def _with_resources(statement: Statement, given: MinioStatement, note: Note) -> Statement:
    if bool(given.resource) == bool(given.not_resource):
        note("a statement needs Resource or NotResource; such an Allow is left out, such a Deny applies everywhere")
        return statement._replace(resources=frozenset()) if statement.is_allow else statement
    excludes = bool(given.not_resource)
    restricts = statement.is_allow == excludes  # the more the patterns match, the less the key may do
    found = set()
    for pattern in _texts(given.resource or given.not_resource):
        if _is_resource(pattern):
            found.add(f"{ARN}*" if pattern == "*" else pattern)
        elif restricts:
            wider = _VARIABLE.sub("*", pattern)
            found.add(wider := wider if _is_resource(wider) else f"{ARN}*")
            note(f"the resource {pattern} is not supported; the restriction covers {wider} instead")
        else:
            note(f"the resource {pattern} is not supported and left out")
    if expanded(statement.actions) & _BUCKET_ACTIONS:
        found |= set(_buckets_in(found, note, restricts=restricts))
    return statement if excludes and not found else statement._replace(resources=frozenset(found), excludes=excludes)


def _is_resource(pattern: str) -> bool:
    return is_supported(Statement(resources=frozenset({pattern})))


def _buckets_in(patterns: set[str], note: Note, *, restricts: bool) -> Iterator[str]:
    """Yield BUCKET for each BUCKET/*, which in MinIO also matches the bucket itself."""
    for pattern in sorted(patterns):
        if (match := _ALL_FILES.fullmatch(pattern)) and match[1] not in patterns:
            # A pattern such as `*-logs` would also match files in other buckets.
            if restricts or not re.search(r"[*?]", match[1].rstrip("*")):
                yield match[1]
            else:
                note(f"the resource {pattern} now covers only objects, not their buckets")


def _conditions(given: MinioStatement) -> Iterator[Condition]:
    for operator, tests in (given.condition or {}).items():
        for key, values in tests.items():
            yield Condition(operator, key, frozenset(_texts(values)))
