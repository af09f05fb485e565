"""The relations between time limits hold for any settings, and nodes learn each other's limits in the handshake."""

import asyncio
import math
import shutil

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from dynafs.config import HealingSettings, NodeSettings, Settings, TimeoutSettings
from dynafs.config.sections import DAY_S, ClusterSettings
from dynafs.config.time_limits import TimeLimits, silence_of
from dynafs.core.ring.names import NODE_LENGTH_MAX
from dynafs.core.wire.frames import UNPROVEN_SIZE_BYTES_MAX
from dynafs.core.wire.handshake import WIRE_VERSION, Hello, NodeLimits
from dynafs.core.wire.identity import Identity
from dynafs.errors import RemoteProtocolError
from dynafs.local.peers.announced_limits import AnnouncedLimits
from dynafs.local.peers.credentials import Credentials
from dynafs.system import SystemClock
from tests.support.waiting import until

SECONDS, PERIODS = st.floats(0.001, DAY_S), st.floats(0.01, 3650 * DAY_S)
LONGEST_PATH = " ".join(["[ffff:ffff:ffff:ffff:ffff:ffff:255.255.255.255]:65535"] * 2)


def limits_of(name, request_s=4.0, grace_s=3600.0, ping_interval_s=1.0):
    timeouts = TimeoutSettings(request_s=request_s, ping_interval_s=ping_interval_s)
    node, healing = NodeSettings(name=name, data_dir=name), HealingSettings(collection_grace_s=grace_s)
    return TimeLimits(Settings(node=node, cluster=ClusterSettings(), timeouts=timeouts, healing=healing))


def node(name, cluster="test", **settings):
    hello = Hello(WIRE_VERSION, cluster, name, "control", bytes(32))
    made = Credentials(hello, [b"secret"], SystemClock(), identity=Identity(bytes(32)))
    made.announced = AnnouncedLimits(limits_of(name, **settings))
    return made


def meet(caller, listener):
    """Run a handshake; return its two ends."""
    calling, answering = caller.calling("", "control"), listener.answering("")
    (exchange,) = answering.on_message(calling.first(""))
    (proof,) = calling.on_message(exchange)
    calling.on_message(*answering.on_message(proof))
    caller.check(calling)
    listener.check(answering)
    return calling, answering


@given(SECONDS, PERIODS, SECONDS, SECONDS, PERIODS, SECONDS)
def test_waits_outlast_the_work_of_every_node(t1, grace1, ping1, t2, grace2, ping2):
    nodes = [
        node("n1", request_s=t1, grace_s=grace1, ping_interval_s=ping1),
        node("n2", request_s=t2, grace_s=grace2, ping_interval_s=ping2),
    ]
    meet(*nodes)
    both = [one.announced.limits for one in nodes]
    for waiter in both:
        for entry_node in both:
            assert waiter.after_loss_s >= entry_node.decided_s > entry_node.survey_s
            for owner in both:
                commit_s = entry_node.forwarding_s + owner.request_s + owner.decided_s
                assert min(waiter.intent_s, waiter.long_ago_s) > waiter.attempt_s >= commit_s
                assert waiter.unreleased_grace_s >= entry_node.lease_s + commit_s
                assert waiter.unreleased_grace_s > entry_node.lease_s + silence_of(owner.own)


def test_default_waits():
    limits = limits_of("n1")
    waits = limits.after_loss_s, limits.attempt_s, limits.intent_s, limits.long_ago_s, limits.unreleased_grace_s
    assert waits == (12, 24, 120, 3600, 3600)


def test_lowered_timeout_replaces_all_older_news():
    slow, middle, far = node("slow", request_s=30), node("middle"), node("far")
    _, old_connection = meet(slow, middle)
    meet(far, middle)
    assert far.announced.limits.after_loss_s == 90
    meet(node("slow"), far)
    meet(far, middle)
    assert far.announced.limits.after_loss_s == 12
    meet(node("slow"), middle)
    middle.check(old_connection)
    assert middle.announced.limits.after_loss_s == 12


def test_node_that_says_nothing_counts_as_having_our_settings():
    new, old = node("new", request_s=1, ping_interval_s=7), node("old")
    old.announced = None
    meet(new, old)
    assert (new.announced.limits.after_loss_s, new.announced.of("old").ping_interval_s) == (3, 7)


@pytest.mark.parametrize(("name", "seconds"), [("n2", 0.0), ("n2", math.nan), ("n2", math.inf), ("a/b", 1.0)])
def test_impossible_limits_are_refused(name, seconds):
    caller = node("n2")
    caller.announced.limits.own = NodeLimits(name, seconds, 1.0, 1.0, 1.0)
    with pytest.raises(RemoteProtocolError, match="hello"):
        meet(caller, node("n1"))


def test_largest_hello_fits_the_frame_of_a_stranger():
    cluster, names = "c" * NODE_LENGTH_MAX, [letter * NODE_LENGTH_MAX for letter in "abcde"]
    caller = node(names[0], cluster)
    caller.name_process("h" * 253 + ":65535")
    caller.declare_copy(0xFFFFFFFF)
    others = [{"request_s": 9.0}, {"grace_s": 9999.0}, {"ping_interval_s": 9.0}, {"request_s": 8.0}]
    for name, settings in zip(names[1:], others, strict=True):
        meet(caller, node(name, cluster, **settings))
    assert len(caller.announced.for_hello()) == 4
    assert len(msgspec.msgpack.encode(caller.calling("", "control").first(LONGEST_PATH))) < UNPROVEN_SIZE_BYTES_MAX


async def test_lost_disk_waits_by_the_timeout_of_a_peer(make_cluster):
    cluster, loop = make_cluster(count=2, n=2, r=1, timeouts={"request_s": 1.0}), asyncio.get_running_loop()
    cluster.limits_type = TimeLimits
    await cluster.start()
    await until(lambda: cluster.nodes["n1"].services.disk.has_generation("n2"))
    await cluster.stop("n2")
    shutil.rmtree(cluster.path / "n2")
    began_s = loop.time()
    await cluster.start("n2", timeouts={"request_s": 0.3})
    assert loop.time() - began_s > 2.99
