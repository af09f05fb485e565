"""What is wrong with a policy, and where in its text."""

import json
import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress

import msgspec

from dynafs.api.policies import PolicyProblem
from dynafs.core.access.minio.marks import UNMARKED, Mark, parse_bucket_policy
from dynafs.core.access.minio.user_policies import parse_user_policy
from dynafs.core.access.policy.key_policies import key_policy_text
from dynafs.core.access.void_denies import check_denies
from dynafs.errors import PolicyInvalid

_SEPARATORS = re.compile(r"[\s,:\ufeff]*")
_decoder = json.JSONDecoder()


def problems_of(
    text: str,
    bucket: str | None,
    *,
    is_stored: bool = False,
    mark: Mark = UNMARKED,
    from_minio: bool = False,
) -> list[PolicyProblem]:
    """Return why a policy would be refused.

    bucket: the bucket that the policy is meant for, or None for a key's policy.
    is_stored: whether the policy may be the stored one, for which some checks are left out.
    mark: that of the bucket.
    from_minio: whether a policy without a bucket has MinIO's meaning.
    """
    try:
        if bucket is None:
            valid = parse_user_policy(text).text if from_minio else key_policy_text(text)
            if not is_stored:
                check_denies(valid, is_minio=from_minio)
        else:
            parse_bucket_policy(text, bucket, mark, is_stored=is_stored)
    except PolicyInvalid as error:
        return [problem_in(text, error)]
    return []


@contextmanager
def locating(text: str | None) -> Iterator[None]:
    """Add its place in this text, and `problems` as evidence, to the PolicyInvalid of a block."""
    try:
        yield
    except PolicyInvalid as error:
        if not text:
            raise
        problem = problem_in(text, error)
        located = PolicyInvalid(problem.message, problem.at, problem.line, problem.column)
        located.evidence["problems"] = msgspec.to_builtins([problem])
        raise located from None


def problem_in(text: str, error: PolicyInvalid) -> PolicyProblem:
    """Return an error of a policy with its place in the text."""
    line, column = (error.line, error.column) if error.line else _position(text, error.at)
    return PolicyProblem(error.reason, tuple(error.at), line, column)


def _position(text: str, at: Sequence[str | int]) -> tuple[int, int]:
    """Return the line and column of an element; if it is missing, those of the closest one around it."""
    start = value = _next_token(text, 0)
    with suppress(LookupError, ValueError, RecursionError):
        for part in at:
            start, value = dict(_members(text, value))[part]
    return text.count("\n", 0, start) + 1, start - text.rfind("\n", 0, start)


def _members(text: str, opening: int) -> Iterator[tuple[str | int, tuple[int, int]]]:
    """Yield each name or index of an object or array, with the offsets of the member and of its value."""
    start = _next_token(text, opening + 1)
    index = 0
    while text[opening] in "{[" and text[start] not in "}]":
        name, end = _decoder.raw_decode(text, start) if text[opening] == "{" else (index, start)
        value = _next_token(text, end)
        yield name, (start, value)
        start = _next_token(text, _decoder.raw_decode(text, value)[1])
        index = index + 1


def _next_token(text: str, offset: int) -> int:
    found = _SEPARATORS.match(text, offset)
    return found.end() if found else offset
