"""Encoding of ring states, used both on disk and between nodes, and small enough to attach to a rejection.

    0        1          5
    | format | crc32c   | msgpack [version, step, epoch_max, rings, staged changes, keys, expelled keys]

An owner takes two bytes, its index in the list of members: 200 nodes and 4096 partitions with three copies take 24 KiB.
"""

import array
import math
import sys
from dataclasses import astuple

import msgspec

from dynafs.core.ring import PARTITION_COUNT_MAX, Member, Ring
from dynafs.core.ring.change import Change, Kind
from dynafs.core.ring.fragments import SLOTS
from dynafs.core.ring.node_keys import NodeKeys
from dynafs.core.ring.ring import Table
from dynafs.core.ring.store_keys import KeySet, StoreKeys
from dynafs.core.ring.transition import Absence, Ancestor, RingState, Step
from dynafs.core.wire import features
from dynafs.core.wire.checksummed import unwrap, wrap
from dynafs.errors import RemoteProtocolError, RingError

STATE_FORMAT = 1
#: The same layout. Nodes before wire version 5 refuse it; they would misread the number of copies, history or policies.
VARIABLE_N_FORMAT = 2
#: The same layout again. Nodes before wire version 6 refuse it; they would drop fragments or newer settings.
CODE_FORMAT = 3
#: And again. Nodes before wire version 7 refuse it; they would give roles to users whom newer settings keep out.
WIRE_7_FORMAT = 4
#: Nodes before wire version 8 refuse it; they would drop store keys, or misread newer settings.
WIRE_8_FORMAT = 5
#: Nodes before wire version 10 refuse it; they would misread newer settings.
WIRE_10_FORMAT = 6
#: Nodes before wire version 12 refuse it; they would misread imported versions.
WIRE_12_FORMAT = 7
#: Nodes before wire version 13 refuse it; they would read the policies of marked buckets by Amazon's rules.
WIRE_13_FORMAT = 8
_LATER_FORMATS = (
    VARIABLE_N_FORMAT,
    CODE_FORMAT,
    WIRE_7_FORMAT,
    WIRE_8_FORMAT,
    WIRE_10_FORMAT,
    WIRE_12_FORMAT,
    WIRE_13_FORMAT,
)
STATE_SIZE_BYTES_MAX = 4 << 20
MEMBERS_MAX = 4096
_OWNER_SIZE_BYTES = 2

_Wrapped = tuple[tuple[bytes, bytes], ...]


class _PackedMember(msgspec.Struct, array_like=True):
    node: str
    zone: str
    weight: float
    address: str = ""
    machine: str = ""
    disk: str = ""


class _PackedChange(msgspec.Struct, array_like=True):
    kind: Kind
    node: str
    by: str = ""
    weight: float | None = None
    zone: str | None = None
    address: str = ""
    key: bytes = b""
    copies: int = 0
    machine: str = ""
    disk: str = ""
    code: str = ""


class _PackedRing(msgspec.Struct, array_like=True):
    """The encoded form of a ring.

    owners, holders: indexes into `members`, as little-endian integers of two bytes each.
    """

    epoch: int
    n: int
    members: list[_PackedMember]
    owners: bytes
    holders: bytes = b""
    code: str = ""
    vacated: tuple[str, ...] = ()


class _PackedState(msgspec.Struct, array_like=True):
    version: int
    step: Step
    epoch_max: int
    rings: list[_PackedRing]
    staged: list[_PackedChange] = []
    keys: dict[str, bytes] = {}
    expelled: list[bytes] = []
    gossip_salt: bytes = b""
    is_recovery: bool = False
    has_raised_n: bool = False
    has_history: bool = False
    has_policies: bool = False
    has_used_code: bool = False
    has_wire_6: bool = False
    has_wire_7: bool = False
    is_forced: bool = False
    away: dict[str, tuple[int, int]] = {}
    home: _PackedRing | None = None
    is_healing: bool | None = None
    store_keys: tuple[_Wrapped, str, int, bool] = ((), "", 0, False)
    has_wire_8: bool = False
    other_keys: tuple[tuple[_Wrapped, str], ...] = ()
    descent: tuple[Ancestor, ...] = ()
    unmet: tuple[str, ...] = ()
    given_up: tuple[str, ...] = ()
    has_wire_10: bool = False
    has_wire_12: bool = False
    has_wire_13: bool = False


_decoder = msgspec.msgpack.Decoder(_PackedState)


def wire_version_min(state: RingState) -> int:
    """Return the oldest wire version whose nodes would not damage the data of this cluster, 0 for any."""
    if state.has_wire_13:
        return features.HAS_WIRE_13.since
    if state.has_wire_12:
        return features.HAS_WIRE_12.since
    if state.has_wire_10:
        return features.HAS_WIRE_10.since
    if state.has_wire_8:
        return features.HAS_WIRE_8.since
    if state.has_wire_7:
        return features.HAS_WIRE_7.since
    if state.needs_wire_6:
        return features.HAS_WIRE_6.since
    return features.RAISED_COPIES.since if state.is_upgrade_final else 0


def encode_ring_state(state: RingState) -> bytes:
    """Return the encoded state."""
    rings = [state.ring] if state.next_ring is None else [state.ring, state.next_ring]
    staged = [_PackedChange(*astuple(one)) for one in state.staged]
    store_keys = state.store_keys
    packed = _PackedState(
        version=state.version,
        step=state.step,
        epoch_max=state.epoch_max,
        rings=[_pack(ring) for ring in rings],
        staged=staged,
        keys=dict(state.keys.pinned),
        expelled=sorted(state.keys.expelled),
        gossip_salt=state.keys.gossip_salt,
        is_recovery=state.is_recovery,
        has_raised_n=state.has_raised_n,
        has_history=state.has_history,
        has_policies=state.has_policies,
        has_used_code=state.has_used_code,
        has_wire_6=state.has_wire_6,
        has_wire_7=state.has_wire_7,
        is_forced=state.is_forced,
        away={node: (one.since_ms, one.returning_at) for node, one in state.away.items()},
        home=_pack(state.home) if state.home else None,
        is_healing=state.is_healing,
        store_keys=(store_keys.wrapped, store_keys.fingerprint, store_keys.current_id, store_keys.is_for_all),
        has_wire_8=state.has_wire_8,
        other_keys=tuple((one.wrapped, one.fingerprint) for one in store_keys.others),
        given_up=store_keys.given_up,
        descent=state.descent,
        unmet=state.unmet,
        has_wire_10=state.has_wire_10,
        has_wire_12=state.has_wire_12,
        has_wire_13=state.has_wire_13,
    )
    return wrap(_format_of(state), msgspec.msgpack.encode(packed))


def _format_of(state: RingState) -> int:
    """The result must never change for a state that a release can store, because decoding checks it."""
    if state.has_wire_13:
        return WIRE_13_FORMAT
    if state.has_wire_12:
        return WIRE_12_FORMAT
    if state.has_wire_10:
        return WIRE_10_FORMAT
    if state.has_wire_8:
        return WIRE_8_FORMAT
    if state.has_wire_7:
        return WIRE_7_FORMAT
    if state.knows_code or state.has_wire_6:
        return CODE_FORMAT
    return VARIABLE_N_FORMAT if state.has_variable_n or state.is_upgrade_final else STATE_FORMAT


def decode_ring_state(data: bytes | bytearray | memoryview) -> RingState:
    """Return the state. Raises RemoteProtocolError if the bytes are damaged, too long or not a valid state."""
    number = data[0] if data and data[0] in _LATER_FORMATS else STATE_FORMAT
    payload = unwrap(data, number, "ring state", STATE_SIZE_BYTES_MAX)
    try:
        state = _unpack_state(_decoder.decode(payload))
    except (msgspec.DecodeError, UnicodeDecodeError, IndexError, RingError) as error:
        raise RemoteProtocolError(f"a ring state cannot be decoded: {error}") from None
    # The checksum does not cover the format, and one flipped bit can turn it into another valid one.
    if number != _format_of(state):
        raise RemoteProtocolError(f"a ring state of format {_format_of(state)} is marked as format {number}")
    return state


def _unpack_state(packed: _PackedState) -> RingState:
    rings = [_unpack(ring) for ring in packed.rings]
    return RingState(
        version=packed.version,
        ring=rings[0],
        step=packed.step,
        next_ring=rings[1] if len(rings) > 1 else None,
        epoch_max=packed.epoch_max,
        staged=tuple(Change(*msgspec.structs.astuple(change)) for change in packed.staged),
        keys=NodeKeys(packed.keys, frozenset(packed.expelled), packed.gossip_salt),
        is_recovery=packed.is_recovery,
        has_raised_n=packed.has_raised_n,
        has_history=packed.has_history,
        has_policies=packed.has_policies,
        has_used_code=packed.has_used_code,
        has_wire_6=packed.has_wire_6,
        has_wire_7=packed.has_wire_7,
        is_forced=packed.is_forced,
        away={node: Absence(*one) for node, one in packed.away.items()},
        home=_unpack(packed.home) if packed.home else None,
        is_healing=packed.is_healing,
        store_keys=StoreKeys(
            *packed.store_keys, others=tuple(KeySet(*one) for one in packed.other_keys), given_up=packed.given_up
        ),
        has_wire_8=packed.has_wire_8,
        descent=packed.descent,
        unmet=packed.unmet,
        has_wire_10=packed.has_wire_10,
        has_wire_12=packed.has_wire_12,
        has_wire_13=packed.has_wire_13,
    )


def _pack(ring: Ring) -> _PackedRing:
    members = [_PackedMember(m.node, m.zone, m.weight, m.address, m.machine, m.disk) for m in ring.members]
    owners, holders = (_pack_table(table, ring.members) for table in (ring.owners, ring.holders))
    return _PackedRing(ring.epoch, ring.n, members, owners, holders, ring.code, ring.vacated)


def _pack_table(table: Table, members: tuple[Member, ...]) -> bytes:
    places = {member.node: place for place, member in enumerate(members)}
    indexes = array.array("H", (places[node] for nodes in table for node in nodes))
    if sys.byteorder == "big":
        indexes.byteswap()
    return indexes.tobytes()


def _unpack(packed: _PackedRing) -> Ring:
    if not 1 <= packed.n <= len(packed.members) <= MEMBERS_MAX:
        raise RingError(f"{packed.n} replicas on {len(packed.members)} nodes")
    members = tuple(Member(*msgspec.structs.astuple(member)) for member in packed.members)
    if not all(0 < member.weight < math.inf for member in members):
        raise RingError("a member without a weight above 0")
    owners = _unpack_table(packed.owners, packed.n, members)
    holders = _unpack_table(packed.holders, SLOTS, members)
    return Ring(packed.epoch, packed.n, members, owners, holders, packed.code, packed.vacated)


def _unpack_table(data: bytes, width: int, members: tuple[Member, ...]) -> Table:
    row_size_bytes = width * _OWNER_SIZE_BYTES
    if len(data) % row_size_bytes or len(data) // row_size_bytes > PARTITION_COUNT_MAX:
        raise RingError(f"{len(data)} bytes of owners")
    indexes = array.array("H", data)
    if sys.byteorder == "big":
        indexes.byteswap()
    names = [members[place].node for place in indexes]
    return tuple(tuple(names[start : start + width]) for start in range(0, len(names), width))
