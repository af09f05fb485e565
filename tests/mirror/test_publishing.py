"""Public access is copied only with --public, and then shows visitors nothing that the source has not shown them."""

import json
import time
from contextlib import asynccontextmanager

import pytest
from aiohttp import web

from tests.support.cli.in_process import dynafs
from tests.support.local_cluster import shares_cluster
from tests.support.mirror.settings import block, counting_writes, notes, publish
from tests.support.mirror.sites import changes, link, mirror, publishing
from tests.support.mirror.visibility import after_the_listing, anonymous, close, services, with_acls
from tests.support.public_sites import allow, deny, named, operate, set_policy, when
from tests.support.releases import release, run_released

pytestmark = shares_cluster
both_ways = pytest.mark.parametrize("way", ["policy", "acl"])


@asynccontextmanager
async def visited(store, path):
    """Yield a link to a store, and the statuses of an unsigned GET after each write through it."""
    statuses = set()

    async def visit(request, forward):
        response = await forward()
        if request.method not in ("GET", "HEAD"):
            statuses.add(await anonymous(store, path))
        return response

    async with link(store, visit) as url:
        yield url, statuses


async def as_another_store(request, forward):
    response = await forward()
    if "acl" in request.query:
        for name in ("Reads", "Scopes", "Grants"):
            response.headers.pop(f"X-Dynafs-Public-{name}", None)
        response.body = response.body.replace(b"dynafs", b"other")
    return response


async def open_by(store, bucket, way):
    if way == "grant":
        await services(store).public_access.replace(bucket, ("get",))
    elif way == "object acls":
        await services(store).file_acls.set(bucket, "on")
    else:
        await publish(store, bucket, way)


@both_ways
async def test_copy_is_public_only_with_the_option(here, there, bucket, way):
    await here.create(bucket)
    await here.write(bucket, "a")
    await publish(here, bucket, way)
    noted = notes(await mirror(f"here:{bucket}", "there:"))
    assert (await anonymous(there, f"{bucket}/k"), "without --public" in noted) == (403, True)
    for flags, expected in ((["--dry-run"], {"settings": 1}), ([], {"settings": 1}), ([], {})):
        report = await publishing(f"here:{bucket}", "there:", *flags)
        assert (changes(report), notes(report)) == (expected, "")
    assert await anonymous(there, f"{bucket}/k") == 200


async def test_rest_of_a_public_policy_is_copied_without_the_option(here, there, bucket):
    await here.create(bucket)
    await set_policy(here, bucket, allow("/*"), deny("/hr/*"))
    await mirror(f"here:{bucket}", "there:")
    text = (await there.s3.get_bucket_policy(Bucket=bucket))["Policy"]
    assert [one["Effect"] for one in json.loads(text)["Statement"]] == ["Deny"]


@pytest.mark.parametrize("way", ["policy", "acl", "grant", "object acls"])
async def test_public_target_is_refused_and_left_as_it_is(here, there, bucket, way):
    for store in (here, there):
        await store.create(bucket)
    await here.write(bucket, "a", "p/k")
    await open_by(there, bucket, way)
    async with counting_writes(there) as (url, writes):
        for source, *flags in ([""], ["/p"], ["", "--no-settings"], ["", "--delete"], ["", "-n"], ["", "--public"]):
            report = await mirror(f"here:{bucket}{source}", url, *flags, code=1)
            assert f"`dynafs public close {bucket}`" in str(report["errors"])
        assert writes == []
        await publishing(f"here:{bucket}", url, "--no-settings")
        assert writes == [f"/{bucket}/p/k"]
    await close(there, bucket)
    await mirror(f"here:{bucket}", "there:")


async def test_allow_for_all_keys_is_neither_given_nor_taken_without_the_option(here, there, bucket):
    route = f"here:{bucket}", "there:"
    await here.create(bucket)
    await set_policy(here, bucket, when(allow("/*"), "StringNotEquals", "Anonymous", key="aws:PrincipalType"))
    report = await mirror(*route)
    assert (changes(report), "without --public" in notes(report)) == ({"settings": 1}, True)  # it makes the bucket
    assert changes(await publishing(*route)) == {"settings": 1}
    assert changes(await mirror(*route)) == {}
    await set_policy(here, bucket)
    assert changes(await mirror(*route)) == {"settings": 1}


async def test_bucket_that_is_public_before_it_exists_is_refused(here, there, bucket):
    await here.create(bucket)
    await here.write(bucket, "a")
    await operate(there, "key", "allow", "anonymous", f"{bucket}-*", "read")
    assert "it is public" in str(await mirror(f"here:{bucket}", f"there:{bucket}-copy", code=1))
    assert await there.history(f"{bucket}-copy") == ""


async def test_target_that_takes_a_read_of_its_policy_for_a_listing_has_none(here, there, bucket):
    async def ignore(request, forward):
        listing = b'<?xml version="1.0"?><ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>'
        return web.Response(body=listing) if "policy" in request.query else await forward()

    await here.create(bucket)
    await here.write(bucket, "a")
    async with link(there, ignore) as url:
        await mirror(f"here:{bucket}", url, "--no-settings")
        assert await there.history(bucket) == "a"
        await publish(there, bucket, "acl")
        assert "it is public" in str((await mirror(f"here:{bucket}", url, "--no-settings", code=1))["errors"])


async def test_target_that_hides_its_policy_is_refused(here, there, bucket):
    async def hide(request, forward):
        return web.Response(status=403) if "policy" in request.query else await forward()

    await here.create(bucket)
    await here.write(bucket, "a")
    async with link(there, hide) as url:
        assert "let the key read" in str(await mirror(f"here:{bucket}", url, "--no-settings", code=1))
        assert await there.history(bucket) == ""
        await publishing(f"here:{bucket}", url, "--no-settings")
    assert await there.history(bucket) == "a"


@both_ways
@pytest.mark.parametrize("has_state", [True, False])
async def test_source_closes_after_the_last_release_has_published_it(
    here, there, bucket, tmp_path, lose_state, way, has_state
):
    route = f"here:{bucket}", "there:"
    await here.create(bucket)
    await publish(here, bucket, way)
    if way == "acl":  # that release opens no copy which would ignore the ACLs of objects
        await there.create(bucket)
        await services(there).file_acls.set(bucket, "private-only")
    await run_released(release("419ec34d", tmp_path), "mirror", *route)
    await close(here, bucket)
    await here.write(bucket, "s")
    report = await mirror(*route, code=1)
    assert (f"`dynafs public close {bucket}`" in str(report["errors"]), await there.history(bucket)) == (True, "")
    if has_state:
        await publishing(*route)
    else:
        lose_state()
        assert "public close" in str(await publishing(*route, code=1))
        await close(there, bucket)
        await mirror(*route)
    assert (await there.history(bucket), await anonymous(there, f"{bucket}/k")) == ("s", 403)


@both_ways
@pytest.mark.parametrize("by_block", [False, True])
async def test_skipped_setting_does_not_publish_a_source_that_has_closed(here, there, bucket, way, by_block):
    route = f"here:{bucket}", "there:", "--skip-setting", way
    for store in (here, there):
        await store.create(bucket)
        await publish(store, bucket, way)
    await here.write(bucket, "a")
    await publishing(*route)
    switches = {"RestrictPublicBuckets": True, "IgnorePublicAcls": True}
    await (block(here, bucket, switches) if by_block else close(here, bucket))
    await here.write(bucket, "s")
    assert "--public --no-settings" in str((await publishing(*route, code=1))["errors"])
    assert await there.history(bucket) == "a"


async def test_prefix_has_no_public_access_to_copy(bucket):
    code, _, err = await dynafs("mirror", f"here:{bucket}/p", "there:", "--public")
    assert (code, "--no-settings" in err) == (2, True)


@pytest.mark.parametrize(
    ("source", "right", "status"), [("dynafs", "list", 403), ("dynafs", "read", 200), ("other", "list", 403)]
)
async def test_listing_does_not_become_reading(here, there, bucket, source, right, status):
    async def disguise(request, forward):
        return await (as_another_store(request, forward) if source == "other" else forward())

    await here.create(bucket)
    await here.write(bucket, "a")
    await services(here).public_access.replace(bucket, (right,))
    async with link(here, disguise) as url:
        noted = notes(await publishing(f"{url}/{bucket}", "there:", code=int(right == "list")))
        assert await anonymous(there, f"{bucket}/k") == status
        assert (f"key allow anonymous {bucket} list" in noted) == (right == "list")
        await services(there).public_access.replace(bucket, (right,))
        report = await publishing(f"{url}/{bucket}", "there:", "--delete", "--verify")
    assert (changes(report), notes(report)) == ({}, "")


async def test_acl_in_another_store_stays_and_closes_with_the_sources(here, there, bucket):
    await here.create(bucket)
    await here.write(bucket, "a")
    await publish(here, bucket, "acl")
    async with link(there, as_another_store) as url:
        await publishing(f"here:{bucket}", url)
        assert changes(await publishing(f"here:{bucket}", url)) == {}
        assert await anonymous(there, f"{bucket}/k") == 200
        await close(here, bucket)
        await publishing(f"here:{bucket}", url)
    assert await anonymous(there, f"{bucket}/k") == 403


async def test_private_object_keeps_its_buckets_acl_from_another_store(here, there, bucket):
    await here.s3.create_bucket(Bucket=bucket, ACL="public-read")
    await here.write(bucket, "a", ACL="private")
    async with link(there, as_another_store) as url:
        assert "could expose private objects" in notes(await publishing(f"here:{bucket}", url, code=1))
    assert await anonymous(there, f"{bucket}/k") == 403


@pytest.mark.parametrize("permission", [b"READ", b"FULL_CONTROL"])
async def test_own_public_acl_in_another_store_is_refused(here, there, bucket, permission):
    async def grant(request, forward):
        response = await as_another_store(request, forward)
        if "acl" in request.query:
            response.body = response.body.replace(b">READ<", b">%s<" % permission)
        return response

    for store in (here, there):
        await store.create(bucket)
    await here.write(bucket, "a")
    await publish(there, bucket, "acl")
    async with link(there, grant) as url:
        assert "that is no copy" in str((await publishing(f"here:{bucket}", url, code=1))["errors"])
    assert await there.history(bucket) == ""


async def test_grant_that_no_setting_can_carry_is_a_loss(here, there, bucket):
    await here.create(bucket)
    await open_by(here, bucket, "grant")
    assert "public grants" in notes(await publishing(f"here:{bucket}", "there:", code=1))
    await open_by(there, bucket, "grant")
    await publishing(f"here:{bucket}", "there:")


async def test_site_stays_online_while_the_source_only_opens_further(here, there, bucket):
    await here.create(bucket)
    await here.write(bucket, "a", "www/k")
    await set_policy(here, bucket, allow("/www/*"))
    async with visited(there, f"{bucket}/www/k") as (url, statuses):
        await publishing(f"here:{bucket}", url)
        statuses.clear()
        await here.write(bucket, "a", "more/k")
        await set_policy(here, bucket, allow("/www/*"), allow("/more/*"))
        await publishing(f"here:{bucket}", url)
    assert (statuses, await anonymous(there, f"{bucket}/more/k")) == ({200}, 200)


@both_ways
async def test_nothing_is_copied_if_the_target_cannot_be_closed(here, there, bucket, way):
    refused = []

    async def refuse(request, forward):
        is_refused = request.method != "GET" and request.query_string in refused
        return web.Response(status=403) if is_refused else await forward()

    await here.create(bucket)
    await publish(here, bucket, way)
    async with link(there, refuse) as url:
        await publishing(f"here:{bucket}", url)
        refused.append(way)
        await close(here, bucket)
        await here.write(bucket, "a")
        assert "nothing was copied" in str((await publishing(f"here:{bucket}", url, code=1))["errors"])
    assert await there.history(bucket) == ""


async def test_a_copy_in_minio_narrows_and_closes(here, minio, bucket):
    name = minio.bucket_name()
    await here.create(bucket)
    for key in ("www/k", "k"):
        await here.write(bucket, "a", key)
    for path, expected in (("/*", [200, 200]), ("/www/*", [200, 403]), ("", [403, 403])):
        await set_policy(here, bucket, *[allow(path)] * bool(path))
        await publishing(f"here:{bucket}", f"minio:{name}")
        assert changes(await publishing(f"here:{bucket}", f"minio:{name}")) == {}
        assert [await anonymous(minio, f"{name}/{key}") for key in ("www/k", "k")] == expected


async def test_public_policy_arrives_although_minio_reorders_it_in_every_response(here, minio, bucket):
    name = minio.new_bucket()
    statement = named(name, allow("/www/*", *(f"/folder{number}/*" for number in range(12))))
    minio.s3.put_bucket_policy(Bucket=name, Policy=json.dumps({"Version": "2012-10-17", "Statement": [statement]}))
    minio.s3.put_object(Bucket=name, Key="www/k", Body=b"page")
    for _ in range(2):
        await publishing(f"minio:{name}", f"here:{name}")
        assert await anonymous(here, f"{name}/www/k") == 200


async def test_deny_that_was_added_to_a_copied_policy_stays(here, there, bucket):
    await here.create(bucket)
    await here.write(bucket, "a", "hr/k")
    await set_policy(here, bucket, allow("/*"))
    await publishing(f"here:{bucket}", "there:")
    await set_policy(there, bucket, allow("/*"), deny("/hr/*"))
    await publishing(f"here:{bucket}", "there:", "--delete")
    await set_policy(here, bucket, allow("/*"), deny("/drafts/*"))
    await publishing(f"here:{bucket}", "there:", "--delete", code=1)
    assert await anonymous(there, f"{bucket}/hr/k") == 403


async def test_public_acl_that_the_operator_gave_a_copy_stays(here, there, bucket):
    for store in (here, there):
        await with_acls(store, bucket)
    await here.write(bucket, "a")
    await publishing(f"here:{bucket}", "there:")
    await there.s3.put_object_acl(Bucket=bucket, Key="k", ACL="public-read")
    await publishing(f"here:{bucket}", "there:", "--verify")
    assert await anonymous(there, f"{bucket}/k") == 200


@both_ways
async def test_deleted_objects_are_not_published(here, there, bucket, way):
    await here.create(bucket)
    for key in ("k", "secret"):
        await here.write(bucket, "a", key)
    await publishing(f"here:{bucket}", "there:")
    await here.write(bucket, "-", "secret")
    await publish(here, bucket, way)
    for flags in (["--dry-run"], []):
        assert "--delete removes" in notes(await publishing(f"here:{bucket}", "there:", *flags, code=1))
    assert await anonymous(there, f"{bucket}/secret") == 403
    await publishing(f"here:{bucket}", "there:", "--delete")
    assert await anonymous(there, f"{bucket}/k") == 200


@pytest.mark.parametrize(
    ("closing", "way"), [(closing, way) for closing in ("close", "deny", "block") for way in ("policy", "acl")]
)
async def test_target_closes_before_the_first_copy(here, there, bucket, way, closing):
    await here.create(bucket)
    await publish(here, bucket, way)
    async with visited(there, f"{bucket}/k") as (url, statuses):
        await publishing(f"here:{bucket}", url)
        if closing == "deny":
            await set_policy(here, bucket, deny("/k"), *[allow("/*")] * (way == "policy"))
        elif closing == "block":
            await block(here, bucket, {"RestrictPublicBuckets": True, "IgnorePublicAcls": True})
        else:
            await close(here, bucket)
        await here.write(bucket, "a")
        await publishing(f"here:{bucket}", url)
        assert changes(await publishing(f"here:{bucket}", url)) == {}
    assert (200 in statuses, await there.history(bucket)) == (False, "a")


async def test_copies_wait_until_all_nodes_follow_the_closing(here, there, bucket, monkeypatch):
    times_s = {}

    async def note_time(request, forward):
        times_s[request.method, request.raw_path] = time.monotonic()
        return await forward()

    monkeypatch.setattr("dynafs.mirror.settings.publishing.CLOSING_S", 0.3)
    await here.create(bucket)
    await publish(here, bucket, "acl")
    async with link(there, note_time) as url:
        await publishing(f"here:{bucket}", url)
        await close(here, bucket)
        await here.write(bucket, "a")
        await publishing(f"here:{bucket}", url)
    assert times_s["PUT", f"/{bucket}/k"] - times_s["PUT", f"/{bucket}?acl"] >= 0.3


async def test_object_that_is_replaced_after_closing_during_a_pass_waits(here, there, bucket):
    async def close_and_replace(request, forward):
        if request.path.endswith("/k") and not request.query and await here.history(bucket) == "a":
            await close(here, bucket)
            await here.write(bucket, "s")
        return await forward()

    await here.create(bucket)
    await publish(here, bucket, "policy")
    async with link(here, close_and_replace) as url:
        await publishing(f"{url}/{bucket}", "there:")
        await here.write(bucket, "a")
        await publishing(f"{url}/{bucket}", "there:", code=1)
    assert await there.history(bucket) == ""


async def test_source_that_is_cleaned_and_opened_during_a_pass_waits(here, there, bucket):
    async def clean_and_open():
        await here.write(bucket, "-")
        await publish(here, bucket, "policy")

    await here.create(bucket, versioned=True)
    await here.write(bucket, "s")
    async with link(here, after_the_listing([clean_and_open])) as url:
        await publishing(f"{url}/{bucket}", "there:", code=1)
    assert await anonymous(there, f"{bucket}/k") == 403


@pytest.mark.parametrize("has_copy", [False, True])
async def test_old_version_gets_public_read_only_once_its_copy_is_old(here, there, bucket, has_copy):
    await with_acls(here, bucket, "private-only", versioned=True)
    await with_acls(there, bucket)
    await here.write(bucket, "s", ACL="public-read")
    async with visited(there, f"{bucket}/k") as (url, statuses):
        if has_copy:
            await publishing(f"here:{bucket}", url, "--allow-loss", "acls")
        await here.write(bucket, "-")
        await services(here).file_acls.set(bucket, "on")
        await publishing(f"here:{bucket}", url)
        assert changes(await publishing(f"here:{bucket}", url, "--verify")) == {}
    assert 200 not in statuses
