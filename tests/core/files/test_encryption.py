"""Encrypted files against the format in docs/decisions/0018-encrypted-blocks.md."""

import json
from base64 import b64decode, b64encode
from itertools import combinations_with_replacement

import pytest
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
from cryptography.hazmat.primitives.keywrap import aes_key_unwrap
from msgspec.structs import replace

from dynafs.core.files.envelope import Block, Envelope
from dynafs.core.files.file_key import FileKey, RangeDecryptor
from dynafs.errors import CustomerKeyWrong, DecryptionFailed
from tests.support.file_rules import error_of, plain_file

pytestmark = pytest.mark.everyday

FULL = 65_508
OVERHEAD = 28
STORE_KEY = b"s" * 32
DATA_KEY = b"d" * 32
NONCE = b"n" * 12
#: (number, size) of parts: a run, a gap in the numbers, an empty part, and parts around the size of a block.
PARTS = [(1, 5), (2, 5), (3, 5), (5, 5), (6, 0), (7, 2 * FULL + 1), (8, 2 * FULL + 1), (9, FULL), (10, 3)]
ENVELOPE = Envelope(1, 7).with_parts(PARTS)


def blocks_of(parts):
    start = stored_start = 0
    for part, size_bytes in parts:
        for number, offset in enumerate(range(0, size_bytes, FULL)):
            block = Block(part, number, start, stored_start, min(FULL, size_bytes - offset))
            yield block
            start += block.size_bytes
            stored_start += block.size_bytes + OVERHEAD


def position(part, number):
    return part.to_bytes(4, "big") + number.to_bytes(8, "big")


def encrypted_by_hand(parts, plain):
    cipher = AESGCM(DATA_KEY)
    return b"".join(
        NONCE + cipher.encrypt(NONCE, plain[one.start : one.start + one.size_bytes], position(one.part, one.number))
        for one in blocks_of(parts)
    )


def decrypted(key, stored, start, stop, piece_bytes=1 << 20):
    decryptor = RangeDecryptor(key, start, stop)
    plain = b"".join(decryptor.feed(stored[at : at + piece_bytes]) for at in range(0, len(stored), piece_bytes))
    decryptor.finish()
    return plain


def test_consecutive_parts_of_one_size_are_one_run():
    assert Envelope(1, 7).with_parts(PARTS).parts == (
        (1, 3, 5),
        (5, 1, 5),
        (7, 2, 2 * FULL + 1),
        (9, 1, FULL),
        (10, 1, 3),
    )
    assert Envelope(1, 7).with_parts([(1, 0)]).parts == ()
    assert Envelope(1, 7).with_parts([(1, 1)]).parts == ((1, 1, 1),)


def test_range_has_exactly_the_blocks_that_it_touches():
    blocks = list(blocks_of(PARTS))
    edges = sorted({edge for one in blocks for edge in (one.start, one.start + 1, one.start + one.size_bytes)})
    for start, stop in combinations_with_replacement(edges, 2):
        touched = [one for one in blocks if max(start, one.start) < min(stop, one.start + one.size_bytes)]
        assert list(ENVELOPE.blocks(start, stop)) == touched, (start, stop)
        stored_start = touched[0].stored_start if touched else 0
        stored_bytes = sum(one.size_bytes + OVERHEAD for one in touched)
        assert ENVELOPE.stored_range(start, stop) == (stored_start, stored_start + stored_bytes), (start, stop)
    assert ENVELOPE.stored_size_bytes == sum(one.size_bytes + OVERHEAD for one in blocks)


def test_new_key_is_wrapped_and_encrypts_as_the_format_says(rng):
    key = FileKey.new(7, STORE_KEY, rng.randbytes)
    envelope = key.envelope
    assert (envelope.format, envelope.key_id, len(envelope.salt)) == (1, 7, 16)
    wrapping_key = HKDF(SHA256(), 32, envelope.salt, b"dynafs key wrap 1").derive(STORE_KEY)
    data_key = aes_key_unwrap(wrapping_key, envelope.wrapped_key)
    assert len(data_key) == 32
    for same in (key, FileKey.of(envelope, STORE_KEY)):
        room = bytearray(5 + OVERHEAD)
        same.encrypt_block(2, 3, NONCE, b"hello", memoryview(room))
        assert room == NONCE + AESGCM(data_key).encrypt(NONCE, b"hello", position(2, 3))
        assert same.envelope == envelope


def test_envelope_opens_only_with_its_key_and_in_a_known_format(rng):
    for key_id, expected in ((0, CustomerKeyWrong), (1, DecryptionFailed)):
        envelope = FileKey.new(key_id, STORE_KEY, rng.randbytes).envelope
        assert type(error_of(FileKey.of, envelope, b"x" * 32)) is expected
        assert type(error_of(FileKey.of, replace(envelope, format=2), STORE_KEY)) is DecryptionFailed


def test_every_range_is_decrypted_from_pieces_of_any_size():
    parts = [(1, 3), (2, 3), (4, 2)]
    key = FileKey(Envelope(1, 7).with_parts(parts), DATA_KEY)
    plain = b"abcdefgh"
    stored = encrypted_by_hand(parts, plain)
    for start, stop in combinations_with_replacement(range(len(plain) + 1), 2):
        blocks = stored[slice(*key.envelope.stored_range(start, stop))]
        for piece_bytes in (7, 31, 40, 100):
            assert decrypted(key, blocks, start, stop, piece_bytes) == plain[start:stop], (start, stop, piece_bytes)


def test_later_blocks_of_a_part_are_decrypted_by_their_numbers(rng):
    parts = [(1, FULL + 2)]
    plain = rng.randbytes(FULL + 2)
    key = FileKey(Envelope(1, 7).with_parts(parts), DATA_KEY)
    assert decrypted(key, encrypted_by_hand(parts, plain), 1, FULL + 1) == plain[1:-1]


def test_changed_moved_missing_or_added_bytes_are_an_error():
    parts = [(1, 3), (2, 3)]
    key = FileKey(Envelope(1, 7).with_parts(parts), DATA_KEY)
    stored = encrypted_by_hand(parts, b"abcdef")
    first, second = stored[:31], stored[31:]
    for damaged in (b"?" + stored[1:], second + first, first, stored[:-1], stored + b"?", b""):
        assert type(error_of(decrypted, key, damaged, 0, 6)) is DecryptionFailed


CHECKSUMS = {"X-Amz-Checksum-Sha256": "sum", "X-Dynafs-Part-Checksums": "a b"}
CUSTOMER_KEY = FileKey(Envelope(1, 0), DATA_KEY)


def test_checksums_are_concealed_under_a_customers_key(rng):
    version = plain_file(metadata={"mine": "1", **CHECKSUMS})
    stored = CUSTOMER_KEY.concealed(version, rng.randbytes)
    assert stored.metadata.keys() == {"mine", "X-Dynafs-Sealed"}
    block = b64decode(stored.metadata["X-Dynafs-Sealed"])
    assert json.loads(AESGCM(DATA_KEY).decrypt(block[:12], block[12:], position(0, 0))) == CHECKSUMS
    assert CUSTOMER_KEY.revealed(stored) == version


def test_nothing_is_concealed_under_a_store_key_or_without_checksums(rng):
    for key, metadata in ((FileKey(Envelope(1, 1), DATA_KEY), CHECKSUMS), (CUSTOMER_KEY, {"mine": "1"})):
        version = plain_file(metadata=metadata)
        assert key.concealed(version, rng.randbytes) == key.revealed(version) == version


def test_changed_checksums_are_an_error():
    for text in ("", "a", b64encode(bytes(40)).decode()):
        assert type(error_of(CUSTOMER_KEY.revealed, plain_file(metadata={"X-Dynafs-Sealed": text}))) is DecryptionFailed
