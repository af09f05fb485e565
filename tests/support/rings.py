"""Rings and ring states that are written out, so that a test shows every owner. Each letter is a node."""

from dataclasses import fields, replace

from dynafs.core.ring import Member, Ring
from dynafs.core.ring.descent import following
from dynafs.core.ring.store_keys import KeySet, StoreKeys
from dynafs.core.ring.transition import RingState, Step

VERSION = 7


def table(rows):
    """Return the table for text such as "abc abd", which has one word for each partition."""
    return tuple(map(tuple, rows.split()))


def members_of(nodes, zones="", disks="", weights=()):
    """Return members with one zone, disk and weight each. By default they share nothing, and weigh the same."""
    return tuple(
        Member(node, zone, float(weight), disk=disk)
        for node, zone, disk, weight in zip(
            nodes, zones or nodes.upper(), disks or [""] * len(nodes), weights or [1] * len(nodes), strict=True
        )
    )


def ring_of(owners, holders="", *, members=(), epoch=1, code="", vacated=""):
    """Return a ring with these tables. Its members are the nodes that it names, unless they are given."""
    named = "".join(sorted(set(owners + holders + vacated) - {" "}))
    rows = table(owners)
    return Ring(epoch, len(rows[0]), members or members_of(named), rows, table(holders), code, tuple(vacated))


def stable(ring, **others):
    return RingState(VERSION, ring, **{"epoch_max": ring.epoch, **others})


def moving(old, new, **others):
    new = replace(new, epoch=old.epoch + 1)
    return RingState(VERSION, old, Step.MOVING, new, **{"epoch_max": new.epoch, **others})


def switched(old, new, **others):
    return replace(moving(old, new, **others), step=Step.SWITCHED)


def changed_fields(before, after):
    """Return {field: its new value} for the fields in which two states differ."""
    names = (one.name for one in fields(RingState))
    return {name: getattr(after, name) for name in names if getattr(after, name) != getattr(before, name)}


def decided(state, *steps, unmet=()):
    """Return the state after some decisions, each of which lists its ancestors."""
    for step in steps:
        state = following(state, step(state), unmet)
    return state


def setting(**values):
    """Return a step that sets some fields of a state."""
    return lambda state: replace(state.renewed(), **values)


def key_set(master, count=1):
    """Return some store keys, wrapped by the master key of this name."""
    return KeySet(tuple((b"salt %d" % number, master.encode()) for number in range(count)), master)


def store_keys(master, count=1, current_id=1, **others):
    return StoreKeys(key_set(master, count).wrapped, master, current_id, **others)
