"""Takes bucket policies apart, narrows what they allow visitors, and puts them together again. Pure.

A statement has one part for each action and resource.
"""

import json
import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from itertools import product

from dynafs.core.access.policy.conditions import Condition, Operator
from dynafs.core.access.policy.parser import VERSION
from dynafs.mirror.s3.documents import Document, each, normalized
from dynafs.mirror.s3.policies import has_effect, parsed
from dynafs.mirror.s3.request_sets import RequestSpace

_READING = ("s3:get", "s3:list")
_SPLIT = ("Resource", "Action")


def parts_of(policy: str | None) -> list[Document]:
    """Return the parts of all statements."""
    return [part for one in _written(policy) for part in _parts(one)]


def without(parts: Iterable[Document], others: Iterable[Document]) -> list[Document]:
    """Return the parts that are not among the others, however a store spells them."""
    known = set(map(_identity, others))
    return [part for part in parts if _identity(part) not in known]


def public_allows(space: RequestSpace, parts: Iterable[Document]) -> list[Document]:
    """Return the parts that may allow visitors something."""
    return [part for part in parts if space.allowed([part])]


def read_denies(parts: Iterable[Document]) -> list[Document]:
    """Return the parts that may hide something."""
    return [part for part in parts if has_effect(part, "Deny") and _may_concern_reads(part)]


def missing_denies(bucket: str, policy: str | None, other: str | None) -> list[Document]:
    """Return the parts of the other's Denies that may hide something from visitors, and that a policy lacks."""
    own = parts_of(policy)
    if not (wanted := without(read_denies(parts_of(other)), own)):
        return []
    space = RequestSpace(bucket, own + wanted)
    denied = space.denied(own)
    return [part for part in wanted if not space.matched([part]) <= denied]


def names_callers(part: Document) -> bool:
    """Return whether a part is for so few addresses that a public access block leaves it in force."""
    for operator, key, values in _conditions(part):
        with suppress(ValueError):
            if Condition(Operator.parse(operator), key.lower(), list(map(str, values))).names_callers:
                return True
    return False


def common_allows(space: RequestSpace, parts: list[Document], others: list[Document]) -> Iterator[Document]:
    """Yield Allows for what both lists allow, as far as their own values can express it."""
    limits = [(other, space.matched([other])) for other in others]
    for part in parts:
        matched = space.matched([part])
        for other, limit in limits:
            if matched <= limit:
                yield part
            elif limit <= matched:
                yield other
            elif both := matched & limit:
                yield from (one for one in _crossings(space, part, other) if space.matched([one]) <= both)


def additions(space: RequestSpace, parts: list[Document], offered: Iterable[Document]) -> list[Document]:
    """Return those of the offered Allows that allow more than the parts do."""
    settled = space.matched(parts)
    found = []
    for part in offered:
        if not (matched := space.matched([part])) <= settled:
            settled |= matched
            found.append(part)
    return found


def edited(
    bucket: str, policy: str | None, *, removed: Iterable[Document] = (), added: Iterable[Document] = ()
) -> str | None:
    """Return a policy with other parts, or None if it has none left. Untouched statements keep their form."""
    gone = set(map(_identity, removed))
    kept = []
    loose = without(added, parts_of(policy))
    for statement in _written(policy):
        parts = _parts(statement)
        if gone.isdisjoint(map(_identity, parts)):
            kept.append(statement)
        else:
            loose += [part for part in parts if _identity(part) not in gone]
    kept += _merged(_applicable(bucket, loose)) if loose else []
    if kept == _written(policy):
        return policy
    header = parsed(policy) if policy else {"Version": VERSION}
    return json.dumps(header | {"Statement": kept}, separators=(",", ":")) if kept else None


def _applicable(bucket: str, parts: list[Document]) -> list[Document]:
    """Leave out parts such as the listing of an object, which stores refuse as statements of their own."""
    bare = [{name: part[name] for name in _SPLIT if name in part} | {"Principal": "*"} for part in parts]
    space = RequestSpace(bucket, bare)
    return [part for part, one in zip(parts, bare, strict=True) if space.matched([one])]


def _merged(parts: list[Document]) -> list[Document]:
    """Join parts again, since stores limit the size of a policy."""
    for name in _SPLIT:
        groups: dict[str, Document] = {}
        for part in parts:
            if name in part:
                groups.setdefault(_identity(part | {name: ""}), part | {name: []})[name].append(part[name])
            else:
                groups[_identity(part)] = part
        parts = list(groups.values())
    return parts


def _crossings(space: RequestSpace, part: Document, other: Document) -> Iterator[Document]:
    """Yield Allows with the conditions of both parts, and the action and the resource of either."""
    conditions: Document = {}
    for operator, key, values in (*_conditions(part), *_conditions(other)):
        tests = conditions.setdefault(operator, {})
        tests[key] = _common_values(space, operator, key, tests[key], values) if key in tests else values
        if not tests[key]:
            return
    start = {"Effect": "Allow", "Principal": "*"} | ({"Condition": conditions} if conditions else {})
    for resource, action in product(*(_choices(name, part, other) for name in _SPLIT)):
        yield start | resource | action


def _choices(name: str, part: Document, other: Document) -> list[Document]:
    negated = f"Not{name}"
    if negated in part and negated in other:
        return [{negated: each(part[negated]) + each(other[negated])}]
    return [{field: one[field]} for one in (part, other) for field in (name, negated) if field in one]


def _common_values(space: RequestSpace, operator: str, key: str, ones: list[str], others: list[str]) -> list[str]:
    def testing(values: list[str]) -> list[Document]:
        return [{"Principal": "*", "Condition": {operator: {key: values}}}]

    values = list({_comparable(operator, one): one for one in ones + others}.values())  # MinIO refuses duplicates
    if "Not" in operator:
        return values
    both = space.matched(testing(ones)) & space.matched(testing(others))
    return [one for one in values if (one in ones and one in others) or space.matched(testing([one])) <= both]


def _written(policy: str | None) -> list[Document]:
    return each(parsed(policy).get("Statement")) if policy else []


def _parts(statement: Document) -> list[Document]:
    parts = [{name: value for name, value in statement.items() if name != "Sid"}]
    for name in _SPLIT:
        if name in statement:
            parts = [part | {name: value} for part in parts for value in each(statement[name])]
    return parts


def _conditions(part: Document) -> Iterator[tuple[str, str, list[str]]]:
    for operator, tests in (part.get("Condition") or {}).items():
        yield from ((operator, key, each(values)) for key, values in tests.items())


def _identity(part: Document) -> str:
    tests = [
        f"{name} {key} {sorted(_comparable(name, one) for one in values)}" for name, key, values in _conditions(part)
    ]
    return repr(normalized(part | {"Condition": tests}))


def _comparable(operator: str, value: object) -> str:
    """Return a condition's value in a comparable form. MinIO stores a single address as a network."""
    text = str(normalized(value))
    return text.removesuffix("/128" if ":" in text else "/32") if "IpAddress" in operator else text


def _may_concern_reads(part: Document) -> bool:
    start = re.split(r"[*?]", part.get("Action", "*").lower())[0]
    return any(start.startswith(one) or one.startswith(start) for one in _READING)
