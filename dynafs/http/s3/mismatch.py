"""What a client is told when its signature does not match: the request as the node has seen it, without secrets. Pure.

Whoever knows the id of a key chooses which headers are signed, and so which ones come back. That must not reveal a
cookie to a script, or what a proxy adds, so only the values of headers that S3 clients send are shown. Unlike on
Amazon, the signature is left out: with it, the error of a presigned URL would be enough to rebuild that URL.
"""

import re

from dynafs.core.access.session import ID_PREFIX
from dynafs.core.access.signature_v4 import SESSION_TOKEN, canonical_query, canonical_request, string_to_sign
from dynafs.http.s3.header_names import CUSTOMER, SOURCE_CUSTOMER
from dynafs.http.s3.old_signature import OldClaim
from dynafs.http.s3.parsing import S3Request
from dynafs.http.s3.signature import SignatureV4, signed_headers

HIDDEN = "HIDDEN"
_SECRETS = frozenset({SESSION_TOKEN, CUSTOMER.key, SOURCE_CUSTOMER.key})
_OF_CLIENTS = re.compile(
    "(x-amz|amz-sdk|content|if)-.*|accept(-.*)?"
    "|cache-control|connection|date|expect|expires|host|range|transfer-encoding|user-agent"
)
#: What XML 1.0 cannot hold, and bytes that are not UTF-8.
_NO_XML = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\ud800-\udfff\ufffe\uffff]")


def mismatch_of(claim: SignatureV4, request: S3Request, payload: str) -> dict[str, str]:
    """Return the XML elements of the error for a version 4 signature that does not match.

    payload: the value of X-Amz-Content-Sha256.
    """
    pairs = request.pairs
    fields = signed_headers(claim, request)
    query = canonical_query([(name, _shown_field(name, value, claim.key_id)) for name, value in pairs])
    shown = {name: _shown_header(name, value) for name, value in fields.items()}
    canonical = canonical_request(request.method, request.path, query, shown, payload)
    return {
        "AWSAccessKeyId": _shown_id(claim.key_id),
        # Of what is shown: the hash of the real request would let anyone test guesses of a hidden value.
        **_elements("StringToSign", string_to_sign(claim.scope, canonical)),
        **_elements("CanonicalRequest", canonical),
    }


def old_mismatch_of(claim: OldClaim, request: S3Request) -> dict[str, str]:
    """Return the elements of the error for a signature of version 2, which has no canonical request."""
    shown = {name.lower(): _shown_header(name.lower(), value) for name, value in request.headers.items()}
    text = claim.string_to_sign(request, shown)
    return {"AWSAccessKeyId": _shown_id(claim.key_id), **_elements("StringToSign", text)}


def _shown_header(name: str, value: str) -> str:
    """An empty value stays empty: it shows that the header was dropped."""
    is_public = name not in _SECRETS and _OF_CLIENTS.fullmatch(name)
    return value if is_public or not value else HIDDEN


def _shown_field(name: str, value: str, key_id: str) -> str:
    if name == "X-Amz-Credential":
        return value.replace(key_id, _shown_id(key_id))
    return HIDDEN if value and name.lower() in _SECRETS else value


def _shown_id(key_id: str) -> str:
    """The id of a temporary key may be followed by its token."""
    own, has_token, _ = key_id.partition(".")
    return f"{own}.{HIDDEN}" if has_token and own.startswith(ID_PREFIX) else key_id


def _elements(name: str, text: str) -> dict[str, str]:
    """Return a text in a form that every XML parser takes, and its exact bytes."""
    return {name: _NO_XML.sub("\ufffd", text), f"{name}Bytes": text.encode("utf-8", "surrogateescape").hex(" ")}
