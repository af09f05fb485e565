"""A pass shows visitors nothing that the source has not shown them, and keeps open what the source does."""

import json
import time
from contextlib import asynccontextmanager

import pytest
from aiohttp import web

from tests.support.local_cluster import shares_cluster
from tests.support.mirror.settings import block, notes, publish
from tests.support.mirror.sites import changes, link, mirror
from tests.support.mirror.visibility import after_the_listing, anonymous, close, services, with_acls
from tests.support.public_sites import allow, deny, set_policy

pytestmark = shares_cluster
both_ways = pytest.mark.parametrize("way", ["policy", "acl"])


async def effects(store, bucket):
    text = (await store.s3.get_bucket_policy(Bucket=bucket))["Policy"]
    return [one["Effect"] for one in json.loads(text)["Statement"]]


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


@pytest.mark.parametrize(
    ("source", "right", "status"),
    [("current", "list", 403), ("current", "read", 200), ("0.9.0", "list", 403), ("0.9.0", "read", 200),
     ("other", "list", 403)],
)  # fmt: skip
async def test_listing_does_not_become_reading(here, there, bucket, source, right, status):
    async def disguise(request, forward):
        response = await forward()
        if "acl" in request.query and source != "current":
            response.headers.pop("X-Dynafs-Public-Reads", None)
            response.body = response.body.replace(b"dynafs", b"other") if source == "other" else response.body
        return response

    await here.create(bucket)
    await here.write(bucket, "a")
    await services(here).public_access.replace(bucket, (right,))
    async with link(here, disguise) as url:
        noted = notes(await mirror(f"{url}/{bucket}", "there:"))
        assert await anonymous(there, f"{bucket}/k") == status
        assert (f"key allow anonymous {bucket} list" in noted) == (right == "list")
        await services(there).public_access.replace(bucket, (right,))
        report = await mirror(f"{url}/{bucket}", "there:", "--delete")
    assert (changes(report), "acl" in notes(report), "visitors" in notes(report)) == ({}, False, False)


@both_ways
async def test_deleted_objects_are_not_published(here, there, bucket, way):
    await here.create(bucket)
    for key in ("k", "secret"):
        await here.write(bucket, "a", key)
    await mirror(f"here:{bucket}", "there:")
    await here.write(bucket, "-", "secret")
    await publish(here, bucket, way)
    for flags in (["--dry-run"], []):
        assert f"put-bucket-{way}" in notes(await mirror(f"here:{bucket}", "there:", *flags))
    assert await anonymous(there, f"{bucket}/secret") == 403
    await mirror(f"here:{bucket}", "there:", "--delete")
    assert await anonymous(there, f"{bucket}/k") == 200


@pytest.mark.parametrize("denying_side", ["source", "target"])
async def test_copied_allow_is_withdrawn_and_the_deny_stays(here, there, bucket, denying_side):
    await here.create(bucket)
    await set_policy(here, bucket, allow("/*"), *[deny("/hr/*")] * (denying_side == "source"))
    await mirror(f"here:{bucket}", "there:")
    await set_policy(there, bucket, allow("/*"), deny("/hr/*"))
    await set_policy(here, bucket)
    await here.write(bucket, "a")
    for flags, left in ((["--dry-run"], ["Allow", "Deny"]), ([], ["Deny"])):
        assert changes(await mirror(f"here:{bucket}", "there:", *flags)) == {"copied": 1, "settings": 1}
        assert await effects(there, bucket) == left
    await publish(here, bucket, "policy")
    await mirror(f"here:{bucket}", "there:")
    assert await effects(there, bucket) == (["Allow"] if denying_side == "source" else ["Deny"])


@pytest.mark.parametrize(
    ("closing", "way"),
    [
        pytest.param(closing, way, marks=[pytest.mark.everyday] if way == everyday_way else [])
        for closing, everyday_way in (("close", "acl"), ("deny", "policy"), ("block", "acl"))
        for way in ("policy", "acl")
    ],
)
async def test_target_closes_before_the_first_copy(here, there, bucket, way, closing):
    await here.create(bucket)
    await publish(here, bucket, way)
    async with visited(there, f"{bucket}/k") as (url, statuses):
        await mirror(f"here:{bucket}", url)
        if closing == "deny":
            await set_policy(here, bucket, deny("/k"), *[allow("/*")] * (way == "policy"))
        elif closing == "block":
            await block(here, bucket, {"RestrictPublicBuckets": True, "IgnorePublicAcls": True})
        else:
            await close(here, bucket)
        await here.write(bucket, "a")
        await mirror(f"here:{bucket}", url)
        assert changes(await mirror(f"here:{bucket}", url)) == {}
    assert (200 in statuses, await there.history(bucket)) == (False, "a")


async def test_copies_wait_until_all_nodes_follow_the_closing(here, there, bucket, monkeypatch):
    times_s = {}

    async def note_time(request, forward):
        times_s[request.method, request.raw_path] = time.monotonic()
        return await forward()

    monkeypatch.setattr("dynafs.mirror.settings.visitors.CLOSING_S", 0.3)
    await here.create(bucket)
    await publish(here, bucket, "acl")
    async with link(there, note_time) as url:
        await mirror(f"here:{bucket}", url)
        await close(here, bucket)
        await here.write(bucket, "a")
        await mirror(f"here:{bucket}", url)
    assert times_s["PUT", f"/{bucket}/k"] - times_s["PUT", f"/{bucket}?acl"] >= 0.3


async def test_what_stays_public_on_the_source_never_closes(here, there, bucket):
    await here.create(bucket)
    for key in ("www/k", "surplus"):
        await here.write(bucket, "a", key)
    await set_policy(here, bucket, allow("/*"))
    async with visited(there, f"{bucket}/www/k") as (url, statuses):
        await mirror(f"here:{bucket}", url)
        statuses.clear()
        await here.write(bucket, "-", "surplus")
        for statements in ([allow("/*"), deny("/hr/*")], [allow("/www/*", "/a/*")], [allow("/www/*", "/b/*")]):
            await set_policy(here, bucket, *statements)
            await mirror(f"here:{bucket}", url)
    assert (statuses, await anonymous(there, f"{bucket}/surplus")) == ({200}, 403)


@both_ways
@pytest.mark.parametrize("flags", [[], ["--no-settings"]])
async def test_nothing_is_copied_if_the_target_cannot_be_closed(here, there, bucket, way, flags):
    refused = []

    async def refuse(request, forward):
        is_refused = request.method != "GET" and request.query_string in refused
        return web.Response(status=403) if is_refused else await forward()

    await here.create(bucket)
    await publish(here, bucket, way)
    async with link(there, refuse) as url:
        await mirror(f"here:{bucket}", url)
        refused.append(way)
        await mirror(f"here:{bucket}", url, *flags)
        await (set_policy(here, bucket) if way == "policy" else close(here, bucket))
        await here.write(bucket, "a")
        assert "nothing was copied" in str((await mirror(f"here:{bucket}", url, *flags, code=1))["errors"])
        assert await there.history(bucket) == ""
        await close(there, bucket)
        await mirror(f"here:{bucket}", url, "--no-settings")


async def test_object_that_is_replaced_after_closing_during_a_pass_waits(here, there, bucket):
    async def close_and_replace(request, forward):
        if request.path.endswith("/k") and not request.query and await here.history(bucket) == "a":
            await close(here, bucket)
            await here.write(bucket, "s")
        return await forward()

    await here.create(bucket)
    await publish(here, bucket, "policy")
    async with link(here, close_and_replace) as url:
        await mirror(f"{url}/{bucket}", "there:")
        await here.write(bucket, "a")
        await mirror(f"{url}/{bucket}", "there:", code=1)
    assert await there.history(bucket) == ""


async def test_source_that_is_cleaned_and_opened_during_a_pass_waits(here, there, bucket):
    async def clean_and_open():
        await here.write(bucket, "-")
        await publish(here, bucket, "policy")

    await here.create(bucket, versioned=True)
    await here.write(bucket, "s")
    async with link(here, after_the_listing([clean_and_open])) as url:
        await mirror(f"{url}/{bucket}", "there:")
    assert await anonymous(there, f"{bucket}/k") == 403


@pytest.mark.parametrize("has_copy", [False, True])
async def test_old_version_gets_public_read_only_once_its_copy_is_old(here, there, bucket, has_copy):
    await with_acls(here, bucket, "private-only", versioned=True)
    await with_acls(there, bucket)
    await here.write(bucket, "s", ACL="public-read")
    async with visited(there, f"{bucket}/k") as (url, statuses):
        if has_copy:
            await mirror(f"here:{bucket}", url)
        await here.write(bucket, "-")
        await services(here).file_acls.set(bucket, "on")
        await mirror(f"here:{bucket}", url)
        assert changes(await mirror(f"here:{bucket}", url, "--verify")) == {}
    assert 200 not in statuses


@pytest.mark.parametrize("way", ["policy", "acl", "grant"])
async def test_public_access_of_the_target_stays_with_a_warning(here, there, bucket, way):
    for store in (here, there):
        await store.create(bucket)
    await here.write(bucket, "a", "p/k")
    await (services(there).public_access.replace(bucket, ("get",)) if way == "grant" else publish(there, bucket, way))
    for source in (bucket, f"{bucket}/p"):
        assert "visitors may read" in notes(await mirror(f"here:{source}", "there:"))
    assert await anonymous(there, f"{bucket}/p/k") == 200


async def test_a_copy_in_minio_narrows_and_closes(here, minio, bucket):
    name = minio.bucket_name()
    await here.create(bucket)
    for key in ("www/k", "k"):
        await here.write(bucket, "a", key)
    for path, expected in (("/*", [200, 200]), ("/www/*", [200, 403]), ("", [403, 403])):
        await (set_policy(here, bucket, allow(path)) if path else close(here, bucket))
        await mirror(f"here:{bucket}", f"minio:{name}", code=0 if path else 1)  # it lacks aws:PrincipalType
        assert [await anonymous(minio, f"{name}/{key}") for key in ("www/k", "k")] == expected
