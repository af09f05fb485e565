"""Sealed messages, compared with those of MinIO's library for Python."""

import io
from functools import cache, partial

import pytest
from minio import crypto
from urllib3 import HTTPResponse

from dynafs.core.access.minio.sealing import derive_key, seal, unseal

pytestmark = pytest.mark.everyday
PASSWORD = "pässword"
SALT = bytes(range(32))
KEY_FOR = cache(partial(derive_key, PASSWORD.encode()))


@pytest.mark.parametrize("size", [1, 16384, 16385, 40_000])
def test_each_side_opens_what_the_other_has_sealed(size):
    plain = (bytes(range(251)) * 200)[:size]
    assert unseal(crypto.encrypt(plain, PASSWORD), KEY_FOR) == plain
    response = HTTPResponse(io.BytesIO(seal(plain, KEY_FOR(SALT), SALT, b"12345678")), preload_content=False)
    assert crypto.decrypt(response, PASSWORD) == plain


def test_cut_changed_and_foreign_messages_do_not_open():
    message = seal(bytes(40_000), KEY_FOR(SALT), SALT, b"12345678")
    first_fragment = message[: 41 + 16384 + 16]
    for wrong in (b"", message[:41], first_fragment, message[:-1], message + b"\0", SALT + b"\7" + message[33:]):
        assert unseal(wrong, KEY_FOR) is None
    assert unseal(message, lambda _: bytes(32)) is None
    assert unseal(seal(b"", KEY_FOR(SALT), SALT, b"12345678"), KEY_FOR) == b""
