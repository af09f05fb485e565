"""Context tokens: tell the cluster which versions a client has seen, in a form that only the cluster can create.

    base64url, without padding, of   | format | MAC | msgpack {actor: time} |
                                      0        1     17

A client receives the token with a file (X-Dynafs-Context) and sends it with its next write of that file. The context in
it decides which versions the write replaces, and the minimum time of its stamp. So clients must not be able to invent
it: a forged context could replace versions that no client has read, move the nodes' clocks forward, and leave actors in
the record forever. The MAC is keyed BLAKE3 over the file's key and the context; it binds the token to the file, and
every node computes the same.

Alternative: accept any context and reduce it to the coordinator's record (minimum per actor, unknown actors dropped).
This needs no key. But a stale coordinator would drop what the client has seen on another node, and the version that the
client meant to replace would return as a sibling.
"""

import base64
import hashlib
import hmac
from functools import lru_cache

import msgspec
from blake3 import blake3

from dynafs.core.files.version import Record

TOKEN_FORMAT = b"\x01"
MAC_SIZE_BYTES = 16
#: Maximum size of the msgpack part. With MAC and base64, the header stays below 4 KiB; all HTTP clients accept 8 KiB.
SHOWN_SIZE_BYTES_MAX = 3000
#: Longer texts are rejected without decoding.
TOKEN_LENGTH_MAX = 8192

_KEY_PURPOSE = b"dynafs context token 1\0"
_MAC_START = 1
_CONTEXT_START = _MAC_START + MAC_SIZE_BYTES
_decoder = msgspec.msgpack.Decoder(dict[str, int])


@lru_cache(maxsize=8)
def token_key(secret: str, cluster: str) -> bytes:
    """Return the key for a cluster's tokens.

    The secret is stretched with scrypt (RFC 7914; 16 MiB, about 50 ms), because clients could use their tokens to test
    guesses of a weak cluster secret.
    """
    salt = _KEY_PURPOSE + cluster.encode()
    return hashlib.scrypt(secret.encode(), salt=salt, n=1 << 14, r=8, p=1, dklen=32)


class ContextTokens:
    """Creates and verifies the tokens of one cluster."""

    def __init__(self, key: bytes) -> None:
        """Set the key that authenticates the tokens: the 32 bytes that `token_key` returns."""
        self._key = key

    def issue(self, file_key: bytes, record: Record, size_bytes_max: int = SHOWN_SIZE_BYTES_MAX) -> str:
        """Return the token for a reader of this record. It takes at most 4 KiB.

        size_bytes_max: the size limit for the context inside the token.
        """
        packed = msgspec.msgpack.encode(record.shown_context(size_bytes_max))
        token = TOKEN_FORMAT + self._mac(file_key, packed) + packed
        return base64.urlsafe_b64encode(token).rstrip(b"=").decode()

    def read(self, file_key: bytes, text: str) -> dict[str, int] | None:
        """Return the context in a token, None if this cluster did not issue it for this file."""
        if len(text) > TOKEN_LENGTH_MAX:
            return None
        try:
            token = base64.b64decode(text + "=" * (-len(text) % 4), altchars=b"-_", validate=True)
        except ValueError:
            return None
        mac = token[_MAC_START:_CONTEXT_START]
        packed = token[_CONTEXT_START:]
        if token[:_MAC_START] != TOKEN_FORMAT or not hmac.compare_digest(mac, self._mac(file_key, packed)):
            return None
        return _decoder.decode(packed)

    def _mac(self, file_key: bytes, packed: bytes) -> bytes:
        size = len(file_key).to_bytes(8, "big")
        return blake3(size + file_key + packed, key=self._key).digest(MAC_SIZE_BYTES)
