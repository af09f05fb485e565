"""MinIO's policies as they are written."""

from collections.abc import Mapping, Sequence
from typing import Literal, NamedTuple

import msgspec

from dynafs.core.access.policy.document import Element, read_document
from dynafs.core.access.policy.parser import STATEMENT_FIELDS, either

Names = str | list[str] | None
Value = str | bool | int | float

#: MinIO accepts 20 KiB, but stores its own spelling of them, in which one character can take six.
MINIO_POLICY_SIZE_BYTES_MAX = 128 * 1024


class MinioStatement(msgspec.Struct, rename="pascal", forbid_unknown_fields=True):
    """A policy statement. An unknown field might restrict it, so none is ignored."""

    effect: Literal["Allow", "Deny"]
    sid: str = ""
    action: Names = None
    not_action: Names = None
    resource: Names = None
    not_resource: Names = None
    condition: dict[str, dict[str, Value | list[Value]]] | None = None


class MinioPolicy(msgspec.Struct, rename="pascal"):
    """A named policy, or that of a service account."""

    statement: list[MinioStatement] | None
    version: str = ""


class BucketStatement(NamedTuple):
    """A statement of a bucket's policy.

    element: its JSON, with the names of fields in Amazon's spelling.
    """

    given: MinioStatement
    principals: frozenset[str]
    excludes_principals: bool
    element: Element

    @property
    def is_allow(self) -> bool:
        """Whether its effect is Allow."""
        return self.given.effect == "Allow"

    @property
    def concerns_keys(self) -> bool:
        """Whether it is a Deny, or names keys. In a marked bucket, an Allow for everyone is only for strangers."""
        return not self.is_allow or self.excludes_principals or self.principals != {"*"}


def read_bucket_policy(document: str | bytes) -> tuple[str, list[BucketStatement]]:
    """Return the text and the statements of a policy in any form that MinIO or Amazon accepts. Raises PolicyInvalid."""
    text, statements = _read(document)
    return text, [_bucket_statement(one) for one in statements]


def read_user_policy(document: str | bytes) -> tuple[str, list[MinioStatement]]:
    """Return the same of a named policy, or that of a service account, in which principals mean nothing."""
    text, statements = _read(document)
    return text, [_statement(one, _fields(one, STATEMENT_FIELDS)) for one in statements]


def _read(document: str | bytes) -> tuple[str, list[Element]]:
    text, root = read_document(document, MINIO_POLICY_SIZE_BYTES_MAX)
    others = Element(tuple((name, one.value) for name, one in root.fields().items() if name.lower() != "id"))
    listed = _fields(others, ("Version", "Statement")).get("Statement")
    return text, listed.items() if listed else []


def _fields(element: Element, known: Sequence[str]) -> dict[str, Element]:
    """MinIO takes the name of a field in any case, and an empty field for a missing one."""
    spelled = {name.lower(): name for name in known}
    found = {}
    for name, member in element.fields().items():
        if name.lower() not in spelled:
            member.refuse(f"{name[:100]!r} is not supported or appears twice; use {', '.join(known)}")
        found[spelled.pop(name.lower())] = member
    return {name: member for name, member in found.items() if member.value not in (None, [], ())}


def _bucket_statement(element: Element) -> BucketStatement:
    fields = _fields(element, STATEMENT_FIELDS)
    given = _statement(element, fields)
    either(element, fields, "Resource")
    principal = either(element, fields, "Principal")
    if principal.value != "*":
        principal = _fields(principal, ("AWS",)).get("AWS") or principal.refuse('use "*" or {"AWS": ["KEY"]}')
    respelled = Element(tuple((name, member.value) for name, member in fields.items()), element.at)
    return BucketStatement(given, frozenset(_texts(principal)), "NotPrincipal" in fields, respelled)


def _statement(element: Element, fields: Mapping[str, Element]) -> MinioStatement:
    effect = fields.get("Effect") or element.refuse("Effect is missing")
    if effect.text() not in ("Allow", "Deny"):
        effect.refuse(f"{effect.text()[:100]!r} is neither Allow nor Deny")
    actions = _texts(either(element, fields, "Action"))
    blocks = fields["Condition"].fields() if "Condition" in fields else {}
    return MinioStatement(
        "Allow" if effect.value == "Allow" else "Deny",
        fields["Sid"].text() if "Sid" in fields else "",
        action=actions if "Action" in fields else None,
        not_action=None if "Action" in fields else actions,
        resource=_texts(fields["Resource"]) if "Resource" in fields else None,
        not_resource=_texts(fields["NotResource"]) if "NotResource" in fields else None,
        condition={operator: _tests(block) for operator, block in blocks.items()},
    )


def _texts(element: Element) -> list[str]:
    return [one.text() for one in element.items()]


def _tests(block: Element) -> dict[str, Value | list[Value]]:
    return {key: [one.scalar() for one in values.items()] for key, values in block.fields().items()}
