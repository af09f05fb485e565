"""Searches through the native API, the client and the command."""

import asyncio
import json
import shlex

import pytest
import pytest_asyncio

from dynafs.api.keys import KeyGrant
from dynafs.cluster.replica import nominations
from dynafs.errors import ServerRefused
from dynafs.http.native import search
from tests.support.cli.in_process import dynafs
from tests.support.contract.policies import bucket_policy, document, on_path, statement
from tests.support.history import moment

pytestmark = pytest.mark.asyncio(loop_scope="module")
SIZES = {"a/1.pdf": 10, "a/b/2.PDF": 2000, "a/b/3 \n.txt": 30, "c/4.pdf": 400, "top.pdf": 5}


async def fill(user, bucket):
    for path, size_bytes in SIZES.items():
        await user.client.put(bucket, path, bytes(size_bytes), metadata={"Owner": path[0]})
        await user.http.put(f"/v1/tags/{bucket}/{path.replace('\n', '%0A')}", json={"tags": {"kind": path[-3:]}})


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def bucket(deployment):
    name = await deployment.bucket()
    await fill(deployment.admin, name)
    return name


@pytest.fixture(params=["whole", "row by row"])
def steps(request, monkeypatch):
    """Let every page end after one step of one row, as if the bucket were large."""
    if request.param != "whole":
        monkeypatch.setattr(nominations, "SLICE_ROWS", 1)
        monkeypatch.setattr(nominations, "STEP_ROWS", 1)
        monkeypatch.setattr(search, "PAGE_S", 0)


async def found(user, *place, **criteria):
    return [one.path async for one in user.client.find(*place, **criteria)]


async def test_conditions_order_and_limit(deployment, bucket, steps):
    one, two, three, four, top = SIZES
    for criteria, expected in (
        ({}, list(SIZES)),
        ({"name": "*.pdf"}, [one, four, top]),
        ({"name": "*.pdf", "ignore_case": True, "prefix": "a/"}, [one, two]),
        ({"larger": 10, "smaller": "2000"}, [three, four]),
        ({"newer": "1h", "limit": 2}, [one, two]),
        ({"older": "1h"}, []),
        ({"tags": {"kind": "pdf"}, "metadata": {"OWNER": "a"}}, [one]),
        ({"tags": {"kind": None, "other": None}}, []),
        ({"sort": "size", "limit": 2}, [two, four]),
        ({"sort": "size", "reverse": True}, [top, one, three, four, two]),
        ({"sort": "time", "limit": 2, "name": "?.*"}, [four, two]),
    ):
        assert await found(deployment.admin, bucket, **criteria) == expected, criteria


async def test_pages_report_progress_and_keep_their_limit(deployment, bucket, steps):
    pages = []
    await found(deployment.admin, bucket, name="none", on_page=pages.append)
    assert sum(page.searched for page in pages) == len(SIZES)
    body, paths = {"limit": 2, "cursor": ""}, []
    while body["cursor"] is not None:
        page = await (await deployment.admin.http.post(f"/v1/find/{bucket}", json=body)).json()
        assert len(page["files"]) <= 2
        body["cursor"], paths = page["cursor"], paths + [one["path"] for one in page["files"]]
    assert paths == list(SIZES)


async def test_without_a_bucket_it_covers_what_the_caller_may_list(deployment, bucket, steps):
    other, unlisted = await deployment.bucket(), await deployment.bucket()
    for name in other, unlisted:
        await deployment.admin.client.put(name, "x.pdf", bytes(100))
    user = await deployment.user(
        {f"{bucket}/a/b/": ["read"], f"{bucket}/c/": ["read"], other: ["read"], unlisted: ["get"]}
    )
    everything = [(one.bucket, one.path) async for one in user.client.find()]
    assert everything == sorted([(other, "x.pdf"), *((bucket, path) for path in list(SIZES)[1:4])])
    assert await found(user, sort="size", limit=3) == ["a/b/2.PDF", "c/4.pdf", "x.pdf"]
    assert await found(user, bucket, "c") == ["c/4.pdf"]
    for place in (bucket, "top"), (unlisted,):
        with pytest.raises(ServerRefused, match="permission"):
            await found(user, *place)


async def test_a_stranger_is_not_led_to_a_public_folder(deployment, session):
    bucket = await deployment.bucket()
    await fill(deployment.admin, bucket)
    await deployment.admin.client.allow_key("anonymous", KeyGrant(("read",), f"{bucket}/c/"))
    for body, status, count in (
        ({}, 401, 0),
        ({"prefix": "c/"}, 200, 1),
        ({"prefix": "c/", "tags": {"kind": None}}, 200, 0),
    ):
        response = await session.post(f"{deployment.url}/v1/find/{bucket}", json=body)
        assert (response.status, len((await response.json()).get("files", []))) == (status, count)


@pytest.mark.parametrize("deleted", [False, True])
async def test_tags_and_metadata_match_only_where_they_may_be_read(deployment, deleted):
    bucket = await deployment.bucket()
    await fill(deployment.admin, bucket)
    if deleted:
        await deployment.admin.client.delete_many(bucket, SIZES)
    user = await deployment.user({bucket: ["admin"]})

    async def both():
        by_tag = await found(user, bucket, tags={"kind": "pdf"}, deleted=deleted)
        return by_tag, await found(user, bucket, metadata={"owner": "c"}, deleted=deleted)

    assert await both() == (["a/1.pdf", "c/4.pdf", "top.pdf"], ["c/4.pdf"])
    async with bucket_policy(deployment, bucket, on_path("Deny", "s3:GetObjectTagging", bucket, "c/*")):
        assert await both() == (["a/1.pdf", "top.pdf"], ["c/4.pdf"])
    async with bucket_policy(deployment, bucket, on_path("Deny", "s3:GetObject", bucket, "c/*")):
        assert (await both())[1] == []
        assert [one.metadata async for one in user.client.find(bucket, "c/", deleted=deleted)] == [{}]


async def test_pages_do_not_depend_on_what_the_caller_may_not_read(deployment, bucket, monkeypatch):
    """With one nominee to a step, a hidden match would end a page."""
    monkeypatch.setattr(search, "PAGE_S", 0)
    monkeypatch.setattr(deployment.cluster.nodes["n1"].services.lister, "rows_max", 1)
    reads_one = statement("Allow", "s3:Get*", f"{bucket}/a/b/*")
    user = await deployment.user({}, policy=document(statement("Allow", "s3:ListBucket", bucket), reads_one))
    for field, name, right in ("tags", "kind", "pdf"), ("metadata", "owner", "c"):
        for order in {}, {"sort": "size", "limit": 1}:
            seen = {right: [], "wrong": []}
            for value, pages in seen.items():
                assert await found(user, bucket, **{field: {name: value}}, **order, on_page=pages.append) == []
            assert seen[right] == seen["wrong"]
    assert await found(user, bucket, tags={"kind": "PDF"}) == ["a/b/2.PDF"]


@pytest.mark.parametrize("is_versioned", [False, True])
async def test_deleted_objects_are_those_that_a_listing_has(deployment, steps, is_versioned):
    admin = deployment.admin
    bucket = await (deployment.versioned_bucket() if is_versioned else deployment.bucket())
    await fill(admin, bucket)
    await admin.client.delete(bucket, "c/4.pdf")
    between = await moment()
    await admin.client.delete_many(bucket, ["a/1.pdf", "a/b/2.PDF"])
    await admin.client.put(bucket, "a/b/2.PDF", b"back")
    for version in [one async for one in admin.client.list_versions(bucket, "top")]:
        await admin.client.purge(bucket, version.path, version.version_id)
    listed = [(one.path, one.version_id, one.ended) async for one in admin.client.list(bucket, deleted=True)]
    assert [(one.path, one.version_id, one.ended) async for one in admin.client.find(bucket, deleted=True)] == listed
    assert [path for path, *_ in listed] == ["a/1.pdf", "c/4.pdf", "top.pdf"]
    assert await found(admin, bucket, deleted=True, newer=between, larger=5) == ["a/1.pdf"]
    assert await found(admin, bucket, deleted=True, name="?.pdf", sort="time", limit=1) == ["a/1.pdf"]
    assert await found(admin, bucket) == ["a/b/2.PDF", "a/b/3 \n.txt"]
    # Without admin there is no trash, and a bucket without versions has no past.
    reader = await deployment.user({bucket: ["read"]})
    assert await found(reader, deleted=True) == (["a/1.pdf", "c/4.pdf"] if is_versioned else [])


async def test_of_siblings_the_listed_one_counts(deployment):
    admin, bucket = deployment.admin, await deployment.bucket("keep-both")
    for size_bytes in 100, 1:
        await admin.client.put(bucket, "twice", bytes(size_bytes))
    assert [one.siblings async for one in admin.client.find(bucket, smaller=50)] == [1]
    assert await found(admin, bucket, larger=50) == []


async def test_a_search_ends_with_its_client(deployment, bucket, monkeypatch):
    """Its steps find the same row for ever here, and the page has no time limit."""
    services, has_begun, has_ended = deployment.cluster.nodes["n1"].services, asyncio.Event(), asyncio.Event()
    step, response = services.search.step, search._Draft.response

    async def endless(scope, criteria, _after, count):
        has_begun.set()
        return (await step(scope, criteria, "", count))._replace(last="a")

    monkeypatch.setattr(search, "PAGE_S", 1e9)
    monkeypatch.setattr(services.search, "step", endless)
    monkeypatch.setattr(search._Draft, "response", lambda *given: has_ended.set() or response(*given))
    searching = asyncio.create_task(found(deployment.admin, bucket, name="none"))
    await has_begun.wait()
    searching.cancel()
    await asyncio.wait_for(has_ended.wait(), 30)


@pytest.mark.parametrize(
    "body", [{"cursor": "x"}, {"name": "x" * 1025}, {"larger": 1}, {"reverse": True}, {"limit": 0}, {"sort": "name"}]
)
async def test_a_bad_search_is_refused(deployment, bucket, body):
    assert (await deployment.admin.http.post(f"/v1/find/{bucket}", json=body)).status == 400


async def test_the_command(deployment, bucket, steps):
    async def run(*words):
        return await dynafs(*words, "--token", deployment.admin.token, url=deployment.url)

    code, out, _ = await run("find", bucket, "--sort", "size", "--limit", 1, "--larger", "1K", "--newer", "1h")
    assert (code, out.split()[2:]) == (0, ["2.0", "KiB", f"{bucket}/a/b/2.PDF"])
    assert await run("find", f"{bucket}/a/", "--tag", "kind=txt", "-0") == (0, f"{bucket}/a/b/3 \n.txt\0", "")
    _, out, _ = await run("find", bucket, "--metadata", "owner=t", "--json")
    assert [(one["bucket"], one["path"], one["size_bytes"]) for one in json.loads(out)] == [(bucket, "top.pdf", 5)]
    assert await run("find", bucket, "--name", "none", "-0") == (0, "", "")
    assert [(await run("find", target))[0] for target in ("missing", "")] == [1, 2]
    for wrong in (
        ("--name", ""),
        ("--larger", "big"),
        ("--older", "soon"),
        ("--tag", "=x"),
        ("--reverse",),
        ("-0", "--json"),
    ):
        assert (await run("find", bucket, *wrong))[:2] == (2, ""), wrong


async def test_the_name_of_a_folder_leads_to_a_search_that_finds_its_objects(deployment, bucket):
    async def run(*words):
        return await dynafs("find", bucket, *words, "--token", deployment.admin.token, url=deployment.url)

    for name, count in ("a", 3), ("[ab]/", 3), ("b", 2):
        code, out, err = await run("--name", name)
        assert (code, out) == (0, "")
        code, out, err = await run(*shlex.split(err)[-2:])
        assert (code, len(out.splitlines()), err) == (0, count, "")
    assert (await run("--name", "top.pdf"))[2] == ""
    assert await run("--name", "**/none/**") == (0, "", "")


async def test_a_pattern_in_place_of_a_prefix_leads_to_a_search_that_works(deployment, bucket):
    for command, pattern, expected in ("ls", "*.pdf", "top"), ("ls", "a/*/2.*", "2.PDF"), ("find", "c/?.pdf", "4.pdf"):
        code, out, err = await dynafs(
            command, f"{bucket}/{pattern}", "--token", deployment.admin.token, url=deployment.url
        )
        assert (code, out) == (2, "")
        words = [word.strip("'") for word in err.partition(": dynafs ")[2].split()]
        assert expected in (await dynafs(*words, "--token", deployment.admin.token, url=deployment.url))[1]
    assert await dynafs("ls", f"{bucket}/none", "--token", deployment.admin.token, url=deployment.url) == (0, "", "")
