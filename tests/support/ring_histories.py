"""Random forks of a ring, and all that a node derives from their states. A release can run this as a program."""

import asyncio
import json
import random
from contextlib import suppress
from dataclasses import replace
from types import SimpleNamespace

import msgspec

import dynafs
from dynafs.cluster.membership.ring_register import store_ring_state
from dynafs.core.ring import Member, place
from dynafs.core.ring.absence import put_out, with_healing
from dynafs.core.ring.change import Change
from dynafs.core.ring.descent import following, mark_of, relation
from dynafs.core.ring.merge import merged, prevailing
from dynafs.core.ring.plan import make_plan
from dynafs.core.ring.recovery import recovered
from dynafs.core.ring.store_keys import StoreKeys
from dynafs.core.ring.transition import RingState
from dynafs.core.wire.checksummed import PREFIX_SIZE_BYTES, wrap
from dynafs.core.wire.ring import decode_ring_state, encode_ring_state, wire_version_min
from dynafs.errors import DynafsError

SEEDS = range(120)
WIRE_VERSIONS = (6, 7, 8, 10, 12)


def requiring(state, rng):
    version = rng.choice(WIRE_VERSIONS)
    return state.requiring(version) if hasattr(state, "requiring") else getattr(state, f"with_wire_{version}")()


def with_new_keys(state, rng):
    wrapped = ((rng.randbytes(4), rng.randbytes(4)),)
    return state.with_store_keys(StoreKeys(wrapped, "master", 1, others=state.store_keys.others))


def committed(state, _rng):
    return state.moving_to(make_plan(state.ring, state.staged, state.epoch_max + 1).after)


STEPS = (
    requiring,
    requiring,
    with_new_keys,
    committed,
    lambda state, _: state.renewed(),
    lambda state, _: state.advanced(),
    lambda state, _: state.with_history(),
    lambda state, _: state.with_policies(),
    lambda state, _: state.staging(Change("copies", "", copies=4)),
    lambda state, _: state.staging(Change("code", "", code="4+2")),
    lambda state, rng: committed(state.staging(Change("code", "", code="4+2")), rng),
    lambda state, _: put_out(state, "n4", lambda _: 2, 1),
    lambda state, rng: with_healing(state, is_on=rng.random() < 0.5),
    lambda state, _: recovered(state, ["n1", "n2", "n3"], [], {}),
)


def continued(state, rng):
    """Return the state after a few decisions. Nodes before wire version 8 drop its ancestors."""
    for step in rng.choices(STEPS, k=rng.randrange(4)):
        with suppress(DynafsError):
            state = following(state, step(state, rng), ())
    return replace(state, descent=()) if rng.random() < 0.3 else state


async def stored(state):
    """Return the format of a new directory that stores a state, and the bytes."""
    formats, facts = [1], []

    async def raise_format(number):
        formats.append(number)

    async def put_fact(_name, data):
        facts.append(data)

    await store_ring_state(
        SimpleNamespace(progress=SimpleNamespace(raise_format=raise_format), put_fact=put_fact), state
    )
    return {"directory_format": max(formats), "bytes": facts[0].hex()}


def with_fewer_fields(data, rng):
    """Return what is made of a state that lacks its last fields, like that of an earlier release."""
    fields = msgspec.msgpack.decode(data[PREFIX_SIZE_BYTES:])[: rng.randrange(8, 27)]
    try:
        return encode_ring_state(decode_ring_state(wrap(data[0], msgspec.msgpack.encode(fields)))).hex()
    except DynafsError as error:
        return error.message


async def described(state, rng):
    data = encode_ring_state(state)
    assert decode_ring_state(data) == state
    return {
        **await stored(state),
        "mark": mark_of(state).hex(),
        "wire_version_min": wire_version_min(state),
        "shortened": with_fewer_fields(data, rng),
    }


async def history(seed):
    """Return two sides, their merges, and a state that follows a merge."""
    rng = random.Random(seed)
    zones = rng.choice(("abcd", "aabb"))
    members = tuple(Member(f"n{number}", zone, disk=f"d{number}") for number, zone in enumerate(zones, 1))
    shared = continued(RingState.first(place(members, 4, 3)), rng)
    one, other = continued(shared, rng), continued(shared, rng)
    both = merged(one, other)
    states = (one, other, both, merged(other, one), continued(both, rng))
    winner = prevailing(one, other)
    return {
        "states": [await described(state, rng) for state in states],
        "relations": [relation(state, to=side).value for state in states for side in (shared, one, other)],
        "prevailing": [winner is one, winner is other],
    }


async def histories():
    return [await history(seed) for seed in SEEDS]


if __name__ == "__main__":
    print(json.dumps({"code": dynafs.__file__, "histories": asyncio.run(histories())}))
