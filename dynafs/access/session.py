"""Sessions: temporary credentials with at most the rights of their parent keys.

Rule: a session is stored nowhere. Its token names its parents, and every request looks them up, so whatever a parent
loses, its sessions lose. The token is bound to each parent's sealed secret, which has a random nonce: a new secret, a
new key of the same id, or just sealing the secret again ends all sessions, without comparing clocks.

Alternatives: a record for each session makes issuing a replicated write, and needs a job that removes them.
"""

from collections.abc import Sequence
from hashlib import sha256
from urllib.parse import quote

import msgspec

from dynafs.access.actions import Action
from dynafs.access.key import AccessKey
from dynafs.access.policy.parser import session_policy
from dynafs.access.policy.statements import Policy
from dynafs.access.rights import BucketRight

#: No stored key has a tilde in its id, and URLs need not escape it.
ID_PREFIX = "TMP~"
DURATION_S_MIN, DURATION_S_DEFAULT, DURATION_S_MAX = 900, 3600, 12 * 3600


class Terms(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What a session is issued with. policy: narrows the parents' rights. name: a label for logs.

    subject: identifies the user of a web identity, whose parents are roles. Without it, the session acts as its one
    parent. claims: of that user, for policies.
    """

    expires_unix_ms: int
    policy: str = ""
    name: str = ""
    subject: str = ""
    claims: dict[str, tuple[str, ...]] = {}


class Session(msgspec.Struct, frozen=True, array_like=True):
    """The contents of a token. binding: see `binding_of`."""

    id: str
    parents: tuple[str, ...]
    binding: bytes
    issued_unix_ms: int
    terms: Terms


class SessionKey(AccessKey, frozen=True, kw_only=True):
    """A session with the union of its parents' current rights. It is never stored.

    id: that of the parent, or `sso:SUBJECT`; it owns buckets and has rate limits. limit: the session policy.
    principals: the parents' names in bucket policies. readable: starts of BUCKET/PATH that `limit` always lets it get.
    """

    session: Session
    token: str
    limit: Policy | None
    inherited: Policy | None
    principals: tuple[str, ...]
    readable: tuple[str, ...]

    @property
    def parsed_policy(self) -> Policy | None:
        """The statements of all parents."""
        return self.inherited


def limit_of(key: AccessKey) -> Policy | None:
    """Return the session policy, if this is a session with one."""
    return key.limit if isinstance(key, SessionKey) else None


def binding_of(parents: Sequence[AccessKey]) -> bytes:
    """Return a digest of what must stay the same for sessions of these keys to go on."""
    return sha256(msgspec.msgpack.encode([(one.created_unix_ms, one.sealed_secret) for one in parents])).digest()[:16]


def session_key(session: Session, token: str, parents: Sequence[AccessKey]) -> SessionKey:
    """Return the key of a session. Raises PolicyInvalid."""
    terms, first = session.terms, parents[0]
    assert terms.subject or len(parents) == 1
    grants: dict[str, tuple[BucketRight, ...]] = first.grants
    for parent in parents[1:]:
        grants = grants | {at: tuple(sorted({*grants.get(at, ()), *held})) for at, held in parent.grants.items()}
    inherited = _joined([one.parsed_policy for one in parents if one.parsed_policy])
    limit = session_policy(terms.policy) if terms.policy else None
    return SessionKey(
        id=f"sso:{quote(terms.subject, safe=':@')}" if terms.subject else first.id,
        name=terms.name or first.name,
        username="" if terms.subject else first.username,
        created_unix_ms=session.issued_unix_ms,
        expires_unix_ms=min([terms.expires_unix_ms, *(one.expires_unix_ms for one in parents if one.expires_unix_ms)]),
        grants=grants,
        # Policies have no names for the actions of the cluster, so a session policy allows none.
        rights=() if terms.policy else tuple(sorted({right for one in parents for right in one.rights})),
        policy=inherited.text if inherited else "",
        session=session,
        token=token,
        limit=limit,
        readable=_readable(limit),
        inherited=inherited,
        principals=(*session.parents, *(one.username for one in parents if one.username)),
    )


def _readable(limit: Policy | None) -> tuple[str, ...]:
    if limit is None or Action.GET_FILE in limit.denies:
        return ()
    plain = [one for one in limit.allows.get(Action.GET_FILE, ()) if not (one.conditions or one.excludes_resources)]
    return tuple(pattern.head for one in plain for pattern in one.resources("").all if pattern.is_prefix)


def _joined(policies: Sequence[Policy]) -> Policy | None:
    if len(policies) < 2:
        return policies[0] if policies else None
    return Policy("\n".join(one.text for one in policies), [each for one in policies for each in one.statements])
