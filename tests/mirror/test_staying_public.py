"""A pass takes away nothing that the source still shows or the target's operator gave, or it fails with a cure."""

import json
import re
from contextlib import asynccontextmanager

import pytest
from aiohttp import web

from tests.support.local_cluster import shares_cluster
from tests.support.mirror.sites import changes, link, mirror
from tests.support.public_sites import allow, deny, named, obey, opened, operate, set_policy, when
from tests.support.releases import release, run_released
from tests.support.websites import DOCUMENTS

pytestmark = shares_cluster

PAGE, SURPLUS = "www/a.html", "old.html"
ALL, WWW, HTML = allow("/*"), allow("/www/*"), allow("/*.html")
LOCAL = when(ALL, "IpAddress", "127.0.0.0/24")
TWO_RANGES = when(ALL, "IpAddress", "127.0.0.0/24", "127.0.1.0/24")
MERGED = allow("", "/*", action=["s3:GetObject", "s3:ListBucket"])
#: {name: the source's access before and after}. A text is an ACL, or the arguments of a grant.
CHANGES = {
    "second range": ([LOCAL], [TWO_RANGES]),
    "halved range": ([LOCAL], [when(ALL, "IpAddress", one) for one in ("127.0.0.0/25", "127.0.0.128/25")]),
    "wider range, fewer paths": ([LOCAL], [when(WWW, "IpAddress", "127.0.0.0/8")]),
    "other exception": ([when(ALL, "NotIpAddress", "127.0.1.0/24")], [when(ALL, "NotIpAddress", "127.0.2.0/24")]),
    "deny for condition": ([ALL, when(deny("/*"), "NotIpAddress", "127.0.0.0/24")], [LOCAL]),
    "spelling": ([ALL], [allow("/?*", action="S3:GETOBJECT") | {"Principal": {"AWS": ["*", "tester"]}}]),
    "part of merged": ([MERGED], [WWW, allow("", action="s3:ListBucket")]),
    "acl to policy": ("acl", [WWW]),
    "policy to acl": ([WWW], "acl"),
    "policy to grant": ([ALL], "{}/www/ get"),
    "acl to grant": ("acl", "{} get"),
}


async def publish(store, bucket, access):
    if access == "acl":
        await store.s3.put_bucket_acl(Bucket=bucket, ACL="public-read")
    elif isinstance(access, str):
        await operate(store, "key", "allow", "anonymous", *access.format(bucket).split())
    else:
        await set_policy(store, bucket, *access)


async def fill(here, bucket, access, **options):
    await here.create(bucket, **options)
    for key in (PAGE, SURPLUS):
        await here.write(bucket, "a", key)
    await publish(here, bucket, access)


async def change(here, bucket, access):
    await here.write(bucket, "-", SURPLUS)
    await set_policy(here, bucket)
    await here.s3.put_bucket_acl(Bucket=bucket, ACL="private")
    await publish(here, bucket, access)


async def shown(store, bucket, address="127.0.0.1"):
    return await opened(store, bucket, (PAGE, SURPLUS), address)


@asynccontextmanager
async def never_closed(there, bucket):
    """Yield a link to the target, through which no write may close the page once it is open."""
    states = []

    async def visit(request, forward):
        response = await forward()
        if request.method not in ("GET", "HEAD"):
            states.append(PAGE in await shown(there, bucket))
        return response

    async with link(there, visit) as url:
        yield url
    assert states == sorted(states)
    assert PAGE in await shown(there, bucket)


@pytest.mark.parametrize("name", [pytest.param("second range", marks=pytest.mark.everyday), *list(CHANGES)[1:]])
async def test_site_stays_online_when_its_access_is_written_differently(here, there, bucket, name):
    before, after = CHANGES[name]
    await fill(here, bucket, before)
    async with never_closed(there, bucket) as url:
        await mirror(f"here:{bucket}", url)
        elsewhere = await shown(there, bucket, "127.0.1.1")
        await change(here, bucket, after)
        await mirror(f"here:{bucket}", url)
        assert changes(await mirror(f"here:{bucket}", url)) == {}
        assert await shown(there, bucket, "127.0.1.1") <= elsewhere
        await mirror(f"here:{bucket}", url, "--delete")


async def test_policy_that_stands_for_a_grant_of_the_source_ends_with_it(here, there, bucket):
    await fill(here, bucket, "acl")
    await mirror(f"here:{bucket}", "there:")
    await change(here, bucket, "{}/www/ get")
    await mirror(f"here:{bucket}", "there:")
    assert await shown(there, bucket) == {PAGE}
    await operate(here, "key", "deny", "anonymous", f"{bucket}/www/", "get")
    await mirror(f"here:{bucket}", "there:")
    assert not await shown(there, bucket)


@pytest.mark.parametrize("is_interrupted", [False, True])
async def test_passes_fail_until_their_command_has_reopened_the_site(here, there, bucket, is_interrupted):
    async def lose_responses(request, forward):
        response = await forward()
        return (
            web.Response(status=503) if is_down and request.method != "GET" and "policy" in request.query else response
        )

    is_down = False
    await fill(here, bucket, [WWW])
    await there.create(bucket, versioned=True)
    async with link(there, lose_responses) as url:
        await mirror(f"here:{bucket}", url)
        await change(here, bucket, [HTML, allow("/it's `a` $b")])
        for flags, is_down in ((["--dry-run"], False), ([], is_interrupted), (["--delete"], False)):  # noqa: B007
            report = await mirror(f"here:{bucket}", url, *flags, code=1)
            assert SURPLUS not in await shown(there, bucket)
        await mirror(f"here:{bucket}", url, "--skip-setting", "policy", "--skip-setting", "acl")
        await obey(there, report)
        await mirror(f"here:{bucket}", url)
        assert await shown(there, bucket) == {PAGE}
        await set_policy(here, bucket)
        await mirror(f"here:{bucket}", url)
    assert not await shown(there, bucket)


@pytest.mark.parametrize("after", [[], [allow("/new/*")], [ALL, deny("/www/*")], "{}/new/ get"])
async def test_closing_what_the_source_has_closed_is_no_failure(here, there, bucket, after):
    await fill(here, bucket, [WWW])
    await mirror(f"here:{bucket}", "there:")
    await change(here, bucket, after)
    await mirror(f"here:{bucket}", "there:")
    assert not await shown(there, bucket)


@pytest.mark.parametrize("own", ["{} get", "{} read", "{}/www/ get", "acl", [WWW]])
async def test_access_that_the_operator_gave_outlasts_the_sources(here, there, bucket, own):
    await fill(here, bucket, [allow("/press/*")])
    await there.create(bucket)
    await publish(there, bucket, own)
    await there.s3.put_bucket_website(Bucket=bucket, WebsiteConfiguration=DOCUMENTS)
    await here.s3.put_bucket_website(Bucket=bucket, WebsiteConfiguration={"IndexDocument": {"Suffix": "other"}})
    async with never_closed(there, bucket) as url:
        await mirror(f"here:{bucket}", url)
        for access in ([allow("/news/*")], [WWW], "acl", []):
            await set_policy(here, bucket)
            await here.s3.put_bucket_acl(Bucket=bucket, ACL="private")
            await publish(here, bucket, access)
            await mirror(f"here:{bucket}", url)
            assert PAGE in await shown(there, bucket)
        switches = {"IgnorePublicAcls": True, "RestrictPublicBuckets": True}
        await here.s3.put_public_access_block(Bucket=bucket, PublicAccessBlockConfiguration=switches)
        await mirror(f"here:{bucket}", url)
    assert DOCUMENTS.items() <= (await there.s3.get_bucket_website(Bucket=bucket)).items()


async def test_grant_stays_on_a_node_that_does_not_name_its_grants(here, there, bucket):
    async def as_older_node(_, forward):
        response = await forward()
        response.headers.pop("X-Dynafs-Public-Scopes", None)
        return response

    await fill(here, bucket, "{} get")
    await there.create(bucket)
    await publish(there, bucket, "{} get")
    async with link(here, as_older_node) as source, link(there, as_older_node) as target:
        for statements in ([allow("/press/*")], [allow("/news/*")], [deny("/hr/*")]):
            await set_policy(here, bucket, *statements)
            await mirror(f"{source}/{bucket}", target, "--delete")
            assert PAGE in await shown(there, bucket)


async def test_copy_in_minio_stays_online_or_is_reopened(here, minio, bucket):
    name = minio.new_bucket()
    route = f"here:{bucket}", f"minio:{name}"
    await fill(here, bucket, [when(ALL, "IpAddress", "127.0.0.1")])
    await mirror(*route)
    await change(here, bucket, [when(WWW, "IpAddress", "127.0.0.1", "10.0.0.0/8")])
    await mirror(*route)
    assert await shown(minio, name) == {PAGE}
    await set_policy(here, bucket, HTML)
    message = (await mirror(*route, code=1))["errors"][0]["message"]
    policy = re.search(f"`aws s3api put-bucket-policy --bucket {name} --policy '(.*?)'`", message)[1]
    minio.s3.put_bucket_policy(Bucket=name, Policy=policy)
    await mirror(*route)
    assert PAGE in await shown(minio, name)


async def test_public_policy_arrives_although_minio_reorders_it_in_every_response(here, minio, bucket):
    name = minio.new_bucket()
    statement = named(name, allow("/www/*", *(f"/folder{number}/*" for number in range(12))))
    minio.s3.put_bucket_policy(Bucket=name, Policy=json.dumps({"Version": "2012-10-17", "Statement": [statement]}))
    minio.s3.put_object(Bucket=name, Key=PAGE, Body=b"page")
    for _ in range(2):
        await mirror(f"minio:{name}", f"here:{name}")
        assert await shown(here, name) == {PAGE}


async def test_grant_that_was_added_to_a_copied_acl_stays(here, there, bucket):
    await fill(here, bucket, "acl")
    await mirror(f"here:{bucket}", "there:")
    await publish(there, bucket, "{} get")
    await change(here, bucket, [])
    await obey(there, await mirror(f"here:{bucket}", "there:", code=1))
    await mirror(f"here:{bucket}", "there:")
    assert await opened(there, bucket, (PAGE, "?list-type=2")) == {PAGE}


async def test_statements_that_were_added_to_a_copied_policy_stay(here, there, bucket):
    await fill(here, bucket, [ALL])
    await mirror(f"here:{bucket}", "there:")
    await set_policy(there, bucket, ALL, WWW, deny("/hr/*"))
    await change(here, bucket, [allow("/new/*"), deny("/new/drafts/*")])
    await mirror(f"here:{bucket}", "there:")
    assert await shown(there, bucket) == {PAGE}
    assert (
        json.dumps(named(bucket, deny("/hr/*"))["Resource"])
        in (await there.s3.get_bucket_policy(Bucket=bucket))["Policy"]
    )


@pytest.mark.parametrize("is_own", [False, True])
async def test_wider_policy_of_unknown_origin_needs_a_decision(here, there, bucket, lose_state, is_own):
    await fill(here, bucket, [ALL])
    await mirror(f"here:{bucket}", "there:")
    lose_state()
    await set_policy(here, bucket, WWW)
    await here.write(bucket, "s")
    for _ in range(2):
        report = await mirror(f"here:{bucket}", "there:", code=1)
    assert await there.history(bucket) == ""
    await (mirror(f"here:{bucket}", "there:", "--skip-setting", "policy") if is_own else obey(there, report))
    await mirror(f"here:{bucket}", "there:")
    assert await shown(there, bucket) == ({PAGE, SURPLUS} if is_own else {PAGE})


async def test_copy_is_still_withdrawn_after_a_pass_that_could_not_read_it(here, there, bucket):
    async def hide(request, forward):
        return web.Response(status=403) if flags and "policy" in request.query else await forward()

    await fill(here, bucket, [ALL])
    async with link(there, hide) as url:
        for flags, access in (([], [ALL]), (["--no-settings"], [ALL]), ([], [])):
            await publish(here, bucket, access)
            await mirror(f"here:{bucket}", url, *flags)
    assert not await shown(there, bucket)


async def with_public_page(here, there, bucket, mode="on", access=()):
    await fill(here, bucket, access)
    await there.create(bucket)
    await operate(here, "acl", bucket, "on")
    await operate(there, "acl", bucket, mode)
    await here.s3.put_object_acl(Bucket=bucket, Key=PAGE, ACL="public-read")


@pytest.mark.parametrize("step", ["deny", "block", "rewrite"])
async def test_object_with_a_public_acl_stays_online(here, there, bucket, step):
    await with_public_page(here, there, bucket, access=[WWW] * (step == "rewrite"))
    async with never_closed(there, bucket) as url:
        await mirror(f"here:{bucket}", url)
        if step == "deny":
            await set_policy(here, bucket, deny("/hr/*"), ALL | {"Effect": "Deny", "Action": "s3:DeleteObject"})
        elif step == "block":
            await here.s3.put_public_access_block(
                Bucket=bucket, PublicAccessBlockConfiguration={"BlockPublicAcls": True}
            )
        else:
            await here.write(bucket, "a", PAGE)
        for _ in range(2):
            await mirror(f"here:{bucket}", url)


async def test_public_acl_that_the_operator_gave_a_copy_stays(here, there, bucket):
    await with_public_page(here, there, bucket)
    await mirror(f"here:{bucket}", "there:")
    await there.s3.put_object_acl(Bucket=bucket, Key=SURPLUS, ACL="public-read")
    await mirror(f"here:{bucket}", "there:", "--verify")
    assert await shown(there, bucket) == {PAGE, SURPLUS}


@pytest.mark.parametrize("cause", ["skipped deny", "mode of source", "mode of target"])
async def test_closing_an_object_with_a_public_acl_fails_with_a_cure(here, there, bucket, cause):
    route = f"here:{bucket}", "there:", *["--no-settings"] * (cause == "skipped deny")
    await with_public_page(here, there, bucket, "private-only" if cause == "mode of target" else "on", [WWW])
    await mirror(*route)
    if cause == "mode of source":
        await operate(here, "acl", bucket, "private-only")
    else:
        await set_policy(here, bucket, deny("/hr/*"))
    await mirror(*route, code=1)
    await obey(there, await mirror(*route, code=1))
    await mirror(*route)
    assert await shown(there, bucket) == {PAGE}


@pytest.mark.parametrize(("commit", "is_closed"), [("56bed286", False), ("a7452eb6", False), ("a7452eb6", True)])
async def test_first_pass_after_an_upgrade(here, there, bucket, tmp_path, commit, is_closed):
    route = f"here:{bucket}", "there:", "--state", tmp_path / "state"
    await fill(here, bucket, [LOCAL])
    await run_released(release(commit, tmp_path), "mirror", *route)
    await change(here, bucket, [TWO_RANGES])
    if is_closed:
        await run_released(release(commit, tmp_path), "mirror", *route)
        await mirror(*route, code=1)
        assert not await shown(there, bucket)
        await obey(there, await mirror(*route, code=1))
    await mirror(*route)
    assert PAGE in await shown(there, bucket)
    await set_policy(here, bucket)
    await mirror(*route)
    assert not await shown(there, bucket)


@pytest.mark.parametrize("is_opening", [True, False])
async def test_allow_that_a_block_suspends_does_not_vouch_for_one_in_force(here, there, bucket, is_opening):
    before, after = (ALL, LOCAL) if is_opening else (LOCAL, ALL)
    await fill(here, bucket, [before])
    await here.s3.put_public_access_block(Bucket=bucket, PublicAccessBlockConfiguration={"RestrictPublicBuckets": True})
    await mirror(f"here:{bucket}", "there:")
    assert await shown(there, bucket) == await shown(here, bucket)
    await change(here, bucket, [after])
    await mirror(f"here:{bucket}", "there:")
    assert not await shown(there, bucket)
    await mirror(f"here:{bucket}", "there:", "--delete")
    assert await shown(there, bucket) == await shown(here, bucket)


@pytest.mark.parametrize(("own", "is_undone"), [("{} get", True), ([WWW], True), ("acl", False)])
async def test_deny_that_closes_what_the_operator_has_opened_fails_one_pass(here, there, bucket, own, is_undone):
    route = f"here:{bucket}", "there:"
    await fill(here, bucket, [])
    await mirror(*route)
    await publish(there, bucket, own)
    await set_policy(here, bucket, deny("/www/drafts/*"))
    await mirror(*route)
    await set_policy(here, bucket, deny("/www/*"))
    report = await mirror(*route, code=1)
    assert PAGE not in await shown(there, bucket)
    if is_undone:
        await obey(there, report)
    await mirror(*route, *["--skip-setting", "policy"] * is_undone)
    assert (PAGE in await shown(there, bucket)) == is_undone
