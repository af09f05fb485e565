"""MinIO's encryption with a password, for the bodies of its admin API and, until April 2021, the files of config/.

A sealed message is a salt, the number of its cipher, a nonce, and fragments that each end in a tag. All of this is
pure. Deriving the key takes about 0.1 s and 64 MiB, so it is a step of its own.
"""

from collections.abc import Callable, Iterator

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM, ChaCha20Poly1305
from cryptography.hazmat.primitives.kdf.argon2 import Argon2id

SALT_SIZE_BYTES = 32
NONCE_SIZE_BYTES = 8
_HEAD_SIZE_BYTES = SALT_SIZE_BYTES + 1 + NONCE_SIZE_BYTES
_FRAGMENT_SIZE_BYTES = 16 << 10
_TAG_SIZE_BYTES = 16
_Cipher = AESGCM | ChaCha20Poly1305
#: By their numbers. Builds for FIPS use a third, with another derivation.
_CIPHERS = (AESGCM, ChaCha20Poly1305)


def derive_key(password: bytes, salt: bytes) -> bytes:
    """Return the key of the messages that have this salt."""
    return Argon2id(salt=salt, length=32, iterations=1, lanes=4, memory_cost=64 << 10).derive(password)


def looks_sealed(data: bytes) -> bool:
    """Return whether some bytes have the length and the cipher of a sealed message."""
    return len(data) >= _HEAD_SIZE_BYTES + _TAG_SIZE_BYTES and data[SALT_SIZE_BYTES] < len(_CIPHERS)


def seal(plain: bytes, key: bytes, salt: bytes, nonce: bytes) -> bytes:
    """Return a sealed message. The key is that of the salt, and must never be used twice with one nonce."""
    cipher = AESGCM(key)
    fragments = _fragments(cipher, nonce, plain, _FRAGMENT_SIZE_BYTES)
    return b"".join([salt, b"\0", nonce, *(cipher.encrypt(*one) for one in fragments)])


def unseal(sealed: bytes, key_for: Callable[[bytes], bytes]) -> bytes | None:
    """Return the contents of a message, None if it is damaged or has another key. key_for: takes the salt."""
    if not looks_sealed(sealed):
        return None
    cipher = _CIPHERS[sealed[SALT_SIZE_BYTES]](key_for(sealed[:SALT_SIZE_BYTES]))
    nonce = sealed[SALT_SIZE_BYTES + 1 : _HEAD_SIZE_BYTES]
    fragments = _fragments(cipher, nonce, sealed[_HEAD_SIZE_BYTES:], _FRAGMENT_SIZE_BYTES + _TAG_SIZE_BYTES)
    try:
        return b"".join(cipher.decrypt(*one) for one in fragments)
    except InvalidTag:
        return None


def _fragments(cipher: _Cipher, nonce: bytes, data: bytes, size_bytes: int) -> Iterator[tuple[bytes, bytes, bytes]]:
    """Yield the nonce, the bytes and the associated data of each fragment."""
    tag = cipher.encrypt(nonce + bytes(4), b"", None)
    for number, start in enumerate(range(0, len(data) or 1, size_bytes), 1):
        flag = b"\x80" if start + size_bytes >= len(data) else b"\0"
        yield nonce + number.to_bytes(4, "little"), data[start : start + size_bytes], flag + tag
