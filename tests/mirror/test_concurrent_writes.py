"""A mirror deletes only what it has listed, although clients write to the target during a pass."""

import pytest
from aiohttp import web

from tests.support.mirror.sites import link, mirror

pytestmark = pytest.mark.asyncio(loop_scope="module")


def has_conditions(request):
    return "If-Match" in request.headers or "If-None-Match" in request.headers


async def surplus_file(here, there, bucket, target):
    """Only the target has k, as a null version."""
    await here.create(bucket, versioned=target == "suspended")
    await there.create(bucket)
    await there.write(bucket, "a")
    if target != "plain":
        await there.versioning(bucket, "Enabled")


@pytest.mark.parametrize("target", ["plain", "versioned", "suspended"])
async def test_file_replaced_just_before_its_delete_stays(here, there, bucket, target):
    await surplus_file(here, there, bucket, target)
    written = []

    async def write_first(request, forward):
        if request.method == "DELETE" and not written:
            if target == "suspended":
                await there.versioning(bucket, "Suspended")
            written.append(await there.write(bucket, "b"))
        return await forward()

    async with link(there, write_first) as url:
        report = await mirror(f"here:{bucket}", url, "--delete", "--force", code=1)
    assert (await there.history(bucket))[-1:] == "b"
    assert report["counts"]["deleted"] == 0
    assert "not deleted" in report["errors"][0]["message"]
    assert report["last_complete_pass"]


@pytest.mark.parametrize("is_replaced", [False, True])
async def test_target_without_conditional_deletes_is_asked_again(here, there, bucket, is_replaced):
    await surplus_file(here, there, bucket, "plain")

    async def write_meanwhile(request, forward):
        if request.method == "HEAD" and is_replaced:  # both listings are complete
            await there.write(bucket, "b")
        return await forward()

    async def refuse_conditions(request, forward):
        return web.Response(status=501) if has_conditions(request) else await forward()

    async with link(here, write_meanwhile) as source, link(there, refuse_conditions) as target:
        await mirror(f"{source}/{bucket}", target, "--delete", "--force", code=int(is_replaced))
    assert await there.history(bucket) == ("b" if is_replaced else "")


@pytest.mark.parametrize(("method", "steps"), [("PUT", "b"), ("DELETE", "-")])
async def test_write_just_before_a_copy_or_a_marker_is_not_hidden_unseen(here, there, bucket, method, steps):
    await here.create(bucket, versioned=True)
    await here.write(bucket, "a")
    await mirror(f"here:{bucket}", "there:")
    await here.write(bucket, steps)
    written = []

    async def write_first(request, forward):
        if request.method == method and request.path.endswith("/k") and not written:
            written.append(await there.write(bucket, "x"))
        return await forward()

    async with link(there, write_first) as url:
        report = await mirror(f"here:{bucket}", url, code=1)
    assert "the target has a newer version" in str(report)
    assert await there.history(bucket) == "ax"


@pytest.mark.parametrize("target", ["plain", "versioned"])
async def test_file_deleted_just_before_its_delete_fails_no_pass(here, there, bucket, target):
    await surplus_file(here, there, bucket, target)

    async def delete_first(request, forward):
        if request.method == "DELETE":
            await there.write(bucket, "-")
        return await forward()

    async with link(there, delete_first) as url:
        await mirror(f"here:{bucket}", url, "--delete", "--force")
    assert await there.history(bucket) == ("a-" if target == "versioned" else "")


async def test_marker_added_just_before_its_copy_fails_no_pass(here, there, bucket):
    await here.create(bucket, versioned=True)
    await here.write(bucket, "a")
    await mirror(f"here:{bucket}", "there:")
    await here.write(bucket, "-")

    async def delete_first(request, forward):
        if request.method == "DELETE":
            await there.write(bucket, "-")
        return await forward()

    async with link(there, delete_first) as url:
        await mirror(f"here:{bucket}", url)
    assert await there.history(bucket) == "a-"
