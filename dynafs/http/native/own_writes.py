"""The field X-Dynafs-Session: which of its own writes a client wants to see."""

from collections.abc import Mapping

from dynafs.api.headers import SESSION
from dynafs.core.causality import Stamp
from dynafs.core.files import FileName
from dynafs.core.wire.session_token import OwnWrite, SessionToken
from dynafs.objects.contents.own_writes import parse_token


def sent_token(headers: Mapping[str, str]) -> SessionToken:
    """Return the token of a request, the empty one if it has none. Raises RequestInvalid."""
    return parse_token(headers.get(SESSION))


def session_field(token: SessionToken, name: FileName, stamp: Stamp, *, is_available: bool) -> dict[str, str]:
    """Return the response header with the request's session token plus this write. Strong buckets need none."""
    return {SESSION: str(token.merge(OwnWrite.of(name.key, stamp)))} if is_available else {}
