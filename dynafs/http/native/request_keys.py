"""Keys of requests that clients may repeat: the field Idempotency-Key (draft-ietf-httpapi-idempotency-key-header)."""

import re

import msgspec

from dynafs.api.headers import IDEMPOTENCY_KEY
from dynafs.errors import RequestInvalid
from dynafs.http.pipeline.request import Request
from dynafs.objects.contents.outcomes import RequestKey

KEY_LENGTH_MAX = 255
#: A string as structured fields have it, or the same without its quotes, as most clients send it.
_VALUE = re.compile(rf'(?P<quote>"?)(?P<key>[!#-\[\]-~]{{1,{KEY_LENGTH_MAX}}})(?P=quote)')


def request_key(request: Request, wanted: msgspec.Struct | None = None, part: str = "") -> RequestKey | None:
    """Return the idempotency key of a request, or None if it has none.

    wanted: the request's JSON body, if the version that it writes does not show what was requested.
    part: a suffix for the client's key, which tells a request's further writes from its first one.
    Raises RequestInvalid.
    """
    text = request.headers.get(IDEMPOTENCY_KEY)
    if text is None:
        return None
    assert request.caller is not None
    parts = () if wanted is None else (request.general.path, msgspec.json.encode(wanted))
    return RequestKey.of(request.caller.writer, check_key(text) + part, *parts)


def check_key(text: str) -> str:
    """Return a client's key without its quotes. Raises RequestInvalid."""
    match = _VALUE.fullmatch(text)
    if match is None:
        raise RequestInvalid(
            IDEMPOTENCY_KEY, f"use 1 to {KEY_LENGTH_MAX} visible ASCII characters without quotes, such as a UUID"
        )
    return match["key"]
