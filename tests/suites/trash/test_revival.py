"""A deleted bucket comes back with what restricts it, and shows nobody more than it did."""

import json

import pytest

from dynafs.core.access import ANONYMOUS_ID, AccessKey, Action
from dynafs.core.access.policy.bucket_rules import rules_of
from dynafs.core.access.policy.denies import denies_only
from dynafs.core.access.policy.evaluation import evaluate
from dynafs.core.access.policy.parser import parse_policy
from dynafs.core.access.policy.reach import gains_by_name
from dynafs.core.access.policy.request import Request
from dynafs.core.access.records import AccountRecord, UserRecord
from dynafs.core.access.teams.effective import effective_key
from dynafs.core.access.teams.roster import Roster
from dynafs.core.files import acls
from dynafs.core.files.acl_controls import ACL, CLOSED_ACL
from dynafs.errors import BucketExists, BucketStateInvalid, Forbidden
from tests.support.policy_documents import ARN, document, key_document, statement
from tests.support.trash_world import with_trash
from tests.support.versioned_world import BUCKET

READS, HIDES = statement(resource="*"), statement("Deny", resource="demo/secret/*")
READER = AccessKey(id="reader", grants={"*": ("read",)})


async def deleted_with(services, settings):
    """Delete the bucket with these settings, and return what is kept of it."""
    await services.bucket_settings.update(BUCKET, lambda _: settings)
    await services.bucket_deleter.delete(BUCKET)
    return await services.deleted_buckets.find(BUCKET)


async def revived(services, deleted, name):
    """Bring a bucket back, and return its settings."""
    await services.revival.check(deleted, name)
    await services.revival.make(deleted, name)
    return await services.bucket_settings.read(name)


@with_trash
async def test_it_keeps_its_limits_and_denies_and_loses_what_opened_it(bucket):
    services = bucket.services
    same = {"quota": '{"files_max":5,"size_bytes_max":null}', "cors": "[]", "tags": '{"team":"red"}'}
    await services.bucket_policies.replace(BUCKET, document(statement(), HIDES))
    opening = {acls.SETTING: '"on"', ACL: '"public-read"'}
    deleted = await deleted_with(services, same | opening | {"unknown": "true"})
    for name in "other", BUCKET:
        settings = await revived(services, deleted, name)
        assert {one: settings.get(one) for one in (*same, "unknown")} == same | {"unknown": None}
        rules = rules_of(name, settings)
        assert (rules.is_public, rules.file_acls, settings[ACL]) == (False, "private-only", CLOSED_ACL)
        await services.authorize(READER, Action.GET_FILE, name, "open")
        with pytest.raises(Forbidden):
            await services.authorize(READER, Action.GET_FILE, name, "secret/a")


@with_trash
async def test_it_keeps_the_mark_of_minio_with_the_meaning_of_its_denies(bucket):
    """What MinIO had stored applies only to strangers, and a later Deny also to keys."""
    stored = statement(), statement("Deny", resource="demo/theirs/*")
    settings = {"access_policy": document(*stored, HIDES), "minio_policy": document(*stored), "policy_rules": "minio"}
    settings = {name: json.dumps(value) for name, value in settings.items()} | {acls.SETTING: '"off"'}
    deleted = await deleted_with(bucket.services, settings)
    for name in "other", BUCKET:
        rules = rules_of(name, await revived(bucket.services, deleted, name))
        assert (rules.is_public, rules.file_acls) == (False, "off")
        for key, expected in (READER, [False, False, True]), (AccessKey(id=ANONYMOUS_ID), [False, True, True]):
            asked = [Request(Action.GET_FILE, name, path) for path in ("open", "theirs/a", "secret/a")]
            assert [evaluate(key, one, rules).is_denied for one in asked] == expected


@with_trash
async def test_it_does_not_come_back_into_public_access_or_into_the_bucket_of_another(bucket):
    services = bucket.services
    deleted = await deleted_with(services, {"tags": '{"team":"red"}'})
    await services.buckets.make("public", services.buckets.default)
    await services.public_access.replace("public", ["read"], is_operator=True)
    with pytest.raises(BucketStateInvalid, match="private"):
        await services.revival.check(deleted, "public")
    with pytest.raises(BucketExists):
        await services.revival.make(deleted, "public")
    with pytest.raises(BucketExists):
        await services.revival.name_for(deleted, "public")


@with_trash
async def test_it_gets_no_name_under_which_a_key_sees_more_or_its_denies_are_too_long(bucket):
    services = bucket.services
    folders = [f"{ARN}demo/{number}/*" for number in range(400)]
    await services.bucket_policies.replace(BUCKET, document(statement("Deny") | {"Resource": folders}))
    deleted = await deleted_with(services, {"tags": '{"team":"red"}'})
    await services.access_keys.create(UserRecord(id="stranger", grants={"other": ("read",)}), "s" * 40)
    await services.revival.check(deleted, "free")
    for name, reason in ("other", "stranger"), ("long" * 15, "shorter name"):
        with pytest.raises(BucketStateInvalid, match=reason):
            await services.revival.check(deleted, name)


def test_a_deny_whose_variable_names_the_bucket_holds_under_another_name():
    text = denies_only(document(statement("Deny", resource="${aws:username}/secret/*")), "demo", "new")
    assert parse_policy(text, "new").statements[0].resources("demo").matches("new/secret/a")


@pytest.mark.parametrize(
    ("grants", "statements", "limit", "gains"),
    [
        ({"*": ("read",)}, [], [], False),
        ({"demo": ("read",)}, [], [], False),
        ({"demo": ("read",), "new/a/": ("read",)}, [], [], False),
        ({"demo/a/": ("read",), "new/a/": ("read",)}, [], [], False),
        ({"demo/a/": ("read",), "new/b/": ("read",)}, [], [], True),
        ({"demo/a/": ("read",), "new": ("read",)}, [], [], True),
        ({"new": ("write",)}, [], [], False),
        ({"new": ("list",)}, [], [], True),
        ({"new": ("get",)}, [], [], True),
        ({}, [READS], [], False),
        ({}, [statement(resource="new/a/*")], [], True),
        ({}, [statement(resource="new/*", Condition={"IpAddress": {"aws:SourceIp": "10.0.0.1"}})], [], True),
        ({}, [statement(action="s3:PutObject", resource="new/*")], [], False),
        ({}, [HIDES], [], False),
        ({}, [READS, HIDES], [], True),
        ({}, [READS, HIDES, statement("Deny", resource="new/secret/*")], [], False),
        ({"*": ("read",)}, [HIDES], [], True),
        ({"*": ("read",)}, [], [READS], False),
        ({"*": ("read",)}, [], [READS, HIDES], True),
        ({"*": ("read",)}, [], [statement(resource="new/*")], True),
        ({"*": ("read",)}, [], [statement(resource="demo/*"), HIDES], False),
        ({"demo": ("read",)}, [], [READS, HIDES], False),
        ({"new": ("read",)}, [], [statement(resource="demo/*")], False),
    ],
)
def test_which_keys_would_see_more_under_another_name(grants, statements, limit, gains):
    user = UserRecord(id="user", uid=b"1", grants=grants, policy=key_document(*statements) if statements else "")
    account = AccountRecord(id="account", parent="user", parent_uid=b"1", policy=key_document(*limit))
    key = effective_key(account if limit else user, Roster([user, account]))
    assert gains_by_name(key, "demo", "new") == gains


@pytest.mark.parametrize("field", ["Resource", "NotResource"])
@pytest.mark.parametrize(
    "pattern",
    ["demo/secret/*", "demo*", "*", "d?m*/*.key", "*o/secret/?", "*secret*", "demo/${aws:username}/*", "*mo*o"],
)
def test_a_deny_covers_the_same_objects_under_another_name(field, pattern):
    deny = statement("Deny", resource="", Resource=None) | {field: ARN + pattern}
    text = document(statement(), deny)
    before = parse_policy(text, "demo").statements[1]
    (after,) = parse_policy(denies_only(text, "demo", "no-secret.key"), "no-secret.key").statements
    assert (after.is_deny, after.excludes_resources) == (True, field == "NotResource")
    for path in "secret/a", "secret/ab", "a.key", "ann/a", "open", "photo", "o/secret/a":
        assert after.resources("ann").matches(f"no-secret.key/{path}") == before.resources("ann").matches(
            f"demo/{path}"
        )
    assert denies_only(document(statement()), "demo", "other") == ""
