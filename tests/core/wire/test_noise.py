"""Noise: the bytes of another implementation, and everything that must not decrypt."""

from functools import partial

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dynafs.core.wire.noise import Cipher, Noise
from dynafs.errors import RemoteProtocolError

pytestmark = pytest.mark.everyday

SHARED_KEY, CALLER_KEY, LISTENER_KEY = (bytes(range(start, start + 32)) for start in (0, 32, 64))


def pair(prologue: bytes = b"a prologue") -> tuple[Noise, Noise]:
    return Noise(SHARED_KEY, CALLER_KEY, prologue), Noise(SHARED_KEY, LISTENER_KEY, prologue)


def test_bytes_are_those_of_other_implementations() -> None:
    """Goal: it is the published protocol. Reference: the package noiseprotocol 0.3.1 with these keys."""
    caller, listener = pair()
    first = caller.write(b"first payload")
    assert first.hex() == (
        "358072d6365880d1aeea329adf9121383851ed21a28e3b75e965d0d2cd166254335c2d8f16e08e23df26a26c91c2d27cb658de01ff11c17c"
        "cf21528c53"
    )
    assert listener.read(first) == b"first payload"
    second = listener.write(b"second payload")
    assert second.hex() == (
        "79a631eede1bf9c98f12032cdeadd0e7a079398fc786b88cc846ec89af85a51a8ac443e734e8f03423112924abb7b91f9f9f871a69b6d18f"
        "43a6c995e2cb"
    )
    assert caller.read(second) == b"second payload"
    to_listener, to_caller = caller.split()
    assert to_listener.encrypt(b"from the caller").hex() == (
        "276474d19fdd9cea7b153f506ad2e5d29f338366d5da5b524fe7692ad426e3"
    )
    assert to_caller.encrypt(b"from the listener").hex() == (
        "80689a8282e094e911155c5941064b958af0cd3be2bb92b682b3405c1c1ef89738"
    )


@given(st.integers(0, 60), st.integers(1, 255))
def test_altered_message_is_refused(position: int, flip: int) -> None:
    """Whichever byte it is, of the public key or of the payload."""
    caller, listener = pair()
    message = bytearray(caller.write(b"first payload"))
    message[position] ^= flip
    with pytest.raises(RemoteProtocolError):
        listener.read(bytes(message))


def test_other_prologue_or_shared_key_is_refused() -> None:
    first = pair()[0].write(b"")
    for other in (pair(b"another")[1], Noise(bytes(32), LISTENER_KEY, b"a prologue")):
        with pytest.raises(RemoteProtocolError):
            other.read(first)


def test_public_key_that_makes_the_exchange_worthless_is_refused() -> None:
    """With the key 0 the result would not depend on our private key."""
    caller, listener = pair()
    listener.read(caller.write(b""))
    with pytest.raises(RemoteProtocolError, match="worthless"):
        caller.read(bytes(32) + bytes(16))


@given(st.lists(st.binary(max_size=40), min_size=1, max_size=12), st.integers(1, 4))
def test_messages_decrypt_in_their_order_across_keys(messages: list[bytes], messages_per_key: int) -> None:
    """Both sides replace the key after the same message, so that it is used for a bounded number of them."""
    sending, receiving = (Cipher(SHARED_KEY, messages_per_key) for _ in range(2))
    sealed = [sending.encrypt(message, b"length") for message in messages]
    assert [receiving.decrypt(one, b"length") for one in sealed] == messages
    if len(messages) > messages_per_key:
        late = Cipher(SHARED_KEY, 1 << 20)
        for one in sealed[:messages_per_key]:
            late.decrypt(one, b"length")
        with pytest.raises(RemoteProtocolError):
            late.decrypt(sealed[messages_per_key], b"length")


@pytest.mark.parametrize("order", [(1,), (0, 0), (0, 2), (0, 2, 1)], ids=["first missing", "again", "skipped", "moved"])
def test_messages_out_of_order_are_refused(order: tuple[int, ...]) -> None:
    sending, receiving = Cipher(SHARED_KEY), Cipher(SHARED_KEY)
    sealed = [sending.encrypt(b"%d" % number) for number in range(3)]
    for number in order[:-1] if len(order) < 3 else order[:1]:
        receiving.decrypt(sealed[number])
    with pytest.raises(RemoteProtocolError):
        receiving.decrypt(sealed[order[-1] if len(order) < 3 else order[1]])


@pytest.mark.parametrize("messages_per_key", [1, 2, 3])
def test_equal_messages_never_give_equal_records(messages_per_key: int) -> None:
    """Equal records would mean that a key was used twice with one nonce."""
    returning, in_place = Cipher(SHARED_KEY, messages_per_key), Cipher(SHARED_KEY, messages_per_key)
    records = [returning.encrypt(b"same") for _ in range(10)]
    assert len(set(records)) == len(records)
    for record in records:
        target = bytearray(len(record))
        in_place.encrypt_into(b"same", b"", memoryview(target))
        assert target == record


@pytest.mark.parametrize("is_in_place", [False, True])
def test_first_record_cannot_be_replayed_at_a_key_change(is_in_place: bool) -> None:
    sending, receiving = Cipher(SHARED_KEY, 2), Cipher(SHARED_KEY, 2)
    records = [sending.encrypt(b"same") for _ in range(2)]
    for record in records:
        receiving.decrypt(record)
    decrypt = partial(receiving.decrypt_into, target=memoryview(bytearray(4))) if is_in_place else receiving.decrypt
    with pytest.raises(RemoteProtocolError):
        decrypt(records[0], b"")
