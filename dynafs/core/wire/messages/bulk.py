"""Validation of message bodies: rows of two byte strings, and lists of chunk ids."""

import msgspec

from dynafs.core.files.manifest import PAGE_CHUNKS, split_ids
from dynafs.errors import RemoteProtocolError, RequestInvalid

#: Maximum number of rows in one request.
ROWS_MAX = 1024

_decoder = msgspec.msgpack.Decoder(list[tuple[bytes, bytes]])


def checked_rows(body: bytes, what: str) -> list[tuple[bytes, bytes]]:
    """Return the rows in a request's body.

    what: the kind of rows, for the error message.

    Raises RequestInvalid if the body is malformed or has more than ROWS_MAX rows.
    """
    try:
        rows = _decoder.decode(body)
    except msgspec.DecodeError as error:
        raise RequestInvalid("body", f"not rows of {what}: {error}") from None
    if len(rows) > ROWS_MAX:
        raise RequestInvalid("body", f"at most {ROWS_MAX} rows at once")
    return rows


def reply_rows(body: bytes | bytearray, what: str) -> list[tuple[bytes, bytes]]:
    """Return the rows in a reply's body.

    what: the kind of rows, for the error message.

    Raises RemoteProtocolError if the body is malformed.
    """
    try:
        return _decoder.decode(body)
    except msgspec.DecodeError as error:
        raise RemoteProtocolError(f"a reply is not rows of {what}: {error}") from None


def checked_ids(chunk_ids: bytes) -> tuple[bytes, ...]:
    """Split concatenated chunk ids. Raises RequestInvalid for more than a page of them."""
    ids = split_ids(chunk_ids)
    if len(ids) > PAGE_CHUNKS:
        raise RequestInvalid("chunk_ids", f"at most {PAGE_CHUNKS} at once")
    return ids
