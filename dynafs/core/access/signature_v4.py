"""The texts and keys of Amazon's signature version 4, for those who check signatures and those who make them."""

import hmac
import re
from collections.abc import Mapping, Sequence
from functools import lru_cache
from hashlib import sha256
from itertools import starmap
from typing import NamedTuple
from urllib.parse import quote

from dynafs.core.wire.hashing import mac_of

ALGORITHM = "AWS4-HMAC-SHA256"
SKEW_S_MAX = 15 * 60
DATE_FORMAT = "%Y%m%dT%H%M%SZ"
UNSIGNED = "UNSIGNED-PAYLOAD"
#: A header, which `parse_request` also takes from the query, or a field of a form.
SESSION_TOKEN = "x-amz-security-token"  # noqa: S105
#: The presigned URLs of one key differ only in their time and signature.
QUERY_FIELDS_CACHED_MAX = 64
#: Text that stays as it is in a query.
_PLAIN = re.compile("[A-Za-z0-9_.~-]*")


class Scope(NamedTuple):
    """The credential scope for which a signing key is derived.

    time: the time of the signature, in the format of X-Amz-Date.
    """

    time: str
    date: str
    region: str
    service: str = "s3"

    def __str__(self) -> str:
        """Return the credential scope."""
        return f"{self.date}/{self.region}/{self.service}/aws4_request"


def canonical_request(method: str, path: str, query: str, fields: Mapping[str, str], payload: str) -> str:
    """Return the canonical text of a request.

    query: the result of `canonical_query`.
    fields: the signed headers, in order.
    """
    head = "".join([f"{name}:{value}\n" for name, value in fields.items()])
    return f"{method}\n{path}\n{query}\n{head}\n{';'.join(fields)}\n{payload}"


def string_to_sign(scope: Scope, canonical: str) -> str:
    """Return the text that the key signs for a canonical request."""
    digest = sha256(canonical.encode("utf-8", "surrogateescape")).hexdigest()
    return f"{ALGORITHM}\n{scope.time}\n{scope}\n{digest}"


def sign(key: bytes, text: str) -> str:
    """Return a signature of version 4."""
    mac = _keyed(key).copy()
    mac.update(text.encode())
    return mac.hexdigest()


@lru_cache(maxsize=1024)
def _keyed(key: bytes) -> hmac.HMAC:
    """Return a cached HMAC for a key, since OpenSSL takes longer to set up a key than to sign a request."""
    return hmac.new(key, digestmod="sha256")


@lru_cache(maxsize=1024)
def signing_key(secret: str, date: str, region: str, service: str = "s3") -> bytes:
    """Return the key that signs requests of one day in one region."""
    key = f"AWS4{secret}".encode()
    for part in (date, region, service, "aws4_request"):
        key = mac_of(key, part.encode("utf-8", "surrogateescape"))
    return key


def canonical_query(query: Sequence[tuple[str, str]]) -> str:
    """Return query fields encoded and sorted, as version 4 signs them."""
    return "&".join(map("=".join, sorted(starmap(encoded_field, query)))) if query else ""


@lru_cache(maxsize=QUERY_FIELDS_CACHED_MAX)
def encoded_field(name: str, value: str) -> tuple[str, str]:
    """Return the name and the value of a query field as they are signed."""
    return _encoded(name), _encoded(value)


def _encoded(text: str) -> str:
    return text if _PLAIN.fullmatch(text) else quote(text, safe="")
