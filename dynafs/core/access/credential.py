"""Credentials: what the Authorization header of a request presents (RFC 6750, RFC 7617)."""

import base64
import hmac
from collections.abc import Iterator
from typing import NamedTuple

from dynafs.core.access.key import ID_PATTERN


class Credential(NamedTuple):
    """A key id and its secret. The bootstrap token has no id."""

    key_id: str
    secret: str


def is_same_secret(given: str, right: str) -> bool:
    """Return whether two secrets are equal, comparing them in constant time.

    given: the client's text, in which surrogates stand for bytes that are not valid UTF-8.
    """
    return hmac.compare_digest(given.encode("utf-8", "surrogateescape"), right.encode())


def readings_of(token: str) -> Iterator[Credential]:
    """Yield what ID.SECRET can stand for, shortest id first: both parts may contain dots."""
    longest = ID_PATTERN.match(token)
    end = longest.end() + 1 if longest else 0
    dot = 0
    while (dot := token.find(".", dot + 1, end)) > 0:
        yield Credential(token[:dot], token[dot + 1 :])


def read_credential(authorization: str) -> Credential | None:
    """Return what `Bearer ID.SECRET`, `Bearer TOKEN` or `Basic base64(ID:SECRET)` presents; None for anything else.

    A token without a dot has an empty id. Basic with an empty id or `token` presents the bootstrap token, so that
    clients that only offer a user name and a password can use it.
    """
    scheme, _, value = authorization.partition(" ")
    value = value.strip(" ")
    if scheme.lower() == "bearer":
        key_id, dot, secret = value.partition(".")
        return Credential(key_id, secret) if dot else Credential("", value)
    if scheme.lower() != "basic":
        return None
    try:
        user, colon, password = base64.b64decode(value, validate=True).decode().partition(":")
    except ValueError:  # not ASCII, not Base64, or not UTF-8
        return None
    return Credential("" if user == "token" else user, password) if colon else None
