"""A node proves that it has the key which it presents."""

import pytest

from dynafs.core.wire.identity import Identity, check_signature
from dynafs.errors import RemoteProtocolError

pytestmark = pytest.mark.everyday


def test_signature_holds_for_one_key_role_and_handshake():
    node = Identity(b"1" * 32)
    check_signature(node.key, b"caller", b"handshake", node.sign(b"caller", b"handshake"))
    for signature in (
        Identity(b"2" * 32).sign(b"caller", b"handshake"),
        node.sign(b"listener", b"handshake"),
        node.sign(b"caller", b"an earlier handshake"),
        b"",
    ):
        with pytest.raises(RemoteProtocolError):
            check_signature(node.key, b"caller", b"handshake", signature)
