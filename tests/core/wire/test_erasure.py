"""Fragments: their stored format, and what decodes."""

import random
from itertools import combinations

import pytest
from crc32c import crc32c

from dynafs.core.ring.fragments import fragment_id, is_fragment
from dynafs.core.wire import erasure
from dynafs.core.wire.erasure import decode, encode, encode_proven, make_stripe, rebuild_part
from dynafs.core.wire.fragments import FragmentOrigin, checked_id, origin_of, pack_fragment, payload_of, quarters
from dynafs.core.wire.parity import find_coder
from dynafs.core.wire.segments import chunk_id_of, transfer_checksum
from dynafs.errors import ChunkMismatch

pytestmark = pytest.mark.everyday

BODY = b"four data, two parity"
CHUNK_ID = chunk_id_of(BODY)


def test_stored_format_does_not_change():
    """A release of the library with another matrix could not decode the parity that is on disks."""
    fragments = encode(CHUNK_ID, BODY)
    assert [bytes(payload_of(one)) for one in fragments[:4]] == [b"four d", b"ata, t", b"wo par", b"ity\0\0\0"]
    assert [payload_of(one).hex() for one in fragments[4:]] == ["3f63fedf3be1", "cd24a7019429"]
    assert fragments[5][6:] == CHUNK_ID + bytes.fromhex("00000015f5847e96")
    assert fragment_id(CHUNK_ID, 5) == CHUNK_ID[:21] + b"\xd7FRAGMT\x9e\x04\x02\x05"
    assert not is_fragment(CHUNK_ID)


@pytest.mark.parametrize("size_bytes", [1, 2, 5, 63, 64, 1001, (512 << 10) + 3])
@pytest.mark.parametrize(("kind", "has_coder"), [(bytes, True), (bytearray, True), (bytearray, False)])
def test_any_four_decode_and_no_three(size_bytes, kind, has_coder, monkeypatch):
    if not has_coder:
        monkeypatch.setattr(erasure, "_coder", lambda: None)
    body = random.Random(size_bytes).randbytes(size_bytes)
    fragments = [(slot, kind(one)) for slot, one in enumerate(encode_proven(chunk_id_of(body), bytearray(body)))]
    assert all(decode(dict(some)) == (chunk_id_of(body), body) for some in combinations(fragments, 4))
    assert {decode(dict(some)) for some in combinations(fragments, 3)} == {None}


def test_every_flipped_bit_and_another_slot_fail_the_check():
    piece_id, body = fragment_id(CHUNK_ID, 1), encode(CHUNK_ID, BODY)[1]
    assert checked_id(piece_id, body) == piece_id
    assert checked_id(fragment_id(CHUNK_ID, 2), body) != fragment_id(CHUNK_ID, 2)
    for bit in range(8 * len(body)):
        assert checked_id(piece_id, (int.from_bytes(body) ^ 1 << bit).to_bytes(len(body))) != piece_id
        assert checked_id(piece_id, body[: bit // 8]) != piece_id


@pytest.mark.parametrize("wrong", list(combinations(range(6), 2)))
def test_wrong_fragments_with_valid_checksums_never_decode(wrong):
    fragments = dict(enumerate(encode(CHUNK_ID, BODY)))
    fragments |= {slot: pack_fragment(origin_of(fragments[slot]), slot, b"wrong!") for slot in wrong}
    assert decode(fragments).body == BODY
    del fragments[min(set(fragments) - set(wrong))]
    assert decode(fragments) is None


@pytest.mark.parametrize("checksum", [None, transfer_checksum(CHUNK_ID, crc32c(BODY))])
def test_body_that_changed_after_it_was_hashed_is_not_encoded(checksum):
    with pytest.raises(ChunkMismatch):
        encode(CHUNK_ID, BODY.upper(), checksum)


def test_quarters_make_up_every_range():
    stored = {fragment_id(CHUNK_ID, slot): body for slot, body in enumerate(encode(CHUNK_ID, BODY))}
    for start, stop in combinations(range(len(BODY) + 1), 2):
        parts = quarters(FragmentOrigin(CHUNK_ID, len(BODY)), start, stop)
        assert b"".join(stored[one][begin:end] for one, begin, end in parts) == BODY[start:stop]


@pytest.mark.parametrize("size_bytes", [1, 5, 127, 257, 70_001, (4 << 20) - 1])
def test_stripe_has_the_bytes_of_pyeclib_and_needs_no_hash(size_bytes, monkeypatch):
    """Under an id that is not the hash, only the checksum can vouch for the body."""
    body = random.Random(size_bytes).randbytes(size_bytes)
    checksum = transfer_checksum(CHUNK_ID, crc32c(body))
    stripe = make_stripe(CHUNK_ID, body, checksum)
    for slot, fragment in enumerate(stripe):
        piece_id = fragment_id(CHUNK_ID, slot)
        assert checked_id(piece_id, fragment.body) == piece_id
        assert fragment.checksum == transfer_checksum(piece_id, crc32c(fragment.body))
    assert find_coder() is not None
    monkeypatch.setattr(erasure, "_coder", lambda: None)
    is_equal = make_stripe(CHUNK_ID, body, checksum) == stripe
    assert is_equal


def test_library_with_another_matrix_is_refused(monkeypatch):
    assert erasure.backend_problem() == ""
    monkeypatch.setattr(erasure, "encode_proven", lambda *sample: encode(*sample)[::-1])
    assert "it computes other fragments" in erasure.backend_problem()


def test_range_of_each_quarter_is_rebuilt_from_the_same_range_of_any_four_fragments():
    parts = [payload_of(one)[1:4] for one in encode(CHUNK_ID, BODY)]
    for slots in combinations(range(6), 4):
        assert [rebuild_part({one: parts[one] for one in slots}, slot) for slot in range(4)] == parts[:4]


def test_fragments_that_fail_their_trial_decode_replace_no_copy(monkeypatch):
    fragments = encode(CHUNK_ID, BODY)
    for slot in (4, 5):
        wrong = pack_fragment(origin_of(fragments[slot]), slot, bytes(6))
        stripe = [*fragments[:slot], wrong, *fragments[slot + 1 :]]
        monkeypatch.setattr(erasure, "encode", lambda *_, stripe=stripe: stripe)
        with pytest.raises(ChunkMismatch, match=CHUNK_ID.hex()[:8]):
            encode_proven(CHUNK_ID, BODY)


def test_transfer_checksum_covers_both_id_and_body():
    assert transfer_checksum(CHUNK_ID, crc32c(BODY)) == crc32c(BODY + CHUNK_ID)


def test_range_names_only_the_quarters_that_it_touches():
    assert list(quarters(FragmentOrigin(CHUNK_ID, len(BODY)), 13, 15)) == [(fragment_id(CHUNK_ID, 2), 1, 3)]
