"""A mirror whose process is killed, or whose requests fail."""

import asyncio
import re
import sys
from contextlib import asynccontextmanager
from itertools import count

import pytest
from aiohttp import ClientSession, web

from tests.support.mirror.sites import MIB, Site, changes, link, mirror
from tests.support.ports import free_port
from tests.support.s3.servers import SECRET

pytestmark = pytest.mark.asyncio(loop_scope="module")


def adds_version(request):
    is_complete = request.method == "POST" and "uploadId" in request.query
    return is_complete or (request.method in ("PUT", "DELETE") and request.path.count("/") > 1 and not request.query)


@asynccontextmanager
async def killed_at_the_end(*arguments):
    command = (sys.executable, "-m", "dynafs", "mirror", *map(str, arguments))
    process = await asyncio.create_subprocess_exec(*command, stdout=asyncio.subprocess.PIPE)
    try:
        yield process
    finally:
        process.kill()
        await process.communicate()


@pytest.mark.parametrize("has_state", [True, False])
async def test_kill_leaves_no_duplicate_and_no_upload(here, there, bucket, lose_state, has_state):
    await here.create(bucket, versioned=True)
    await here.write(bucket, "aaaa-b")
    await here.multipart(bucket, "big +", b"a" * 5 * MIB, b"b")
    writes, stuck, killed = count(1), asyncio.Semaphore(0), asyncio.Event()

    async def hold_responses(request, forward):
        response = await forward()
        if request.query.get("partNumber") == "1" or (adds_version(request) and next(writes) == 3):
            stuck.release()
            await killed.wait()
        return response

    async with link(there, hold_responses) as url:
        async with killed_at_the_end(f"here:{bucket}", url):
            for _ in range(2):
                await stuck.acquire()
            assert "another process" in str(await mirror(f"here:{bucket}", url, code=2))
        killed.set()
        assert (await there.history(bucket), await there.uploads(bucket)) == ("aaa", ["big +"])
        await there.s3.create_multipart_upload(Bucket=bucket, Key="big + of a client")
        if has_state:  # then the upload is found even if its file is no longer to be copied
            big = await here.s3.head_object(Bucket=bucket, Key="big +")
            await here.s3.delete_object(Bucket=bucket, Key="big +", VersionId=big["VersionId"])
        else:
            lose_state()
        await mirror(f"here:{bucket}", url)
    assert await there.contents(bucket) == await here.contents(bucket)
    assert await there.uploads(bucket) == ["big + of a client"]


@pytest.mark.parametrize("takes_conditions", [True, False])
async def test_lost_responses_add_no_version(here, there, bucket, takes_conditions):
    await here.create(bucket, versioned=True)
    await here.write(bucket, "aa--aa")
    await here.multipart(bucket, "k", b"m")

    async def lose(request, forward):
        if not takes_conditions and ("If-Match" in request.headers or "If-None-Match" in request.headers):
            return web.Response(status=501)
        response = await forward()
        return web.Response(status=503) if adds_version(request) else response

    async with link(there, lose) as url:
        await mirror(f"here:{bucket}", url)
    assert (await there.history(bucket), await there.uploads(bucket)) == ("aa--aam", [])


async def test_write_that_arrives_after_its_retry_adds_no_version(here, there, bucket):
    await here.create(bucket, versioned=True)
    await here.write(bucket, "ab")
    delayed = []

    async def delay(request, forward):
        if adds_version(request) and not delayed:
            delayed.append(forward)
            return web.Response(status=504)
        return await forward()

    async with link(there, delay) as url:
        await mirror(f"here:{bucket}", url)
        await delayed[0]()
    assert await there.history(bucket) == "ab"


@pytest.mark.parametrize(
    ("status", "body"),
    [
        (500, ""),
        (403, ""),
        (200, "<html>Welcome</html>"),
        (200, "<ListBucketResult><IsTruncated>false</IsTruncated><Cont"),
        (200, "<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>"),
        (200, "<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>"),
    ],
)
async def test_bad_listing_deletes_nothing(here, there, bucket, status, body):
    for store, name in ((here, bucket), (there, f"{bucket}-copy")):
        await store.create(name)
        await store.write(name, "a")

    async def spoil(request, forward):
        return web.Response(status=status, text=body) if "list-type" in request.query else await forward()

    async with link(here, spoil) as url:
        await mirror(f"{url}/{bucket}", f"there:{bucket}-copy", "--delete", "--force", code=1)
    assert await there.history(f"{bucket}-copy") == "a"


async def test_listings_in_any_order_and_without_metadata(here, there, bucket):
    await here.create(bucket)

    async def shuffle(request, forward):
        if "metadata" in request.query:
            return web.Response(status=400)
        response = await forward()
        entries = re.findall(rb"<Contents>.*?</Contents>", response.body)
        response.body = response.body.replace(b"".join(entries), b"".join(reversed(entries)))
        return response

    for key in ("a-", "a/b", "a0"):
        await here.write(bucket, "x", key)
    async with link(here, shuffle) as url:
        await mirror(f"{url}/{bucket}", "there:")
        await here.s3.put_object_tagging(Bucket=bucket, Key="a0", Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
        assert changes(await mirror(f"{url}/{bucket}", "there:", "--delete")) == {"updated": 1}


async def test_damage_on_the_way_is_not_stored_and_verify_finds_later_damage(here, there, bucket):
    await here.create(bucket)
    await here.write(bucket, "a")
    # Without a stored checksum, only the ETags of the parts can show the damage.
    plain = Site(here.server, here.server.connect("tester", SECRET, request_checksum_calculation="when_required"))
    await plain.multipart(bucket, "parts", bytes(5 * MIB), b"a")

    async def damage(request, forward):
        response = await (forward(b"x") if await request.read() == b"a" else forward())
        response.body = re.sub(rb"a\Z", b"x", response.body)
        return response

    async with link(there, damage) as url:
        assert (await mirror(f"here:{bucket}", url, code=1))["last_complete_pass"] is None
        assert (await there.contents(bucket), await there.uploads(bucket)) == ({}, [])
        await mirror(f"here:{bucket}", "there:", "--verify", "--dry-run", code=1)
        await mirror(f"here:{bucket}", "there:")
        report = await mirror(f"here:{bucket}", url, "--verify", "--dry-run", code=1)
    assert str(report["errors"]).count("differs in: contents") == 2


async def test_truncated_download_is_not_stored(here, there, bucket):
    await here.create(bucket)
    await here.write(bucket, ["abc"])

    async def truncate(request, forward):
        response = await forward()
        if response.body != b"abc":
            return response
        cut = web.StreamResponse(headers={**response.headers, "Content-Length": "3"})
        await cut.prepare(request)
        await cut.write(b"ab")
        request.transport.close()
        return cut

    async with link(here, truncate) as url:
        assert "source: the response ended early" in str(await mirror(f"{url}/{bucket}", "there:", code=1))
    assert await there.contents(bucket) == {}


async def test_watch_outlives_errors_and_exposes_the_last_complete_pass(here, there, bucket, tmp_path):
    address, file = f"127.0.0.1:{free_port()}", tmp_path / "metrics/mirror.prom"
    file.parent.mkdir()
    flags = ("--watch", "--interval", "1s", "--metrics-listen", address, "--metrics-file", file)
    async with killed_at_the_end(f"here:{bucket}", "there:", *flags) as process, ClientSession() as session:
        await process.stdout.readuntil(b"last complete pass: none")
        await here.create(bucket)
        await process.stdout.readuntil(b"last complete pass: 2")
        async with session.get(f"http://{address}/metrics") as response:
            for text in (await response.text(), file.read_text()):
                assert float(re.search(r"last_complete_timestamp_seconds\{.*\} (\S+)", text)[1]) > 0
        file.parent.rename(tmp_path / "unmounted")
        for _ in range(2):
            await process.stdout.readuntil(b"last complete pass: 2")


async def test_source_that_serves_another_object_than_it_has_listed(here, there, bucket):
    async def replaced(request, forward):
        response = await forward()
        if request.path.endswith("/k"):
            response.headers["ETag"] = '"another"'
        return response

    await here.create(bucket)
    await here.write(bucket, "a")
    async with link(here, replaced) as url:
        assert "keeps changing" in str(await mirror(f"{url}/{bucket}", "there:", code=1))
    assert await there.history(bucket) == ""


async def test_target_with_etags_of_its_own_is_reported(here, there, bucket):
    async def renamed(request, forward):
        response = await forward()
        if adds_version(request):
            response.headers["ETag"] = '"another"'
        return response

    await here.create(bucket)
    await here.write(bucket, "a")
    async with link(there, renamed) as url:
        assert "an ETag that the target computes differently" in str(await mirror(f"here:{bucket}", url))
