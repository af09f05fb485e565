"""What a policy of MinIO means in dynafs."""

import json
from contextlib import suppress
from typing import Any, NamedTuple

from msgspec.structs import replace

from dynafs.core.access.minio.documents import MinioPolicy, read_user_policy
from dynafs.core.access.minio.statements import Note, Statement
from dynafs.core.access.minio.translation import texts_of, translate
from dynafs.core.access.minio.user_policies import parse_user_policy
from dynafs.core.access.policy.statements import AdminRules
from dynafs.errors import PolicyInvalid

#: A policy as JSON.
Document = dict[str, Any]


class Effect(NamedTuple):
    """The effect of a policy, whatever its order. MinIO shuffles the lists in a policy each time that it writes one.

    admin_actions: those that it allows.
    """

    statements: frozenset[Statement]
    admin: AdminRules
    admin_actions: frozenset[str]


def text_of(document: Document) -> str:
    """Return a policy as MinIO writes it."""
    return json.dumps(document, separators=(",", ":"), ensure_ascii=False)


def effect_of(text: str, note: Note = lambda _: None) -> Effect:
    """Compile a policy. `note` learns where it has become narrower, except in admin actions. Raises PolicyInvalid."""
    admin = parse_user_policy(text).admin
    statements = []
    admin_actions = set()
    for given in read_user_policy(text)[1]:
        named = texts_of(given.action)
        others = [one for one in named if not one.startswith("admin:")]
        statements.append(replace(given, action=others))
        if given.effect == "Allow":
            admin_actions |= {*named} - {*others}
    return Effect(frozenset(translate("", MinioPolicy(statements), note)), admin, frozenset(admin_actions))


def is_alike(one: str, other: str) -> bool:
    """Return whether two policies with MinIO's meaning have the same effect."""
    with suppress(PolicyInvalid):
        return one == other or effect_of(one) == effect_of(other)
    return False


def may_deny(text: str) -> bool:
    """Return whether a policy can have a Deny. This also judges those that cannot be compiled."""
    return "deny" in text_of(json.loads(text)).lower()
