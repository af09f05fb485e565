"""Mirrors to and from mocks of Backblaze B2, Cloudflare R2 and Google Cloud Storage."""

import gzip
import random
from contextlib import asynccontextmanager
from functools import partial
from time import monotonic

import pytest

from tests.mirror.reports import errors, later_passes
from tests.support.local_cluster import shares_cluster
from tests.support.mirror.providers import Backblaze, Google, Hosted, Reordering, unpacking
from tests.support.mirror.sites import MIB, changes, link, mirror

pytestmark = shares_cluster

PACKED = gzip.compress(b"text " * 100)
GZIP = {"ContentEncoding": "gzip", "ContentType": "text/plain"}


@pytest.fixture
def hosted(here, there, bucket):
    """Return a function that serves a mock, and yields its location. The node `here` gets a versioned bucket too."""

    @asynccontextmanager
    async def serve(mock):
        await here.create(bucket, versioned=True)
        await there.create(f"{bucket}-hosted", versioned=True)
        async with link(there, mock) as url:
            yield f"{url}/{bucket}-hosted"

    return serve


class VersionsFirst(Hosted):
    def arranged(self, page):
        return sorted(page, key=lambda one: one.body is None)


async def test_backup_with_regrouped_markers_is_complete_and_loses_nothing(here, bucket, hosted, lose_state):
    async with hosted(store := Backblaze()) as location:
        await here.write(bucket, "a-bc")
        await mirror(f"here:{bucket}", location)
        before = list(store.keys["k"])
        assert changes(await mirror(f"here:{bucket}", location, "--delete", "--force")) == {}
        await later_passes(lose_state, f"here:{bucket}", location)
        assert (store.history(), store.keys["k"]) == ("a-bc", before)
        await here.purge(bucket, (await here.s3.list_object_versions(Bucket=bucket))["DeleteMarkers"][0]["VersionId"])
        assert changes(await mirror(f"here:{bucket}", location, "--delete")) == {"deleted": 1}
    assert store.history() == "abc"


@pytest.mark.parametrize("kind", [Backblaze, VersionsFirst])
@pytest.mark.parametrize(("step_s", "page_size"), [(0, 1000), (5, 1000), (0, 3)])
async def test_restore_keeps_the_order_of_regrouped_markers(here, bucket, hosted, kind, step_s, page_size):
    histories = {"k": "a-bc", "k2": "a-b-", "l": "ab-c-d", "m": "ab-c", "n": "a--b"}
    async with hosted(store := kind(page_size)) as location:
        for key, steps in histories.items():
            store.write(steps, key, step_s)
        await mirror(location, f"here:{bucket}")
        assert changes(await mirror(location, f"here:{bucket}", "--delete")) == {}
    assert {key: await here.history(bucket, key) for key in histories} == histories


@pytest.mark.parametrize("is_source", [False, True])
async def test_order_that_cannot_be_established_changes_nothing(here, bucket, hosted, is_source):
    async with hosted(store := Backblaze()) as location:
        store.limit = lambda _: 1000
        store.write("a-bc")
        await here.write(bucket, "a-bc")
        sides = (location, f"here:{bucket}") if is_source else (f"here:{bucket}", location)
        report = await mirror(*sides, "--delete", "--force", code=1)
    assert "does not show the order" in errors(report)["k"]
    assert (changes(report), store.history(), await here.history(bucket)) == ({}, "a-bc", "a-bc")


async def test_listing_in_order_is_read_once(here, bucket, hosted):
    async with hosted(store := Hosted()) as location:
        store.write("a-bc")
        store.write("ab-", "l")
        store.write("a--", "m", step_s=1)
        await mirror(location, f"here:{bucket}", "--no-settings")
    assert store.listings == 1


@pytest.mark.parametrize("steps", ["ab", "a-", "a-b"])
async def test_writes_that_the_target_reorders_are_repeated_and_spaced(here, bucket, hosted, lose_state, steps):
    async with hosted(store := Reordering()) as location:
        await here.write(bucket, steps)
        await mirror(f"here:{bucket}", location)
        assert store.history() == steps[1] + steps
        await later_passes(lose_state, f"here:{bucket}", location)
        assert changes(await mirror(f"here:{bucket}", location, "--delete")) == {"deleted": 1}
    assert store.history() == steps


async def test_target_that_keeps_the_old_version_current_is_an_error(here, bucket, hosted):
    async with hosted(store := Reordering()) as location:
        store.window_s = 3600
        await here.write(bucket, "ab")
        assert "keeps an older one current" in errors(await mirror(f"here:{bucket}", location, code=1))["k"]


async def test_writes_that_are_reordered_later_fail_the_pass_and_the_next_repairs_them(here, bucket, hosted):
    store = Backblaze()

    async def reorder_once(request, forward):
        if "versions" in request.query and store.history() == "ab":
            store.keys["k"].reverse()
        return await store(request, forward)

    async with hosted(reorder_once) as location:
        await here.write(bucket, "ab")
        assert "is not current" in errors(await mirror(f"here:{bucket}", location, code=1))["k"]
        await mirror(f"here:{bucket}", location)
    assert store.history() == "bab"


async def test_target_that_keeps_the_order_gets_no_pauses(here, bucket, hosted):
    async with hosted(store := Hosted()) as location:
        await here.write(bucket, "ab-" * 10)
        started_s = monotonic()
        await mirror(f"here:{bucket}", location)
    assert (store.history(), monotonic() - started_s < 29) == ("ab-" * 10, True)


@pytest.mark.parametrize("versioned", [False, True])
@pytest.mark.parametrize("form", [{}, {"has_length": False}, {"has_length": False, "weakens_etag": False}])
async def test_gzip_object_goes_to_a_store_that_unpacks_it_and_back(here, there, bucket, lose_state, versioned, form):
    await here.create(bucket, versioned=versioned)
    await here.write(bucket, [PACKED], **GZIP)
    async with link(there, partial(unpacking, **form)) as url:
        assert (await mirror(f"here:{bucket}", url, "--verify"))["notes"] == []
        await later_passes(lose_state, f"here:{bucket}", url)
        await mirror(f"{url}/{bucket}", f"here:{bucket}-back", "--verify")
    assert await here.contents(f"{bucket}-back") == await here.contents(bucket)


async def test_gzip_object_keeps_its_parts(here, there, bucket):
    packed = gzip.compress(random.Random(0).randbytes(5 * MIB), 1)
    await here.create(bucket)
    await here.multipart(bucket, "k", packed[: 5 * MIB], packed[5 * MIB :], **GZIP)
    async with link(here, unpacking) as url:
        await mirror(f"{url}/{bucket}", "there:", "--verify")
    assert await there.contents(bucket) == await here.contents(bucket)


@pytest.mark.parametrize("versioned", [False, True])
@pytest.mark.parametrize("weakens_etag", [False, True])
async def test_object_that_always_arrives_unpacked_is_an_error(here, there, bucket, versioned, weakens_etag):
    await here.create(bucket, versioned=versioned)
    await here.write(bucket, [PACKED], **GZIP)
    async with link(here, partial(unpacking, obeys_client=False, weakens_etag=weakens_etag)) as url:
        assert "unpacking" in errors(await mirror(f"{url}/{bucket}", "there:", code=1))["k"]
    assert await there.contents(bucket) == {}


async def test_proxy_that_packs_on_request_is_not_asked_to(here, there, bucket):
    accepted = set()

    async def record(request, forward):
        accepted.add(request.headers.get("Accept-Encoding"))
        return await forward()

    await here.create(bucket)
    await here.write(bucket, "a")
    await here.write(bucket, [PACKED], "packed", **GZIP)
    async with link(here, record) as url:
        await mirror(f"{url}/{bucket}", "there:", "--verify")
    assert (accepted, await there.contents(bucket)) == ({"identity"}, await here.contents(bucket))


@pytest.mark.parametrize("next_tags", [Google.NEXT_TAGS, Google.NEXT_TAGS[:1]])
async def test_restore_from_generations_gets_every_page_in_order(here, bucket, hosted, next_tags):
    histories = {"k": "abcd", "l": "a", "m": "abc-", "n": "a-"}
    async with hosted(store := Google(page_size=3)) as location:
        store.NEXT_TAGS = next_tags
        for key, steps in histories.items():
            store.write(steps, key)
        await mirror(location, f"here:{bucket}")
        assert changes(await mirror(location, f"here:{bucket}", "--delete", "--verify")) == {}
    assert {key: await here.history(bucket, key) for key in histories} == histories


@pytest.mark.parametrize("step_s", [0, 1])
async def test_deleted_object_without_a_marker_needs_numbers_or_times_for_its_order(here, bucket, hosted, step_s):
    async with hosted(store := Google()) as location:
        store.write("ab-", step_s=step_s)
        for one in store.keys["k"]:
            one.id = f"v{one.id}"
        await mirror(location, f"here:{bucket}", code=int(not step_s))
    assert await here.history(bucket) == ("ab-" if step_s else "")


async def test_backup_to_generations(here, bucket, hosted, lose_state):
    async with hosted(store := Google(page_size=2)) as location:
        await here.write(bucket, "abc")
        await here.write(bucket, "a-", "l")
        await mirror(f"here:{bucket}", location)
        await later_passes(lose_state, f"here:{bucket}", location)
        assert (store.history(), store.history("l")) == ("abc", "a-")
        await here.purge(bucket, (await here.s3.list_object_versions(Bucket=bucket))["Versions"][1]["VersionId"])
        store.write("-")
        await mirror(f"here:{bucket}", location, "--delete")
    assert store.history() == "ac-c"


async def test_store_that_sends_another_version_is_an_error(here, bucket, hosted):
    async with hosted(store := Hosted()) as location:
        store.ID_PARAMETER = "ignored"
        store.write("ab")
        assert "in place of" in str(errors(await mirror(location, f"here:{bucket}", code=1)))
    assert await here.history(bucket) == "b"


@pytest.mark.parametrize("fault", ["no marker", "circle"])
async def test_listing_that_cannot_be_continued_is_an_error(here, bucket, hosted, fault):
    async with hosted(store := Google(page_size=1)) as location:
        for key in "klm":
            store.write("a", key)
            await here.write(bucket, "a", key)
        if fault == "circle":
            listing = store.listing
            store.listing = lambda query: listing({"max-keys": 1} if query.get("key-marker") == "l" else query)
        else:
            store.NEXT_TAGS = ()
        report = await mirror(location, f"here:{bucket}", "--delete", "--force", code=1)
    assert ("cannot be continued" in str(report["errors"]), changes(report)) == (True, {})
