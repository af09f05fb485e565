"""The ids of fragments, which are stored, and the sizes of chunks that are worth coding."""

import pytest

from dynafs.core.ring import fragments

pytestmark = pytest.mark.everyday

CHUNK_ID = bytes(range(32))


@pytest.mark.parametrize("slot", range(6))
def test_fragment_id_is_the_start_of_the_chunks_id_a_mark_the_code_and_the_slot(slot):
    piece_id = CHUNK_ID[:21] + b"\xd7FRAGMT\x9e" + bytes([4, 2, slot])
    for known in (CHUNK_ID, CHUNK_ID[:21], fragments.fragment_id(CHUNK_ID, 0)):
        assert fragments.fragment_id(known, slot) == piece_id
    assert (fragments.is_fragment(piece_id), fragments.slot_of(piece_id)) == (True, slot)
    assert fragments.stripe_of(piece_id) == fragments.stripe_of(CHUNK_ID) == CHUNK_ID[:21]


def test_id_with_any_other_ending_is_no_fragment():
    piece_id = fragments.fragment_id(CHUNK_ID, 0)
    altered = [piece_id[:place] + b"\x06" + piece_id[place + 1 :] for place in range(21, 32)]
    assert not any(map(fragments.is_fragment, (CHUNK_ID, piece_id[:-1], piece_id + b"\0", *altered)))


def test_chunks_are_coded_from_512_kib_on():
    assert [fragments.is_codable(512 * 1024 + extra) for extra in (-1, 0, 1)] == [False, True, True]


@pytest.mark.parametrize(("n", "stored_bytes_max"), [(3, 500), (5, 300)])
def test_compressed_copies_stay_whole_up_to_the_size_of_the_fragments(n, stored_bytes_max):
    assert fragments.is_smaller_whole(1000, stored_bytes_max, n)
    assert not fragments.is_smaller_whole(1000, stored_bytes_max + 1, n)
