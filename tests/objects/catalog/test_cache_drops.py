"""A permission works on all nodes that are up once the call that gives it has returned."""

import asyncio

import pytest

from dynafs.core.access.owned_buckets import owner_settings
from dynafs.core.access.records import UserRecord
from dynafs.core.files.acls import ACL_FIELD, PRIVATE, acl_of
from dynafs.objects.catalog.access_keys import LIFETIME_S, UNKNOWN_MAX
from dynafs.objects.gateway import BodyInfo, Write
from dynafs.objects.teams.accounts import AccountTerms
from tests.support.policy_documents import document, statement
from tests.support.team_nodes import NO_READS, READS, SECRET, STAFF, in_office, reads
from tests.support.versioned_world import BUCKET, name_of

WAYS = {
    "grant": lambda node: node.access_keys.update("cat", lambda key: key.with_grant(BUCKET, ("read",))),
    "own policy": lambda node: node.access_keys.update("cat", lambda key: key.with_policy(READS)),
    "attachment": lambda node: node.teams.change_policies("cat", attach=["reads"]),
    "membership": lambda node: node.teams.add_members("staff", ["cat"]),
    "policy of a group": lambda node: node.teams.change_policies("group:cats", attach=["reads"]),
    "named policy": lambda node: node.teams.put_policy("hers", READS),
    "bucket policy": lambda node: node.bucket_policies.replace(BUCKET, document(statement())),
    "public grant": lambda node: node.public_access.replace(BUCKET, ["read"]),
    "ACL": lambda node: node.bucket_acls.replace(BUCKET, ["read"]),
    "owner": lambda node: node.bucket_settings.update(BUCKET, lambda _: owner_settings("cat")),
}


async def readers(office, key_id):
    return [await reads(node, key_id) for node in (office.n1, office.n2, office.n3)]


@pytest.mark.parametrize("way", WAYS)
@in_office
async def test_a_user_who_was_just_refused_is_allowed_everywhere(office, way):
    teams = office.n1.teams
    await office.n1.access_keys.create(UserRecord(id="cat", self_service=True), SECRET)
    await office.n1.accounts.create(await office.caller("cat"), "cat", AccountTerms(secret=SECRET), "cat-robot")
    await teams.put_policy("hers", READS.replace("s3:GetObject", "s3:PutObject"))
    await teams.change_policies("cat", attach=["hers"])
    await teams.add_members("cats", ["cat"], makes_for_minio=True)
    assert await readers(office, "cat") + await readers(office, "cat-robot") == [False] * 6
    await WAYS[way](office.n1)
    assert await readers(office, "cat") + await readers(office, "cat-robot") == [True] * 6


@pytest.mark.parametrize("unknown_count", [0, UNKNOWN_MAX])
@in_office
async def test_a_key_that_was_just_unknown_works_everywhere(office, unknown_count):
    for number in range(unknown_count):
        await readers(office, f"invented{number}")
    assert await readers(office, "cat") == [False] * 3
    await office.n1.access_keys.create(UserRecord(id="cat", grants={BUCKET: ("read",)}), SECRET)
    assert await readers(office, "cat") == [True] * 3


@in_office
async def test_a_deny_begins_and_ends_everywhere(office):
    for text, is_allowed in ((READS, True), (NO_READS, False), (READS, True)):
        await office.n1.teams.put_policy("reads", text)
        assert await readers(office, "ann") == [is_allowed] * 3


@pytest.mark.parametrize("rights", [["read"], []])
@in_office
async def test_a_private_file_stays_private_everywhere_once_its_bucket_follows_acls(office, rights):
    async def put(node, path, **metadata):
        async def source():
            yield b"x"

        await node.gateway.put(Write(name_of(path)), BodyInfo(1, metadata=metadata), source())
        return acl_of(await node.gateway.newest(name_of(path)))

    nodes = {"a": office.n1, "b": office.n2, "c": office.n3}
    for path, node in nodes.items():
        await put(node, path, **{ACL_FIELD: PRIVATE})
    await office.n1.bucket_acls.replace(BUCKET, rights, follows_acls=True)
    assert [await put(node, path) for path, node in nodes.items()] == [PRIVATE] * 3


@in_office
async def test_a_frozen_node_delays_a_change_only_briefly(office):
    await office.n1.teams.set_disabled(STAFF, is_disabled=True)
    assert await readers(office, "ann") == [False] * 3
    office.world.pause("n3", 60)
    began_s = asyncio.get_running_loop().time()  # virtual time
    await office.n1.teams.set_disabled(STAFF, is_disabled=False)
    assert asyncio.get_running_loop().time() - began_s < LIFETIME_S / 2
    assert await reads(office.n2, "ann")
