"""What the ceilings that owners store ahead of writes cost, and which writes they must not hold up."""

import asyncio

import pytest

from dynafs.core.files.write_condition import IF_ABSENT
from dynafs.core.quorum import QuorumPolicy
from dynafs.core.wire.messages.records import RaiseCeiling, ReadSummary, StoreRecord
from dynafs.errors import PeerOutdated
from tests.support.scripted_nodes import (
    STRONG,
    delayed,
    draft,
    each,
    hung,
    lost_write,
    on_nodes,
    outcome_of,
    settle,
    silent,
    timed,
    unsent,
)

HOUR_MS = 3_600_000


async def outdated(call):
    raise PeerOutdated(call.node, "RaiseCeiling")


async def set_clocks_back(nodes):
    await nodes.have_clocks_accepted()
    for node in nodes.world.nodes.values():
        node.clock.offset_ms = -HOUR_MS


@on_nodes(nodes=4)
async def test_write_waits_for_ceilings_only_after_a_minute_without_writes(nodes):
    async def waits_after(pause_s):
        await asyncio.sleep(pause_s)
        _, took_s = await timed(nodes.write(nodes.key(), "new"))
        return took_s > 0.5

    await nodes.write(nodes.key(), "first")
    with nodes.script(RaiseCeiling, **each(["n2", "n3"], delayed(0.5))):
        assert [await waits_after(pause_s) for pause_s in (0, 2, 10, 59, 70, 0)] == [False] * 4 + [True, False]
    assert "n4" not in nodes.asked(RaiseCeiling)
    await asyncio.sleep(62)
    nodes.forget_calls()
    await asyncio.sleep(10)
    assert not nodes.calls(RaiseCeiling)


@on_nodes()
async def test_ceilings_need_no_node_that_the_write_can_do_without(nodes):
    async def write(policy=STRONG, **fates):
        nodes.world.sleep(1)
        with nodes.script(RaiseCeiling, **fates):
            outcome, took_s = await timed(nodes.write(nodes.key(), "new", policy=policy))
        assert took_s < 1
        return outcome

    assert (await write(n3=silent)).stored_on
    assert (await write(n1=hung)).stored_on
    assert (await write(n2=outdated, n3=outdated)).stored_on
    assert (await write(QuorumPolicy(3, 1, 1, is_available=True), n2=silent, n3=silent)).stored_on
    assert (lost_write(await write(n2=unsent, n3=unsent)), nodes.calls(StoreRecord)) == ("not_written", [])
    for name in ("n2", "n3"):
        nodes.world.nodes[name].platter.is_full = True
    assert (await write(QuorumPolicy(3, 3, 1))).stored_on == ["n1"]


@on_nodes()
async def test_write_under_a_clock_that_went_back_gets_a_future_stamp_only_without_an_owner(nodes):
    async def ahead_ms():
        version = (await nodes["n1"].committer.commit_if(nodes.key(), draft("new"), IF_ABSENT, STRONG)).version
        now_ms = nodes["n1"].clock.wall_ms()
        assert version.modified_ms <= now_ms
        return version.stamp.wall_ms - now_ms

    await set_clocks_back(nodes)
    assert await ahead_ms() <= 0
    with nodes.script(ReadSummary, n3=silent):
        assert await ahead_ms() > HOUR_MS


@on_nodes()
async def test_floor_ends_after_a_day_with_all_members_up(nodes):
    async def reads_all_after(days):
        nodes.world.sleep(days)
        await nodes.write(nodes.key(), "new")
        return bool(nodes.calls(ReadSummary))

    for node in nodes.world.nodes.values():
        node.clock.offset_ms = 1000 * HOUR_MS
    await set_clocks_back(nodes)
    assert await reads_all_after(0)
    await nodes.stop("n3")
    assert await reads_all_after(2)
    nodes.world.start("n3")
    await nodes.world.wait_connected()
    assert await reads_all_after(0.5)
    assert not await reads_all_after(1)


@on_nodes()
async def test_node_whose_clock_goes_back_alone_writes_without_an_owner(nodes):
    await nodes.have_clocks_accepted()
    await nodes.stop("n3")
    nodes.world.nodes["n1"].clock.offset_ms = -HOUR_MS
    await settle()
    receipt = await outcome_of(nodes.write(nodes.key(), "new"))
    assert receipt.version.modified_ms / 1000 == pytest.approx(nodes.world.true_s(), abs=4)


@on_nodes(nodes=5)
async def test_write_under_a_clock_that_went_back_waits_for_no_node_that_it_can_do_without(nodes):
    await set_clocks_back(nodes)
    with nodes.script(ReadSummary, **each(["n3", "n4", "n5"], silent)):
        receipt, took_s = await timed(nodes.write(nodes.key(), "new"))
    assert receipt.stored_on
    assert took_s < 1


@on_nodes()
async def test_floor_that_has_ended_does_not_return_when_the_clocks_go_back_again(nodes):
    def set_clocks(offset_ms):
        for node in nodes.world.nodes.values():
            node.clock.offset_ms = offset_ms

    set_clocks(1000 * HOUR_MS)
    await set_clocks_back(nodes)
    await nodes.write(nodes.key(), "below the floor")
    nodes.world.sleep(2)
    await nodes.write(nodes.key(), "after the floor")
    await settle()
    set_clocks(-2 * HOUR_MS)
    with nodes.script(ReadSummary, n3=silent):
        receipt = await nodes.write(nodes.key(), "new")
    assert HOUR_MS < receipt.version.stamp.wall_ms - nodes["n1"].clock.wall_ms() < 2 * HOUR_MS
