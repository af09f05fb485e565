"""Encoding of ring states: compact, lossless, and safe against damage."""

import base64
import math
from dataclasses import replace

import msgspec
import pytest
from crc32c import crc32c
from hypothesis import given
from hypothesis import strategies as st

from dynafs.core.ring import PARTITION_COUNT_MAX, Member, Ring, place
from dynafs.core.ring.change import Change
from dynafs.core.ring.descent import mark_of
from dynafs.core.ring.node_keys import NodeKeys
from dynafs.core.ring.plan import make_plan
from dynafs.core.ring.recovery import recovered
from dynafs.core.ring.store_keys import KeySet, StoreKeys
from dynafs.core.ring.transition import Absence, Ancestor, RingState, Step
from dynafs.core.ring.wire_versions import FORMATS, REQUIRABLE, Formats
from dynafs.core.wire.handshake import WIRE_VERSION
from dynafs.core.wire.ring import decode_ring_state, encode_ring_state, wire_version_min
from dynafs.errors import RemoteProtocolError

pytestmark = pytest.mark.everyday

RING = place(tuple(Member(f"n{i}", f"zone {i % 3}", float(i)) for i in range(1, 6)), 64, 3)
STATES = [
    RingState.first(RING),
    moving := RingState.first(RING).moving_to(make_plan(RING, [Change("join", "n-e", zone="zé")], 2).after),
    moving.advanced(),
    moving.cancelled(),
    moving.staging(Change("weight", "n1", weight=2.5)).staging(Change("replace", "n2", by="m", zone="z")),
    moving.advanced().advanced(),
]


@pytest.mark.parametrize("state", STATES, ids=lambda state: f"{state.version} {state.step}")
def test_states_arrive_as_they_were_sent(state: RingState) -> None:
    """States of every step are preserved, down to the last owner."""
    assert decode_ring_state(encode_ring_state(state)) == state


def state_with_every_field() -> RingState:
    members = tuple(Member(node, f"z{node}", 2.0, f"{node}:1", f"m{node}", f"d{node}") for node in "abc")
    home = Ring(1, 1, members, (("c",),))
    ring = Ring(2, 1, members, (("a",),), (tuple("aaabbb"),), "4+2", ("c",))
    return RingState(
        version=9,
        ring=ring,
        step=Step.MOVING,
        next_ring=replace(ring, epoch=3),
        epoch_max=4,
        staged=(Change("leave", "b"),),
        keys=NodeKeys({"a": b"A"}, frozenset([b"X"]), b"salt"),
        is_recovery=True,
        has_raised_n=True,
        has_history=True,
        has_policies=True,
        has_used_code=True,
        required_wire=10,
        is_forced=True,
        away={"c": Absence(5, 6)},
        home=home,
        is_healing=False,
        store_keys=StoreKeys(((b"s", b"k"),), "new", 1, True, (KeySet(((b"t", b"l"),), "old"),), ("lost",)),
        descent=(Ancestor(8, b"mark", b"layout", (b"set",)),),
        unmet=("b",),
    )


def test_state_with_every_field_has_the_bytes_of_release_1_1() -> None:
    released = base64.b64decode(
        "Bj94MsrcABsJpm1vdmluZwSSlwIBk5ahYaJ6YctAAAAAAAAAAKNhOjGibWGiZGGWoWKiemLLQAAAAAAAAACjYjoxom1iomRilqFjonpjy0AA"
        "AAAAAAAAo2M6MaJtY6JkY8QCAADEDAAAAAAAAAEAAQABAKM0KzKRoWOXAwGTlqFhonphy0AAAAAAAAAAo2E6MaJtYaJkYZahYqJ6YstAAAAA"
        "AAAAAKNiOjGibWKiZGKWoWOiemPLQAAAAAAAAACjYzoxom1jomRjxAIAAMQMAAAAAAAAAQABAAEAozQrMpGhY5GbpWxlYXZloWKgwMCgxAAA"
        "oKCggaFhxAFBkcQBWMQEc2FsdMPDw8PDw8PDgaFjkgUGlwEBk5ahYaJ6YctAAAAAAAAAAKNhOjGibWGiZGGWoWKiemLLQAAAAAAAAACjYjox"
        "om1iomRilqFjonpjy0AAAAAAAAAAo2M6MaJtY6JkY8QCAgDEAKCQwpSRksQBc8QBa6NuZXcBw8ORkpGSxAF0xAFso29sZJGUCMQEbWFya8QG"
        "bGF5b3V0kcQDc2V0kaFikaRsb3N0w8I="
    )
    state = state_with_every_field()
    assert encode_ring_state(state) == released
    decoded = decode_ring_state(released)
    assert (decoded, decoded.descent, decoded.unmet) == (state, state.descent, state.unmet)


def test_ring_with_the_most_partitions_can_be_decoded() -> None:
    state = RingState.first(Ring(1, 1, (Member("a", "z"),), (("a",),) * PARTITION_COUNT_MAX))
    assert decode_ring_state(encode_ring_state(state)) == state


def test_state_of_a_large_cluster_is_small() -> None:
    """With 200 nodes, 4096 partitions and two rings, a state has less than 200 KiB."""
    ring = place(tuple(Member(f"storage-node-{i:03d}", f"rack-{i % 20}") for i in range(200)), 4096, 3)
    after = make_plan(ring, [Change("leave", "storage-node-007")], 2).after
    assert len(encode_ring_state(RingState.first(ring).moving_to(after))) < 100_000


@given(st.data())
def test_damage_is_detected(data: st.DataObject) -> None:
    """Flipped bits and cut-off bytes are detected."""
    sent = bytearray(encode_ring_state(STATES[1]))
    if data.draw(st.booleans()):
        sent[data.draw(st.integers(0, len(sent) - 1))] ^= 1 << data.draw(st.integers(0, 7))
    else:
        del sent[data.draw(st.integers(0, len(sent) - 1)) :]
    with pytest.raises(RemoteProtocolError):
        decode_ring_state(sent)


@pytest.mark.parametrize(
    "fields",
    [
        [1, "stable", 1, []],
        [1, "stable", 1, [[1, 0, [["a", "z", 1.0]], b""]]],
        [1, "stable", 1, [[1, 1, [["a", "z", 1.0]], b"\1\0"]]],
        [1, "stable", 1, [[1, 1, [["a", "z", 1.0]], b"\0"]]],
        [1, "stable", 0, [[1, 1, [["a", "z", 1.0]], b"\0\0"]]],
        [1, "moving", 1, [[1, 1, [["a", "z", 1.0]], b"\0\0"]]],
        [1, "dancing", 1, [[1, 1, [["a", "z", 1.0]], b"\0\0"]]],
        [1, "stable", 1, [[1, 2, [["a", "z", 1.0], ["b", "z", 1.0]], b"\0\0\0\0"]]],
        [1, "stable", 1, [[1, 1, [["a", "z", math.nan]], b"\0\0"]]],
        [1, "stable", 1, [[1, 1, [["a", "z", math.inf]], b"\0\0"]]],
        [1, "stable", 1, [[1, 1, [["a", "z", 0.0]], b"\0\0"]]],
        {"version": 1},
    ],
)
def test_impossible_states_are_refused(fields: object) -> None:
    """States with valid checksums but impossible contents are rejected: missing or unknown owners, wrong steps or
    epochs."""
    payload = msgspec.msgpack.encode(fields)
    with pytest.raises(RemoteProtocolError, match="ring state"):
        decode_ring_state(b"\1" + crc32c(payload).to_bytes(4, "big") + payload)


def test_states_with_a_raised_n_have_a_format_that_earlier_nodes_refuse() -> None:
    staged = RingState.first(RING).staging(Change("copies", "", copies=4))
    raising = staged.moving_to(make_plan(RING, staged.staged, 2).after)
    raised = raising.advanced().advanced()
    later = raised.moving_to(make_plan(raised.ring, [Change("leave", "n1")], 3).after)
    for state in (staged, raising, raised, later, recovered(raised, ["n1", "n2", "n3", "n4"], [], {})):
        data = encode_ring_state(state)
        assert (data[0], decode_ring_state(data)) == (2, state)
    assert {encode_ring_state(state)[0] for state in (*STATES, staged.cleared())} == {1}


@pytest.mark.parametrize(
    ("number", "state"),
    [
        (1, moving),
        (2, moving.with_history()),
        (3, moving.staging(Change("code", "", code="4+2"))),
        (3, moving.requiring(6)),
        (4, moving.requiring(7)),
        (5, moving.requiring(8)),
        (6, moving.requiring(10)),
        (7, moving.requiring(12)),
        (8, moving.requiring(13)),
    ],
)
def test_any_damage_to_the_format_byte_is_detected(number: int, state: RingState) -> None:
    data = encode_ring_state(state)
    assert (data[0], decode_ring_state(data)) == (number, state)
    for other in set(range(256)) - {number}:
        with pytest.raises(RemoteProtocolError, match=f"format {other}"):
            decode_ring_state(bytes([other]) + data[1:])


def test_each_wire_version_has_higher_formats_than_the_one_before():
    for column in (list(FORMATS), *zip(*FORMATS.values(), strict=True)):
        assert list(column) == sorted(set(column))
    assert max(FORMATS) <= WIRE_VERSION


def test_wire_version_13_adds_its_number_to_the_bytes():
    before, after = (msgspec.msgpack.decode(encode_ring_state(moving.requiring(one))[5:]) for one in (12, 13))
    assert after == [*before, 13]


def test_further_wire_version_needs_only_its_row(monkeypatch):
    newest = moving.requiring(max(FORMATS))
    data, mark = encode_ring_state(newest), mark_of(newest)
    with monkeypatch.context() as patch:
        patch.setitem(FORMATS, 99, Formats(ring_state=50, directory=60))
        for module in ("transition", "descent"):
            patch.setattr(f"dynafs.core.ring.{module}.REQUIRABLE", (*REQUIRABLE, 99))
        further = moving.requiring(99)
        further_data = encode_ring_state(further)
        assert (further_data[0], decode_ring_state(further_data), wire_version_min(further)) == (50, further, 99)
        assert mark_of(further) != mark
        assert (encode_ring_state(newest), mark_of(newest)) == (data, mark)
    for refused in (further_data, data[:1] + further_data[1:]):
        with pytest.raises(RemoteProtocolError):
            decode_ring_state(refused)
