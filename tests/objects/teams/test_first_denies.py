"""A key's first Deny needs every node, on whichever way it arrives. The key `plain` has only a grant until then."""

import asyncio

import pytest

from dynafs.core.access.teams.records import group_id
from dynafs.errors import NotSafe, Overloaded, ReadQuorumLost
from tests.support.overtaking import overtake, precede
from tests.support.team_nodes import NO_READS, READS, in_office, reads
from tests.support.team_records import admin_statement, minio_document

EMPTY = group_id("empty")
STEPS = {
    "joins": lambda node: node.teams.add_members("empty", ["plain"]),
    "key gets p": lambda node: node.teams.change_policies("plain", attach=["p"]),
    "group gets p": lambda node: node.teams.change_policies(EMPTY, attach=["p"]),
    "p denies": lambda node: node.teams.put_policy("p", NO_READS),
    "p denies an admin action": lambda node: node.teams.put_policy(
        "p", minio_document(admin_statement("Deny")), from_minio=True
    ),
    "group is disabled": lambda node: node.teams.set_disabled(EMPTY, is_disabled=True),
    "key gets readonly": lambda node: node.teams.change_policies("plain", attach=["readonly"]),
    "readonly denies": lambda node: node.teams.put_policy("readonly", NO_READS),
}
#: The last step of each completes the way of the Deny to the key.
ROUTES = [
    ("p denies", "key gets p"),
    ("key gets p", "p denies"),
    ("p denies", "group gets p", "joins"),
    ("p denies", "joins", "group gets p"),
    ("joins", "group gets p", "p denies"),
    ("group is disabled", "p denies", "group gets p", "joins"),
    ("group is disabled", "p denies", "joins", "group gets p"),
    ("key gets readonly", "readonly denies"),
]


async def prepare(office, steps):
    """Take some steps that n3 misses, so that it keeps its copy of the key with only a grant."""
    await office.n1.teams.make_group("empty")
    await office.n1.teams.put_policy("p", READS)
    await office.isolate_n3()
    for step in steps:
        await STEPS[step](office.n1)
    assert await reads(office.n3, "plain")


async def check_that_a_retry_needs_n3_and_reaches_it(office, step):
    with pytest.raises(NotSafe, match=r"first Deny to key plain.*n3"):
        await STEPS[step](office.n1)
    assert await reads(office.n1, "plain")
    await office.heal()
    await STEPS[step](office.n1)
    office.world.partition(["n1", "n2"])
    assert not await reads(office.n1, "plain")
    await asyncio.sleep(5.0)
    with pytest.raises(ReadQuorumLost):
        await reads(office.n3, "plain")


@pytest.mark.parametrize("route", ROUTES, ids=", ".join)
@in_office
async def test_step_that_completes_the_way_needs_every_node(office, route):
    await prepare(office, route[:-1])
    await check_that_a_retry_needs_n3_and_reaches_it(office, route[-1])


@pytest.mark.parametrize("route", ROUTES, ids=", ".join)
@in_office
async def test_one_of_two_concurrent_steps_sees_the_other(office, route):
    """The last step has found no Deny on its way when the one before it passes through another node."""
    await prepare(office, route[:-2])
    precede(office.n1.key_records, "write", lambda: STEPS[route[-2]](office.n2))
    with pytest.raises(NotSafe, match="first Deny"):
        await STEPS[route[-1]](office.n1)
    await check_that_a_retry_needs_n3_and_reaches_it(office, route[-1])


@pytest.mark.parametrize("route", [ROUTES[1], ROUTES[3], ROUTES[4]], ids=", ".join)
@in_office
async def test_new_reference_sees_a_deny_that_is_announced_and_not_stored_yet(office, route):
    *_, last = route
    reference = "joins" if "joins" in route else "key gets p"
    await prepare(office, [one for one in route[:-1] if one != reference])
    write = office.n1.key_records.write
    refusals = []

    async def interrupted(record, *arguments, **options):
        if not record.expects_deny:
            with pytest.raises(NotSafe, match="first Deny") as refusal:
                await STEPS[reference](office.n2)
            refusals.append(refusal)
        return await write(record, *arguments, **options)

    office.n1.key_records.write = interrupted
    await STEPS[last](office.n1)
    assert len(refusals) == 1


@in_office
async def test_deny_of_an_admin_action_is_a_first_deny_too(office):
    await prepare(office, ["key gets p"])
    with pytest.raises(NotSafe, match="first Deny"):
        await STEPS["p denies an admin action"](office.n1)


@in_office
async def test_further_denies_need_only_a_quorum_until_the_last_one_is_gone(office):
    await office.n1.teams.change_policies("plain", attach=["no-reads"])
    await office.n1.teams.make_group("empty")
    await office.n1.teams.put_policy("p", READS)
    await office.isolate_n3()
    for step in ("joins", "group gets p", "p denies", "key gets p"):
        await STEPS[step](office.n1)
    await office.n1.teams.change_policies("plain", detach=["p", "no-reads"])
    await office.n1.teams.remove_members("empty", ["plain"])
    with pytest.raises(NotSafe, match="first Deny"):
        await STEPS["joins"](office.n1)


@in_office
async def test_key_that_swaps_one_deny_for_another_keeps_one_if_the_second_look_fails(office):
    n1 = office.n1
    await n1.teams.change_policies("plain", attach=["no-reads"])
    await n1.teams.put_policy("p", NO_READS)

    async def fail():
        raise Overloaded("a read has failed")

    async def fail_next_read():
        precede(n1.key_records, "latest", fail)

    overtake(n1.key_records, "write", fail_next_read)
    with pytest.raises(Overloaded):
        await n1.teams.change_policies("plain", attach=["p"], detaches_others=True)
    assert not await reads(n1, "plain")
