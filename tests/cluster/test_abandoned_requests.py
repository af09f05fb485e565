"""A request whose client has gone replaces nothing that was written after it was sent."""

import asyncio
import re
import socket
import time
from base64 import b64encode
from contextlib import AsyncExitStack
from email.utils import formatdate
from functools import partial
from hashlib import md5
from urllib.parse import urlsplit

import aiohttp
import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from dynafs.api.headers import SENT
from dynafs.api.keys import KeyGrant
from dynafs.client import DynafsClient
from dynafs.client.deletes import delete_all
from dynafs.client.listed_deletes import ListedDeletes
from dynafs.client.requests.attempts import Attempts, NodeClock
from dynafs.coordinator.late_writes import PROMPT_S
from tests.support.processes import PatientCluster
from tests.support.tls_switch import TLS
from tests.support.waiting import until

LATE_S = PROMPT_S + 0.2


class Nodes:
    """Three processes. n1 gets the requests under test, and n2 all others."""

    def __init__(self, stack, cluster, client, session):
        self.stack = stack
        self.cluster = cluster
        self.client = client
        self.session = session

    def address(self, node, method, target, body):
        if target.startswith("/v1"):
            return self.cluster.url(node) + target, {}
        request = AWSRequest(method, self.cluster.s3_url(node) + target, data=body)
        if "?" in target and body:
            request.headers["Content-MD5"] = b64encode(md5(body, usedforsecurity=False).digest()).decode()
        S3SigV4Auth(self.credentials, "s3", "us-east-1").add_auth(request)
        return request.url, dict(request.headers)

    async def call(self, method, target, body=b""):
        url, headers = self.address("n2", method, target, body)
        async with self.session.request(method, url, data=body, headers=headers) as response:
            assert response.ok or method == "GET", await response.read()
            return await response.read()

    def encode(self, method, target, body=b""):
        url, headers = self.address("n1", method, target, body)
        headers |= {"Host": urlsplit(url).netloc, "Content-Length": str(len(body))}
        return "\r\n".join([f"{method} {target} HTTP/1.1", *map(": ".join, headers.items()), "", ""]).encode() + body

    async def connect(self, target):
        port = urlsplit(self.address("n1", "GET", target, b"")[0]).port
        reader, writer = await asyncio.open_connection("127.0.0.1", port, ssl=TLS.context)
        # The lambda keeps the writer alive; newer Pythons warn if one is dropped while it is open.
        self.stack.callback(lambda: writer.transport.abort())  # noqa: PLW0108
        # With TLS, asyncio fails to answer the node's close_notify after a half-close, and would drop the response.
        reader.set_exception = lambda _: reader.feed_eof()
        return reader, writer


async def leave(writer, data):
    """To a node, a half-close looks like a close, but the test can still see when the request has ended."""
    writer.write(data)
    await until(lambda: not writer.transport.get_write_buffer_size())
    writer.get_extra_info("socket").shutdown(socket.SHUT_WR)


@pytest.fixture
async def nodes(tmp_path):
    async with AsyncExitStack() as stack:
        cluster = PatientCluster(tmp_path, has_s3=True)
        stack.push_async_callback(lambda: cluster.kill(*cluster.processes))
        await cluster.start()
        client = await stack.enter_async_context(DynafsClient(cluster.url("n2"), is_ring_aware=False))
        nodes = Nodes(stack, cluster, client, await stack.enter_async_context(aiohttp.ClientSession()))
        await client.make_bucket("demo")
        made = await client.make_key("app", grants={"*": ["read", "write", "admin"]})
        nodes.credentials = Credentials(made.key.id, made.secret)
        yield nodes


def tags(value):
    return b"<Tagging><TagSet><Tag><Key>k</Key><Value>%s</Value></Tag></TagSet></Tagging>" % value


def hold(status):
    return b"<LegalHold><Status>%s</Status></LegalHold>" % status


async def prepare_changes(nodes):
    """Return {what is written later, and then read: the abandoned request, and the later body}."""
    client = nodes.client
    for bucket in ("locked", "tagged"):
        await client.make_bucket(bucket)
    await nodes.call(
        "PUT", "/locked?versioning", b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
    )
    await client.set_object_lock("locked", None)
    upload = re.search(rb"<UploadId>(.+?)<", await nodes.call("POST", "/demo/parts?uploads"))[1].decode()
    await nodes.call("PUT", f"/demo/parts?partNumber=1&uploadId={upload}", b"old")
    etag = re.search(rb"<ETag>.+?</ETag>", await nodes.call("GET", f"/demo/parts?uploadId={upload}"))[0]
    parts = b"<CompleteMultipartUpload><Part><PartNumber>1</PartNumber>%s</Part></CompleteMultipartUpload>" % etag
    copy = b'{"from_bucket": "demo", "from_path": "tags", "to_bucket": "demo", "to_path": "copy"}'
    objects = {
        "/demo/parts": ("POST", f"/demo/parts?uploadId={upload}", parts),
        "/demo/bulk": ("POST", "/demo?delete", b"<Delete><Object><Key>bulk</Key></Object></Delete>"),
        "/demo/many": ("POST", "/v1/deletes/demo", b'{"files": [{"path": "many"}, {"path": "untouched"}]}'),
        "/demo/copy": ("POST", "/v1/copies", copy),
    }
    for folder in ("/demo/s3", "/locked/s3", "/v1/files/demo/native"):
        objects[f"{folder}/small"] = ("PUT", f"{folder}/small", b"old")
        objects[f"{folder}/large"] = ("PUT", f"{folder}/large", bytes(300_000))
        objects[f"{folder}/deleted"] = ("DELETE", f"{folder}/deleted")
    for target in (*objects, "/demo/tags", "/demo/untouched", "/locked/held"):
        await nodes.call("PUT", target, b"first")
    changes = {target: (request, b"new") for target, request in objects.items()}
    for target in ("/demo/tags?tagging", "/tagged?tagging"):
        changes[target] = (("PUT", target, tags(b"old")), tags(b"new"))
    changes["/locked/held?legal-hold"] = (("PUT", "/locked/held?legal-hold", hold(b"OFF")), hold(b"ON"))
    return changes


async def test_node_that_wakes_up_undoes_no_later_change(nodes):
    changes = await prepare_changes(nodes)
    await nodes.client.make_key("other", key_id="other-key")
    requests = [*(request for request, _ in changes.values()), ("DELETE", "/v1/keys/other-key")]
    await asyncio.sleep(LATE_S)
    connections = [await nodes.connect(request[1]) for request in requests]
    waiting, waiter = await nodes.connect("/demo")
    with nodes.cluster.frozen("n1"):
        for request, (_, writer) in zip(requests, connections, strict=True):
            await leave(writer, nodes.encode(*request))
        waiter.write(nodes.encode("PUT", "/demo/awaited", b"awaited"))
        await asyncio.sleep(LATE_S)
        await asyncio.gather(*(nodes.call("PUT", target, body) for target, (_, body) in changes.items()))
        await nodes.call("PUT", "/demo/awaited", b"meanwhile")
        await nodes.client.allow_key("other-key", KeyGrant(("read",), "demo"))
        expected = {target: await nodes.call("GET", target) for target in changes}
    responses = [await reader.read() for reader, _ in connections]
    assert [target for target in changes if await nodes.call("GET", target) != expected[target]] == []
    assert [response for response in responses if b"would replace a later write" not in response] == []
    assert (await nodes.client.key("other-key")).grants
    assert b"NoSuchKey" in await nodes.call("GET", "/demo/untouched")
    assert b" 200 " in await waiting.readline()
    assert await nodes.call("GET", "/demo/awaited") == b"awaited"


@pytest.mark.everyday
async def test_healthy_node_tells_a_delayed_request_from_a_client_that_only_leaves(nodes):
    for target in ("/demo/s3", "/v1/files/demo/native"):
        reader, writer = await nodes.connect(target)
        await asyncio.sleep(LATE_S)
        await nodes.call("PUT", target, b"new")
        await leave_at_once(writer, nodes.encode("DELETE", target))  # as after a loss of packets
        assert b" 503 " in await reader.readline()
        assert await nodes.call("GET", target) == b"new"

        reader, writer = await nodes.connect(target)
        await leave(writer, nodes.encode("PUT", target, b"one") + nodes.encode("PUT", target, b"two"))
        await reader.read()
        assert await nodes.call("GET", target) == b"two"

        reader, writer = await nodes.connect(target)
        writer.write(nodes.encode("PUT", target, b"before a rest"))
        await reader.readline()
        await asyncio.sleep(LATE_S)
        await leave(writer, nodes.encode("PUT", target, b"after it"))
        await reader.read()
        assert await nodes.call("GET", target) == b"after it"


async def test_request_that_a_proxy_has_held_back_replaces_nothing(nodes):
    def proxied(target, body):
        return nodes.encode("PUT", target, body).replace(b"\r\n", b"\r\nx-forwarded-for: 127.0.0.9\r\n", 1)

    for target in ("/demo/s3", "/v1/files/demo/native"):
        for is_reused in (False, True):
            await nodes.call("PUT", target, b"first" if is_reused else b"new")
            reader, writer = await nodes.connect(target)
            if is_reused:
                writer.write(proxied(target, b"new"))
                assert b" 20" in await reader.readline()
            await leave_at_once(writer, proxied(target, b"old"))
            assert b"would replace a later write" in await reader.read()
            assert await nodes.call("GET", target) == b"new"


async def test_slow_upload_of_a_client_that_half_closes_is_stored(nodes):
    for target, piece_bytes in (("/demo/small", 100), ("/v1/files/demo/large", 10_000)):
        body = b"x" * 100 * piece_bytes
        head = nodes.encode("PUT", target, body).removesuffix(body)
        reader, writer = await nodes.connect(target)
        writer.write(head)
        for number in range(100):
            if number == 40:
                other = asyncio.create_task(nodes.call("PUT", target, b"meanwhile"))
            await asyncio.sleep(0.02)
            writer.write(body[: piece_bytes - 1])
        await other
        await leave_at_once(writer, body[:100])
        assert b" 20" in await reader.readline()
        assert await nodes.call("GET", target) == body


async def test_abandoned_resume_is_refused_but_a_begun_deletion_is_finished(nodes):
    await nodes.client.make_bucket("doomed")
    await nodes.client.allow_key("anonymous", KeyGrant(("read",), "doomed"))
    requests = {
        ("POST", "/v1/jobs/census/resume?node=n2"): b" 503 ",
        ("POST", "/v1/nodes/n2/resume"): b" 503 ",
        ("DELETE", "/doomed"): b" 204 ",
    }
    await asyncio.sleep(LATE_S)
    connections = [await nodes.connect(target) for _, target in requests]
    await asyncio.sleep(LATE_S)
    await nodes.call("POST", "/v1/jobs/census/pause")
    # The deletion has to change this key too.
    await nodes.client.allow_key("anonymous", KeyGrant(("read",), "demo"))
    statuses = {}
    for request, (reader, writer) in zip(requests, connections, strict=True):
        await leave_at_once(writer, nodes.encode(*request))
        statuses[request] = (await reader.readline())[8:13]
    assert statuses == requests
    assert list((await nodes.client.key("anonymous")).grants) == ["demo"]


async def leave_at_once(writer, data):
    """Send a request and the close in one packet."""
    writer.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
    await leave(writer, data)


async def test_attempts_of_our_client_are_harmless_without_a_close(nodes, tmp_path, monkeypatch):
    kept = []

    async def pass_on(request, body):
        url = nodes.cluster.url("n1") + request.path_qs
        async with nodes.session.request(request.method, url, data=body, headers=request.headers) as response:
            return web.Response(status=response.status, body=await response.read())

    async def keep_first_write(request):
        body = await request.read()
        if request.method == "GET" or kept:
            return await pass_on(request, body)
        kept.append((request, body))
        return web.Response(status=502)

    proxy = await nodes.stack.enter_async_context(RawTestServer(keep_first_write))
    client = await nodes.stack.enter_async_context(DynafsClient(str(proxy.make_url("")), is_ring_aware=False))
    (tmp_path / "old").write_text("old")
    upload = partial(client.upload, "demo", "k", tmp_path / "old")
    delete = partial(delete_all, client, "demo", ["k"], lambda *_: None)
    for call, skew_s in ((upload, 0), (delete, 0), (upload, 3600), (upload, -3600)):
        monkeypatch.setattr(client, "_node_clock", NodeClock(lambda skew_s=skew_s: time.time() + skew_s))
        await client.bucket("demo")
        await call()
        await client.put("demo", "k", b"new")
        await pass_on(*kept.pop())
        assert await nodes.client.get("demo", "k") == b"new"


def test_client_learns_each_clock_more_exactly_than_one_date_tells():
    now_s = 1_800_000_000.0
    clock = NodeClock(lambda: now_s)
    for offsets_s in ({"a": -30, "b": 0}, {"a": -90, "b": 7}):
        for _ in range(23):
            now_s += 0.73
            for node, offset_s in offsets_s.items():
                clock.note(node, {"Date": formatdate(now_s + offset_s, usegmt=True)}, 0.01)
        with Attempts().next():
            for node, offset_s in offsets_s.items():
                assert 0 <= now_s + offset_s - int(clock.fields(node, "PUT")[SENT]) / 1000 < 0.15


async def test_listed_delete_with_an_unknown_outcome_is_repeated():
    unknown = {"status": 409, "error": {"code": "outcome_unknown", "message": "hidden", "retryable": False}}
    outcomes = [unknown, {"status": 204}]

    async def respond(request):
        assert (await request.json())["files"][0]["if_match"] == '"listed"'
        return web.json_response({"bucket": "demo", "files": [{"path": "k", **outcomes.pop(0)}]})

    ended = {}
    async with RawTestServer(respond) as node, DynafsClient(str(node.make_url("")), is_ring_aware=False) as client:
        await ListedDeletes(client).delete("demo", {"k": '"listed"'}, ended.__setitem__)
    assert ended == {"k": None}
