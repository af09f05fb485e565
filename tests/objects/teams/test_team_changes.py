"""Groups, named policies and service accounts, changed through one node and used through another."""

import asyncio
import json

import pytest

from dynafs.core.access import Action
from dynafs.core.access.key import ROOT_KEY
from dynafs.core.access.records import GroupRecord, UserRecord
from dynafs.core.access.teams.records import group_id
from dynafs.errors import Forbidden, KeyExists, NotFound, NotSafe, PolicyInUse
from dynafs.objects.catalog import access_keys
from dynafs.objects.teams.accounts import AccountTerms
from tests.support.waiting import until

SECRET = "a secret of a client"


def policy(effect, action, bucket="*"):
    statement = {"Effect": effect, "Action": action, "Resource": f"arn:aws:s3:::{bucket}/*"}
    return json.dumps({"Version": "2012-10-17", "Statement": [statement]})


@pytest.fixture
async def nodes(cluster, monkeypatch):
    monkeypatch.setattr(access_keys, "LIFETIME_S", 0)
    first, second = (cluster.nodes[name].services for name in ("n1", "n2"))
    await first.buckets.find_or_make("photos")
    await first.access_keys.create(UserRecord(id="alice", self_service=True), SECRET)
    await first.teams.make_group("staff")
    await first.teams.add_members("staff", ["alice"])
    await first.teams.change_policies(group_id("staff"), attach=["readwrite"])
    return first, second


async def may(node, key_id, action=Action.GET_FILE):
    known = await node.effective_keys.find(key_id)
    if known is None or known.key.rejection(node.clock.wall_ms()):
        return False
    return (await node.authorizer.decide(known.key, action, "photos", "f")).is_allowed


async def test_disabled_group_keeps_its_deny_and_loses_its_allow(nodes):
    first, second = nodes
    await first.teams.put_policy("no-writes", policy("Deny", "s3:PutObject"))
    await first.teams.change_policies(group_id("staff"), attach=["no-writes"])
    await first.teams.change_policies("alice", attach=["writeonly"])
    assert [await may(second, "alice"), await may(second, "alice", Action.PUT_FILE)] == [True, False]
    await first.teams.set_disabled(group_id("staff"), is_disabled=True)
    assert [await may(second, "alice"), await may(second, "alice", Action.PUT_FILE)] == [False, False]
    with pytest.raises(PolicyInUse, match="group staff"):
        await first.teams.remove_policy("no-writes")
    await first.teams.remove_group("staff")
    await first.teams.remove_policy("no-writes")
    assert await may(second, "alice", Action.PUT_FILE)


@pytest.mark.everyday
async def test_service_account_follows_its_parent_and_ends_with_it(nodes):
    first, second = nodes
    alice = (await first.effective_keys.find("alice")).key
    await first.accounts.create(alice, "alice", AccountTerms(policy=policy("Allow", "s3:GetObject")), "alice-ci")
    assert [await may(second, "alice-ci"), await may(second, "alice-ci", Action.PUT_FILE)] == [True, False]
    with pytest.raises(Forbidden):
        await first.accounts.create((await first.effective_keys.find("alice-ci")).key, "alice", AccountTerms())
    with pytest.raises(KeyExists):
        await first.accounts.create(alice, "alice", AccountTerms(), "alice-ci")
    await first.accounts.set_own_secret(alice, "another secret of hers")
    assert await may(second, "alice-ci")
    await first.teams.remove_members("staff", ["alice"])
    assert not await may(second, "alice-ci")
    await first.access_keys.revoke("alice")
    with pytest.raises(NotFound):
        await second.access_keys.show("alice-ci")


async def test_crowd_of_new_accounts_is_listed_completely(nodes):
    made = await asyncio.gather(*(node.accounts.create(ROOT_KEY, "alice", AccountTerms()) for node in nodes * 15))
    await nodes[0].accounts.remove(ROOT_KEY, made[0][0].id)
    listed = await nodes[1].accounts.of(ROOT_KEY, "alice")
    assert [one.id for one in listed] == sorted(account.id for account, _ in made[1:])


async def test_first_groups_of_a_store_can_be_made_together(cluster):
    """The ring changes once for teams and once for policies. With a change for each call, some calls would fail."""
    node = cluster.nodes["n1"].services
    version = node.cluster.view.version
    await asyncio.gather(*(node.teams.make_group(f"team-{number}") for number in range(20)))
    assert len((await node.teams.roster()).named(GroupRecord)) == 20
    assert node.cluster.view.version == version + 2


async def test_first_deny_through_a_group_needs_every_node_and_removals_do_not(cluster, nodes):
    first, second = nodes
    await first.teams.put_policy("no-reads", policy("Deny", "s3:GetObject"))
    await cluster.stop("n3")
    await until(lambda: not first.cluster.is_up("n3"))
    with pytest.raises(NotSafe, match="first Deny to key alice through group staff"):
        await first.teams.change_policies(group_id("staff"), attach=["no-reads"])
    with pytest.raises(NotSafe, match="first Deny to key alice through policy readwrite"):
        await first.teams.put_policy("readwrite", policy("Deny", "s3:GetObject"))
    assert await may(second, "alice")
    await first.teams.remove_members("staff", ["alice"])
    assert not await may(second, "alice")


async def test_only_a_large_store_reuses_its_roster_and_never_after_a_change_of_its_own(nodes, monkeypatch):
    first, second = nodes

    async def member_count():
        roster = await second.teams.recent_roster()
        return len(roster.below(roster.named(GroupRecord)["staff"]))

    assert await member_count() == 1
    await first.teams.remove_members("staff", ["alice"])
    monkeypatch.setattr("dynafs.objects.teams.teams.PAGE_KEYS", 1)
    monkeypatch.setattr("dynafs.objects.teams.teams.LIFETIME_S", 3600)
    assert await member_count() == 0
    assert await second.teams.recent_roster() is await second.teams.recent_roster()
    await second.teams.add_members("staff", ["alice"])
    assert await member_count() == 1
