"""A request that lasts does not outlive its rights."""

import asyncio
import io
import itertools
import json
import random
import zipfile
from contextlib import asynccontextmanager
from datetime import UTC
from functools import partial

import pytest
import pytest_asyncio
from aiohttp import ClientPayloadError, ClientSession, CookieJar

from dynafs.api.keys import KeyGrant, UrlToSign
from dynafs.api.times import iso_time
from dynafs.api.uploads import NewUpload
from dynafs.core.access import ANONYMOUS_ID
from dynafs.http.connections.feeder import Feeder
from dynafs.objects.gateway.deletion import BATCHED_FILES_MAX
from tests.support.contract.deployment import CHUNK_SIZE_BYTES
from tests.support.contract.policies import document, on_path, refused
from tests.support.contract.sessions import issued
from tests.support.contract.write_requests import (
    Attempt,
    copy,
    form,
    multipart,
    native,
    put,
    s3,
    s3_copy,
    s3_multipart,
    s3_post,
    s3_put,
)
from tests.support.waiting import WAIT_S_MAX

pytestmark = pytest.mark.asyncio(loop_scope="module")

#: What the manual promises.
WITHIN_S = 6
OLD, NEW = random.Random(1).randbytes(40 * CHUNK_SIZE_BYTES), random.Random(2).randbytes(3 * CHUNK_SIZE_BYTES)
FORM = {"Content-Type": "multipart/form-data; boundary=x"}


@pytest_asyncio.fixture(loop_scope="module")
async def one(deployment):
    """Return a write of an existing file, by a key of its own."""
    bucket = await deployment.bucket()
    user = await deployment.user({bucket: ["read", "write", "purge"]})
    # To all owners: an event stream watches the usage at one of them, where a late copy would be a change.
    await deployment.admin.client.put(bucket, "file", b"old", w=3)
    return Attempt(deployment, user, bucket, bucket, "file", NEW, {})


async def revoke(one):
    await one.deployment.admin.client.revoke_key(one.user.key_id)


async def expire(one):
    await one.deployment.admin.client.expire_key(one.user.key_id, 1)


async def take_grant(one, key_id=None):
    grant = KeyGrant(("read", "write"), one.bucket)
    await one.deployment.admin.client.deny_key(key_id or one.user.key_id, grant)


async def deny(one, action="s3:*"):
    rule = {"Principal": {"AWS": one.user.key_id}, **on_path("Deny", action, one.bucket, one.path)}
    await one.deployment.admin.client.set_bucket_policy(one.bucket, document(rule))


async def keep(one):
    """Change the key, and take nothing from it."""
    await one.deployment.admin.client.allow_key(one.user.key_id, KeyGrant(("read",), "another"))


#: {how rights end: the status of the native API}
ENDS = {revoke: 401, expire: 401, take_grant: 403, deny: 403}


def services_of(one):
    return one.deployment.cluster.nodes["n1"].services


def let_time_pass(one):
    """Put the node's monotonic clock forward permanently."""
    clock = services_of(one).clock
    before = clock.monotonic_s
    clock.monotonic_s = lambda: before() + WITHIN_S


async def during(one, request, owner, step: str, change, skipped: int = 0):
    """Return the result of a request in which a step of the node lasts long, while rights change. skipped: earlier
    calls of the step, which are quick."""
    reached, goes_on, real, calls = asyncio.Event(), asyncio.Event(), getattr(owner, step), itertools.count()

    async def slow(*arguments, **keywords):
        if next(calls) >= skipped:
            reached.set()
            await goes_on.wait()
        return await real(*arguments, **keywords)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(owner, step, slow)
        task = asyncio.ensure_future(request)
        try:
            await asyncio.wait_for(reached.wait(), 30)
            await change(one)
            let_time_pass(one)
        finally:
            goes_on.set()
        return await task


def storing(one, request, change):
    return during(one, request, services_of(one).chunks, "store", change)


def referring(one, request, change):
    return during(one, request, services_of(one).references, "unconfirmed", change)


async def contents(one, path="file"):
    return await one.deployment.admin.client.get(one.bucket, path)


#: {write: the step of it that may last}
WRITES = dict.fromkeys((put, form, s3_put, s3_post), storing)
WRITES |= dict.fromkeys((multipart, copy, s3_multipart, s3_copy), referring)


@pytest.mark.parametrize("end", [revoke, deny])
@pytest.mark.parametrize("write", WRITES)
async def test_write_is_not_committed_after_its_rights_have_ended(one, write, end) -> None:
    await refused(WRITES[write](one, write(one), end), 403 if write.__name__.startswith("s3") else ENDS[end])
    assert await contents(one) == b"old"


@pytest.mark.parametrize("write", WRITES)
async def test_long_write_succeeds_while_its_rights_last(one, write) -> None:
    await WRITES[write](one, write(one), keep)
    assert await contents(one) == NEW


async def end_sessions(one):
    await one.deployment.admin.client.end_sessions(one.user.key_id)


async def test_long_write_lasts_as_long_as_its_session(one) -> None:
    session = await issued(one.deployment, one.user, document(on_path("Allow", "s3:PutObject", one.bucket, "*")))
    write = partial(one.user.http.put, f"/v1/files/{one.bucket}/file", headers=session.bearer)
    await storing(one, native(write(data=NEW)), keep)
    await refused(storing(one, native(write(data=NEW[::-1])), end_sessions), 401)
    assert await contents(one) == NEW


async def test_copy_needs_the_right_to_its_source_until_the_commit(one) -> None:
    await refused(referring(one, copy(one), lambda one: deny(one._replace(path="source"), "s3:GetObject")))
    assert await contents(one) == b"old"


async def test_copy_onto_itself_is_not_committed(one) -> None:
    await put(one)
    request = one.user.s3.copy_object(
        **one.named, CopySource=f"{one.bucket}/file", MetadataDirective="REPLACE", Metadata={"a": "b"}
    )
    await refused(referring(one, s3(request), revoke))
    assert (await one.deployment.admin.s3.head_object(**one.named))["Metadata"] == {}


async def test_native_part_is_not_stored(one) -> None:
    admin = one.deployment.admin.client
    upload = await admin.begin_upload(NewUpload(bucket=one.bucket, path=one.path))
    request = native(one.user.http.put(f"/v1/uploads/{upload.id}/parts/1", data=NEW))
    await refused(storing(one, request, take_grant))
    assert json.loads(await native(one.deployment.admin.http.get(f"/v1/uploads/{upload.id}")))["parts"] == []


@pytest.mark.parametrize("is_copy", [False, True])
async def test_s3_part_is_not_stored(one, is_copy) -> None:
    admin = one.deployment.admin.s3
    await put(one)
    upload = {**one.named, "UploadId": (await admin.create_multipart_upload(**one.named))["UploadId"]}
    if is_copy:
        request = one.user.s3.upload_part_copy(**upload, PartNumber=1, CopySource=f"{one.bucket}/file")
    else:
        request = one.user.s3.upload_part(**upload, PartNumber=1, Body=NEW)
    await refused((referring if is_copy else storing)(one, s3(request), take_grant))
    assert "Parts" not in await admin.list_parts(**upload)


def form_part(name: str) -> bytes:
    return b'--x\r\nContent-Disposition: form-data; name="f"; filename="%s"\r\n\r\n' % name.encode()


async def late_form(one, change):
    """Yield a form whose second file comes after a change of rights."""
    yield form_part("first") + b"1\r\n" + form_part("second") + b"2" * 100
    while not (await one.deployment.admin.http.head(f"/v1/files/{one.bucket}/first")).ok:
        await asyncio.sleep(0.01)
    await change(one)
    let_time_pass(one)
    yield b"\r\n" + form_part("file") + b"new\r\n--x--\r\n"


@pytest.mark.parametrize("end", ENDS)
async def test_form_stores_no_further_file(one, end) -> None:
    async with one.user.http.post(f"/v1/files/{one.bucket}", data=late_form(one, end), headers=FORM) as response:
        assert response.status == ENDS[end]
        stored = [file["path"] for file in (await response.json())["error"]["stored"]]
    assert stored == (["first", "second"] if end is deny else ["first"])
    assert await contents(one) == b"old"


async def test_form_needs_no_right_to_the_files_that_it_has_stored(one) -> None:
    body = late_form(one, lambda one: deny(one._replace(path="first")))
    await native(one.user.http.post(f"/v1/files/{one.bucket}", data=body, headers=FORM))
    assert await contents(one) == b"new"


async def late_body(one, change, first=b"ne", rest=b"w"):
    """Yield a body whose end comes after a change of rights. Send it with `expect100`."""
    yield first
    await change(one)
    let_time_pass(one)
    yield rest


@asynccontextmanager
async def browser(one):
    async with ClientSession(one.deployment.url, cookie_jar=CookieJar(unsafe=True)) as http:
        yield http


async def test_new_key_with_the_same_id_does_not_continue_a_request(one) -> None:
    async def replace(one):
        await revoke(one)
        grants = {one.bucket: ["write"]}
        await one.deployment.admin.client.make_key("new", key_id=one.user.key_id, grants=grants)

    await refused(native(one.user.http.put(one.url, data=late_body(one, replace), expect100=True)), 401)
    assert await contents(one) == b"old"


async def test_link_ends_with_its_key(one) -> None:
    link = await one.user.client.sign_url(UrlToSign(bucket=one.bucket, path=one.path, method="PUT"))
    async with browser(one) as http:
        await refused(native(http.put(link.url, data=late_body(one, revoke), expect100=True)), 401)
    assert await contents(one) == b"old"


async def test_session_ends_with_its_key(one) -> None:
    async with browser(one) as http:
        await native(http.post("/v1/session", json={"id": one.user.key_id, "secret": one.user.secret}))
        request = http.put(one.url, data=late_body(one, expire), headers={"X-Dynafs-Console": "1"}, expect100=True)
        await refused(native(request), 401)
    assert await contents(one) == b"old"


async def test_visitor_loses_a_bucket_that_is_closed(one) -> None:
    await one.deployment.admin.client.allow_key(ANONYMOUS_ID, KeyGrant(("read", "write"), one.bucket))
    body = late_body(one, partial(take_grant, key_id=ANONYMOUS_ID))
    async with browser(one) as http:
        await refused(native(http.put(one.url, data=body, expect100=True)), 401)
    assert await contents(one) == b"old"


async def test_upload_is_refused_before_its_body_ends(one) -> None:
    """Else a revoked key could go on filling the disks."""

    async def endless():
        async for piece in late_body(one, revoke):
            yield piece
        await asyncio.Event().wait()

    async with asyncio.timeout(WAIT_S_MAX):
        await refused(native(one.user.http.put(one.url, data=endless(), expect100=True)), 401)


async def test_operator_makes_no_key_with_a_body_that_comes_late(one) -> None:
    one = one._replace(user=await one.deployment.user({}, ("operate",)))
    body = late_body(one, revoke, b'{"name": ', b'"left behind"}')
    await refused(native(one.user.http.post("/v1/keys", data=body, expect100=True)), 401)
    assert "left behind" not in [key.name for key in await one.deployment.admin.client.keys()]


async def download(one, kind: str) -> bytes:
    if kind == "s3":
        link = await one.user.s3.generate_presigned_url("get_object", one.named)
        async with ClientSession() as http:
            return await native(http.get(link))
    data = await native(one.user.http.get(one.url if kind == "native" else f"/v1/archives/{one.bucket}"))
    return data if kind == "native" else zipfile.ZipFile(io.BytesIO(data)).read("file")


@pytest.mark.parametrize("change", [revoke, deny, keep])
@pytest.mark.parametrize("kind", ["native", "s3", "zip"])
async def test_download_lasts_as_long_as_its_rights(one, kind, change, monkeypatch) -> None:
    await put(one._replace(data=OLD))
    monkeypatch.setattr(services_of(one).files, "cached_range", lambda *_: None)
    request = during(one, download(one, kind), services_of(one).files, "read_span", change, skipped=20)
    if change is keep:
        assert await request == OLD
    else:
        with pytest.raises(ClientPayloadError):
            await request


async def test_paced_read_that_outlasts_its_rights_is_not_sent(one, monkeypatch) -> None:
    monkeypatch.setattr("dynafs.http.shared.download.CROWD_COUNT", 0)
    monkeypatch.setattr("dynafs.http.shared.download.SLICE_SIZE_BYTES", 0)
    await put(one)
    with pytest.raises(ClientPayloadError):
        await during(one, download(one, "native"), services_of(one).files, "read_span", revoke)


async def test_download_from_the_page_cache_lasts_as_long_as_its_rights(one, monkeypatch) -> None:
    monkeypatch.setattr("dynafs.objects.contents.cached_runs.RUN_CHUNKS", 2)
    await put(one._replace(data=OLD))
    for _ in range(2):
        assert await download(one, "native") == OLD
    with pytest.raises(ClientPayloadError):
        await during(one, download(one, "native"), Feeder, "_send_cached", revoke, skipped=1)


@pytest.mark.parametrize("end", [revoke, take_grant])
async def test_archive_gets_no_further_file(one, end) -> None:
    await one.user.client.put(one.bucket, "earlier", b"1")
    with pytest.raises(ClientPayloadError):
        await during(one, download(one, "zip"), services_of(one).gateway, "newest", end, skipped=1)


async def test_event_stream_ends(one) -> None:
    async with one.user.http.get("/v1/events", params={"watch": "files", "bucket": one.bucket}) as response:
        await response.content.readuntil(b"}\n\n")
        await take_grant(one)
        let_time_pass(one)
        await one.deployment.admin.client.put(one.bucket, "more", b"1")
        async with asyncio.timeout(WAIT_S_MAX):
            assert b"change" not in await response.read()


async def left(one) -> set[str]:
    return {row.path async for row in one.deployment.admin.client.list(one.bucket)} - {"file"}


@pytest.mark.parametrize("is_purge", [False, True])
@pytest.mark.parametrize("api", ["native", "s3"])
async def test_batch_begins_no_further_delete(one, api, is_purge) -> None:
    await one.deployment.admin.client.set_versioning(one.bucket, "enabled")
    stored = await asyncio.gather(*(one.user.client.put(one.bucket, f"f{number}", b"1") for number in range(20)))

    def entries(path: str, version_id: str) -> list[dict]:
        return [{path: file.path} | ({version_id: file.version_id} if is_purge else {}) for file in stored]

    async def failed() -> set[str]:
        if api == "s3":
            answer = await one.user.s3.delete_objects(
                Bucket=one.bucket, Delete={"Objects": entries("Key", "VersionId")}
            )
            return {error["Key"] for error in answer.get("Errors", ()) if error["Code"] == "AccessDenied"}
        request = one.user.http.post(f"/v1/deletes/{one.bucket}", json={"files": entries("path", "version_id")})
        return {result["path"] for result in json.loads(await native(request))["files"] if result["status"] == 401}

    kept = await during(one, failed(), services_of(one).deletion, "delete", revoke)
    assert kept
    assert await left(one) == kept


async def test_batch_of_plain_deletes_that_waited_is_not_sent(one) -> None:
    """More than can be in flight at once."""
    paths = [f"missing{number}" for number in range(BATCHED_FILES_MAX * 2)]
    request = one.user.http.post(f"/v1/deletes/{one.bucket}", json={"files": [{"path": path} for path in paths]})
    body = await during(one, native(request), services_of(one).committer.batch_deleter, "delete", revoke)
    assert {result["status"] for result in json.loads(body)["files"]} == {404, 401}


async def test_restore_commits_no_further_file(one) -> None:
    admin = one.deployment.admin.client
    await admin.set_versioning(one.bucket, "enabled")
    await put(one)
    at_ms = services_of(one).clock.wall_ms() + 1
    await asyncio.sleep(0.01)
    await admin.put(one.bucket, one.path, b"newest")
    request = native(one.user.http.post(f"/v1/restores/{one.bucket}", json={"at": iso_time(at_ms, UTC)}))
    (change,) = json.loads(await referring(one, request, revoke))["changes"]
    assert change["error"]["code"] == "unauthorized"
    assert await contents(one) == b"newest"
