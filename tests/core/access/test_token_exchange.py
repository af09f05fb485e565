"""Any node opens the session tokens that another has issued, whichever release it runs."""

import hmac
import zlib
from base64 import urlsafe_b64decode

import msgspec
import pytest
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from dynafs.core.access.session import Session, Terms
from dynafs.core.access.session_token import SessionSealer

pytestmark = pytest.mark.everyday


def session(number):
    return Session(f"TMP~{number}", ("app",), b"binding", 5, Terms(expires_unix_ms=9))


def derived(purpose, data):
    return hmac.digest(hmac.digest(b"cluster", purpose, "sha256"), data, "sha256")


def test_token_and_secret_need_only_the_cluster_secret_and_the_format():
    issuer = SessionSealer("cluster")
    sealed = urlsafe_b64decode(issuer.seal(session(1)) + "==")
    packed = AESGCM(derived(b"dynafs: session tokens, 1", b"TMP~1")).decrypt(bytes(12), sealed, None)
    assert msgspec.msgpack.decode(zlib.decompress(packed)) == ["TMP~1", ["app"], b"binding", 5, {"expires_unix_ms": 9}]
    assert (
        urlsafe_b64decode(issuer.secret_of(session(1)))
        == derived(b"dynafs: secrets of sessions, 1", b"TMP~1binding")[:30]
    )


def test_every_session_has_a_token_that_another_node_opens_and_a_secret_of_40_characters():
    issuer, other = SessionSealer("cluster"), SessionSealer("cluster")
    for one in map(session, range(300)):
        assert other.open(one.id, issuer.seal(one)) == one
        assert len(other.secret_of(one)) == 40
