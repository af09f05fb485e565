"""A setting arrives whole or is named, blocks no other, and never weakens the target."""

import json
import re

import pytest
from aiohttp import web

from dynafs.core.files.lifecycle import RULES_MAX
from tests.support.local_cluster import shares_cluster
from tests.support.mirror.settings import (
    AES,
    CORS,
    DEFAULT_LOCK,
    EXPIRY,
    TAGS,
    block,
    counting_writes,
    notes,
    policy,
    publish,
    retention,
    rule,
    rules_of,
    set_rules,
)
from tests.support.mirror.sites import changes, link, losing, mirror, publishing
from tests.support.mirror.visibility import anonymous
from tests.support.s3.servers import refusal

pytestmark = shares_cluster

ALL_BLOCKED = dict.fromkeys(("BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets"), True)


async def like_amazon(store, bucket, *, exists=False):
    if not exists:
        await store.create(bucket)
    await block(store, bucket, ALL_BLOCKED)
    controls = {"Rules": [{"ObjectOwnership": "BucketOwnerEnforced"}]}
    await store.s3.put_bucket_ownership_controls(Bucket=bucket, OwnershipControls=controls)


def showing(store, subresource, edit):
    """Return a link to a store that shows an edited setting."""

    async def intercept(request, forward):
        response = await forward()
        if request.method == "GET" and subresource in request.query and response.status == 200:
            response.body = edit(response.body)
        return response

    return link(store, intercept)


def failing(store, key, status, code):
    async def intercept(request, forward):
        if request.path.endswith(f"/{key}"):
            return web.Response(status=status, text=f"<Error><Code>{code}</Code><Message>no</Message></Error>")
        return await forward()

    return link(store, intercept)


@pytest.mark.parametrize(
    ("subresource", "end"),
    [("lifecycle", b"</Rule>"), ("cors", b"</CORSRule>"), ("tagging", b"</Tagging>"), ("versioning", b"</Versioning"),
     ("object-lock", b"</DefaultRetention>"), ("object-lock", b"</ObjectLockConfiguration>"),
     ("publicAccessBlock", b"</PublicAccessBlockConfiguration>"), ("lifecycle", b"</LifecycleConfiguration>"),
     ("ownershipControls", b"</Rule>"), ("acl", b"</AccessControlPolicy>")],
)  # fmt: skip
async def test_unknown_element_is_named_or_an_error_on_every_pass(here, there, bucket, subresource, end):
    await like_amazon(here, bucket)
    await here.versioning(bucket, "Enabled")
    await here.s3.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration=DEFAULT_LOCK)
    await here.s3.put_bucket_cors(Bucket=bucket, CORSConfiguration=CORS)
    await here.s3.put_bucket_tagging(Bucket=bucket, Tagging=TAGS)
    await set_rules(here, bucket, rule("a"))
    async with showing(here, subresource, lambda body: body.replace(end, b"<Novelty/>" + end)) as url:
        for is_first in (True, False):
            is_refused = subresource in ("object-lock", "publicAccessBlock")  # and cannot be divided
            report = await mirror(f"{url}/{bucket}", "there:", code=1)
            assert "--skip-setting" in str(report["errors"]) if is_refused else "Novelty" in notes(report)
            assert is_first or changes(report) == {}


async def test_rules_that_the_target_refuses_block_no_others(here, there, bucket):
    await here.create(bucket)
    await set_rules(here, bucket, *map(rule, "abcde"))

    def edit(body):
        body = body.replace(b"<Prefix>b/</Prefix>", b"<Tag><Key>k</Key><Value>*</Value></Tag>")
        return body.replace(b"<ID>d</ID>", b"<ID>d</ID><Transition><Days>1</Days></Transition>")

    async with showing(here, "lifecycle", edit) as source, counting_writes(there) as (target, writes):
        first = await losing("settings", f"{source}/{bucket}", target)
        assert await rules_of(there, bucket) == [rule(name) for name in "acde"]
        assert re.search(r"rule 'b'.*tag value", notes(first))
        assert re.search(r"Transition.*rule 'd'", notes(first))
        await there.write(bucket, "x")  # a surplus must not withdraw rules that are up to date
        writes.clear()
        assert notes(first) in notes(await mirror(f"{source}/{bucket}", target, code=1))
    assert writes == []


def keeping(days):
    return [EXPIRY["Rules"][0] | {"NoncurrentVersionExpiration": {"NoncurrentDays": days}}]


@pytest.mark.parametrize("was_equal", [False, True])
async def test_rules_that_the_mirror_has_not_written_stay(here, there, bucket, was_equal):
    route = f"here:{bucket}", "there:"
    for store in (here, there):
        await store.create(bucket, versioned=True)
        await set_rules(store, bucket, *keeping(365))
    if was_equal:
        await mirror(*route)
    await set_rules(here, bucket, *keeping(7))
    await here.write(bucket, "ab")
    for flags in ([], ["--delete", "--force"]):
        assert "--skip-setting lifecycle" in str((await mirror(*route, *flags, code=1))["errors"])
        assert (await rules_of(there, bucket), await there.history(bucket)) == (keeping(365), "ab")
    await mirror(*route, "--skip-setting", "lifecycle")
    await mirror(*route, "--replace-settings")
    assert await rules_of(there, bucket) == keeping(7)
    await set_rules(here, bucket, *keeping(8))
    await mirror(*route)
    assert await rules_of(there, bucket) == keeping(8)


async def test_delete_removes_only_settings_that_the_mirror_has_written(here, there, bucket):
    await here.create(bucket)
    await here.s3.put_bucket_cors(Bucket=bucket, CORSConfiguration=CORS)
    await mirror(f"here:{bucket}", "there:")
    await here.s3.delete_bucket_cors(Bucket=bucket)
    await there.s3.put_bucket_tagging(Bucket=bucket, Tagging=TAGS)
    await there.s3.put_bucket_policy(Bucket=bucket, Policy=policy(bucket, "Deny", "s3:DeleteObjectVersion"))
    await set_rules(there, bucket, rule("own"))
    assert changes(await mirror(f"here:{bucket}", "there:", "--delete")) == {"settings": 1}
    assert await rules_of(there, bucket) == [rule("own")]
    assert changes(await mirror(f"here:{bucket}", "there:", "--delete", "--replace-settings")) == {"settings": 3}


async def test_own_rules_of_the_target_stay_if_none_can_be_carried(here, there, bucket):
    for store, name in ((here, "a"), (there, "own")):
        await store.create(bucket)
        await set_rules(store, bucket, rule(name))
    async with showing(there, "lifecycle", lambda body: body.replace(b"<Prefix>a/</Prefix>", b"")) as url:
        assert "Filter/Prefix" in notes(await mirror(f"here:{bucket}", url, "--replace-settings", code=1))
    assert await rules_of(there, bucket) == [rule("own")]


async def test_clause_that_the_target_drops_is_named(here, there, bucket):
    await here.create(bucket)
    await here.s3.put_bucket_cors(Bucket=bucket, CORSConfiguration=CORS)
    async with showing(there, "cors", lambda body: body.replace(b"<MaxAgeSeconds>5</MaxAgeSeconds>", b"")) as url:
        for expected in ({"settings": 2}, {}):
            report = await mirror(f"here:{bucket}", url, code=1)
            assert ("CORSRule/MaxAgeSeconds" in notes(report), changes(report)) == (True, expected)


async def test_order_of_cors_rules_is_carried(here, there, bucket):
    await here.create(bucket)
    rules = [CORS["CORSRules"][0] | {"MaxAgeSeconds": age} for age in (1, 2)]
    for ordered in (rules, rules[::-1]):
        await here.s3.put_bucket_cors(Bucket=bucket, CORSConfiguration={"CORSRules": ordered})
        await mirror(f"here:{bucket}", "there:")
        assert (await there.s3.get_bucket_cors(Bucket=bucket))["CORSRules"] == ordered


async def test_policy_that_loses_a_condition_is_withdrawn(here, there, bucket):
    await here.create(bucket)
    document = json.loads(policy(bucket))
    document["Statement"][0]["Condition"] = {"Bool": {"aws:SecureTransport": "true"}}
    await here.s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps(document))
    async with showing(there, "policy", lambda _: policy(bucket).encode()) as url:
        assert "aws:SecureTransport" in str((await publishing(f"here:{bucket}", url, code=1))["errors"])
    assert (await refusal(there.s3.get_bucket_policy(Bucket=bucket)))[1] == 404


@pytest.mark.parametrize(("stale_reads", "code"), [(2, 0), (99, 1)])
async def test_setting_may_show_late_but_not_never(here, there, bucket, stale_reads, code):
    await here.create(bucket)
    await here.s3.put_bucket_tagging(Bucket=bucket, Tagging=TAGS)
    stale = iter(range(stale_reads))

    async def lag(request, forward):
        response = await forward()
        is_stale = request.method == "GET" and "tagging" in request.query and response.status == 200
        return web.Response(status=404) if is_stale and next(stale, None) is not None else response

    async with link(there, lag) as url:
        assert notes(await mirror(f"here:{bucket}", url, code=code)) == ""


async def test_grants_to_other_accounts_are_named(here, there, bucket):
    await here.create(bucket)
    grant = b"<Grant><Grantee><ID>other</ID></Grantee><Permission>READ</Permission></Grant></AccessControlList>"
    async with showing(here, "acl", lambda body: body.replace(b"</AccessControlList>", grant)) as url:
        assert "other accounts" in notes(await mirror(f"{url}/{bucket}", "there:", code=1))


async def test_file_that_cannot_be_copied_holds_back_no_setting(here, there, bucket):
    await here.create(bucket, locked=True)
    for key in ("k", "archived"):
        await here.write(bucket, "a", key)
    await here.s3.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration=DEFAULT_LOCK)
    await here.s3.put_bucket_policy(Bucket=bucket, Policy=policy(bucket, "Deny", "s3:PutObject"))
    await set_rules(here, bucket, rule("a"))
    async with failing(here, "archived", 403, "InvalidObjectState") as url:
        await mirror(f"{url}/{bucket}", "there:", code=1)
    assert await rules_of(there, bucket) == [rule("a")]
    assert (await there.s3.get_object_lock_configuration(Bucket=bucket))["ObjectLockConfiguration"] == DEFAULT_LOCK
    assert "Deny" in (await there.s3.get_bucket_policy(Bucket=bucket))["Policy"]


@pytest.mark.parametrize(("effect", "waits"), [("Allow", False), ("Deny", True)])
async def test_outage_holds_back_only_what_would_harm_the_late_files(here, there, bucket, effect, waits):
    await here.create(bucket, locked=True)
    await here.write(bucket, "a")
    await here.s3.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration=DEFAULT_LOCK)
    await here.s3.put_bucket_policy(Bucket=bucket, Policy=policy(bucket, effect, "s3:Put*"))
    await set_rules(here, bucket, rule("a"))
    async with failing(there, "k", 503, "SlowDown") as url:
        found = notes(await publishing(f"here:{bucket}", url, code=1))
    assert ("default-retention, which would lock" in found, "policy, which may deny" in found) == (True, waits)
    assert await rules_of(there, bucket) == [rule("a")]
    assert changes(await publishing(f"here:{bucket}", "there:")) == {"copied": 1, "settings": 1 + waits}
    assert "ObjectLockMode" not in await there.s3.head_object(Bucket=bucket, Key="k")


@pytest.mark.parametrize(
    ("ours", "is_carried"),
    [({"ObjectLockEnabled": "Enabled"}, False), (retention("COMPLIANCE", Days=2), False),
     (retention("GOVERNANCE", Years=1), False), (retention("COMPLIANCE", Years=1), True)],
)  # fmt: skip
async def test_default_retention_is_never_weakened(here, there, bucket, ours, is_carried):
    await here.create(bucket, locked=True)
    for value in (DEFAULT_LOCK, ours):
        await here.s3.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration=value)
        report = await mirror(f"here:{bucket}", "there:", "--delete")
    found = (await there.s3.get_object_lock_configuration(Bucket=bucket))["ObjectLockConfiguration"]
    assert (found, "kept" in notes(report)) == (ours if is_carried else DEFAULT_LOCK, not is_carried)


async def test_versioning_of_the_target_is_never_suspended(here, there, bucket):
    for store in (here, there):
        await store.create(bucket, versioned=True)
    await here.versioning(bucket, "Suspended")
    assert "kept: the target's versioning" in notes(await mirror(f"here:{bucket}", "there:", "--delete"))
    assert (await there.s3.get_bucket_versioning(Bucket=bucket))["Status"] == "Enabled"


async def test_switches_of_the_public_access_block_only_turn_on(here, there, bucket):
    for store, switch in ((here, "BlockPublicAcls"), (there, "BlockPublicPolicy")):
        await store.create(bucket)
        await block(store, bucket, {switch: True})
    for expected in ({"settings": 1}, {}):
        assert changes(await mirror(f"here:{bucket}", "there:", "--delete")) == expected
    found = (await there.s3.get_public_access_block(Bucket=bucket))["PublicAccessBlockConfiguration"]
    assert {name for name in found if found[name]} == {"BlockPublicAcls", "BlockPublicPolicy"}


@pytest.mark.parametrize("way", ["policy", "acl"])
async def test_backup_that_blocks_public_access_stays_closed(here, there, bucket, way):
    await here.create(bucket)
    await here.write(bucket, "a")
    await block(here, bucket, dict.fromkeys(ALL_BLOCKED, False))
    controls = {"Rules": [{"ObjectOwnership": "ObjectWriter"}]}
    await here.s3.put_bucket_ownership_controls(Bucket=bucket, OwnershipControls=controls)
    await publish(here, bucket, way)
    await like_amazon(there, bucket)
    found = notes(await publishing(f"here:{bucket}", "there:", "--delete", code=1))
    assert (f"not carried: the setting {way}" in found, "kept: the target's ownership" in found) == (True, True)
    assert await anonymous(there, f"{bucket}/k") == 403


async def test_deny_of_the_target_is_not_replaced(here, there, bucket):
    own = policy(bucket, "Deny", "s3:DeleteObjectVersion")
    for store, text in ((here, policy(bucket)), (there, own)):
        await store.create(bucket)
        await store.s3.put_bucket_policy(Bucket=bucket, Policy=text)
    assert "has not written" in notes(await publishing(f"here:{bucket}", "there:", "--delete", code=1))
    assert (await there.s3.get_bucket_policy(Bucket=bucket))["Policy"] == own


@pytest.mark.parametrize("way", ["policy", "acl"])
async def test_restore_from_a_bucket_with_amazons_defaults_leaves_public_buckets_open(here, there, bucket, way):
    await like_amazon(there, bucket)
    await there.write(bucket, "a")
    await here.create(bucket)
    await publish(here, bucket, way)

    async def encrypted(request, forward):
        return web.Response(body=AES) if "encryption" in request.query else await forward()

    async with link(there, encrypted) as url:
        for _ in range(2):
            flags = "--skip-setting=policy", "--skip-setting=acl", "--allow-loss=encryption", "--verify"
            found = notes(await publishing(f"{url}/{bucket}", "here:", *flags, code=1))
            assert ("encryption" in found, "public-access-block" in found) == (True, True)
            assert await anonymous(here, f"{bucket}/k") == 200


@pytest.mark.parametrize("way", ["policy", "acl"])
async def test_backup_closes_when_its_source_does(here, there, bucket, way):
    await here.create(bucket)
    await here.write(bucket, "a")
    await publish(here, bucket, way)
    await publishing(f"here:{bucket}", "there:")
    if way == "acl":
        await here.s3.put_bucket_acl(Bucket=bucket, ACL="private")
    await like_amazon(here, bucket, exists=True)
    await publishing(f"here:{bucket}", "there:", code=int(way == "policy"))  # the copied block refuses the policy
    assert await anonymous(there, f"{bucket}/k") == 403


async def test_rules_with_the_same_id_stay_apart(here, there, bucket):
    await here.create(bucket)
    await set_rules(here, bucket, rule("a"), rule("b"))
    async with showing(here, "lifecycle", lambda body: body.replace(b"<ID>b<", b"<ID>a<")) as url:
        await mirror(f"{url}/{bucket}", "there:")
    assert [one["Filter"]["Prefix"] for one in await rules_of(there, bucket)] == ["a/", "b/"]


async def test_failure_after_a_trial_leaves_the_targets_rules(here, there, bucket):
    for store, name in ((here, "a"), (there, "own")):
        await store.create(bucket)
        await set_rules(store, bucket, rule(name))

    async def refuse(request, forward):
        return web.Response(status=400) if b"<ID>a<" in await request.read() else await forward()

    async with link(there, refuse) as url:
        await mirror(f"here:{bucket}", url, "--replace-settings", code=1)
    assert await rules_of(there, bucket) == [rule("own")]


async def test_rules_beyond_the_targets_limit_are_named(here, there, bucket):
    await here.create(bucket)
    rules = [rule(str(number)) for number in range(RULES_MAX)]
    await set_rules(here, bucket, *rules)
    end = b"</LifecycleConfiguration>"
    more = b"<Rule><ID>last</ID><Status>Enabled</Status><Expiration><Days>1</Days></Expiration></Rule>"
    async with showing(here, "lifecycle", lambda body: body.replace(end, more + end)) as url:
        assert "rule 'last'" in notes(await mirror(f"{url}/{bucket}", "there:", code=1))
    assert await rules_of(there, bucket) == rules


async def test_trial_that_an_outage_left_behind_is_undone(here, there, bucket):
    for store, name in ((here, "a"), (there, "own")):
        await store.create(bucket)
        await set_rules(store, bucket, rule(name))
    is_down = False

    async def fail_after_the_trial(request, forward):
        nonlocal is_down
        if is_down:
            return web.Response(status=503)
        is_down = b"<ID>trial" in await request.read()
        return await forward()

    async with link(there, fail_after_the_trial) as url:
        await mirror(f"here:{bucket}", url, "--replace-settings", code=1)
        is_down = False
        await here.s3.delete_bucket_lifecycle(Bucket=bucket)
        await mirror(f"here:{bucket}", url)
    assert await rules_of(there, bucket) == [rule("own")]
