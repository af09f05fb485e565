"""A request whose client has gone replaces nothing that was written after it was sent."""

import asyncio
import re
import socket
import time
from base64 import b64encode
from contextlib import AsyncExitStack
from datetime import UTC, datetime, timedelta
from email.utils import formatdate
from functools import partial
from hashlib import md5
from itertools import product
from unittest.mock import patch
from urllib.parse import urlsplit

import aiohttp
import boto3
import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from dynafs.api.buckets import NewBucket
from dynafs.api.headers import SENT
from dynafs.api.keys import KeyGrant
from dynafs.client import DynafsClient
from dynafs.client.deletes import delete_all
from dynafs.client.listed_deletes import ListedDeletes
from dynafs.client.requests.attempts import Attempts, NodeClock
from dynafs.cluster.coordinator.late_writes import PROMPT_S
from dynafs.http.connections.dating import STALL_S
from tests.support.native.fast_path import next_response
from tests.support.ports import free_port
from tests.support.processes import PatientCluster
from tests.support.reverse_proxies import PROXIES, printed, running
from tests.support.s3.servers import SINGLE
from tests.support.tls_switch import TLS
from tests.support.waiting import until

LATE_S = PROMPT_S + 0.2
PROXIED = {"x-forwarded-for": "127.0.0.9"}


class Nodes:
    """Three processes. n1 gets the requests under test, and n2 all others."""

    def __init__(self, stack, cluster, client, session):
        self.stack = stack
        self.cluster = cluster
        self.client = client
        self.session = session

    def address(self, node, method, target, body, fields=()):
        if target.startswith("/v1"):
            return self.cluster.url(node) + target, {}
        request = AWSRequest(method, self.cluster.s3_url(node) + target, data=body)
        if source := dict(fields).get("X-Amz-Copy-Source"):
            request.headers["X-Amz-Copy-Source"] = source
        if "?" in target and body:
            request.headers["Content-MD5"] = b64encode(md5(body, usedforsecurity=False).digest()).decode()
        S3SigV4Auth(self.credentials, "s3", "us-east-1").add_auth(request)
        return request.url, dict(request.headers)

    async def call(self, method, target, body=b"", *, may_miss=False):
        url, headers = self.address("n2", method, target, body)
        async with self.session.request(method, url, data=body, headers=headers) as response:
            assert response.ok or method == "GET" or (may_miss and response.status == 404), await response.read()
            return await response.read()

    def encode(self, method, target, body=b"", fields=(), signed_s_ago=0):
        signed = datetime.now(UTC) - timedelta(seconds=signed_s_ago)
        with patch("botocore.auth.get_current_datetime", lambda: signed):
            url, headers = self.address("n1", method, target, body, fields)
        headers.update(fields)
        headers |= {"Host": urlsplit(url).netloc, "Content-Length": str(len(body))}
        return "\r\n".join([f"{method} {target} HTTP/1.1", *map(": ".join, headers.items()), "", ""]).encode() + body

    async def start_proxy(self, name, folder, edit=str):
        """Return the S3 port of a recipe that leads to n1."""
        own = [free_port(), free_port()]
        s3_port, port = (urlsplit(url("n1")).port for url in (self.cluster.s3_url, self.cluster.url))
        text = printed(name, [own[0], *[s3_port] * 3], [own[1], *[port] * 3])
        await self.stack.enter_async_context(running(name, edit(text), folder / name, own))
        return own[0]

    async def writes_in_one_round(self):
        async with self.session.get(f"{self.cluster.url('n1')}/metrics") as response:
            return float(re.search(r'write_rounds_total{.*"one".*} (.+)', await response.text())[1])

    async def is_idle(self):
        """Return whether n1 serves requests again, and has no upload under way."""
        async with self.session.put(f"{self.cluster.url('n1')}/v1/files/demo/awake") as response:
            if not response.ok:
                return False
        async with self.session.get(f"{self.cluster.url('n1')}/metrics") as response:
            return not any(map(float, re.findall(r"(?m)^dynafs_bytes_in_flight\S.* (.+)", await response.text())))

    async def connect(self, target, port=None):
        port = port or urlsplit(self.address("n1", "GET", target, b"")[0]).port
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


def started(ahead_s=0):
    return {"X-Request-Start": f"t={time.time() + ahead_s:.3f}"}


def tags(value):
    return b"<Tagging><TagSet><Tag><Key>k</Key><Value>%s</Value></Tag></TagSet></Tagging>" % value


def hold(status):
    return b"<LegalHold><Status>%s</Status></LegalHold>" % status


async def prepare_completion(nodes):
    upload = re.search(rb"<UploadId>(.+?)<", await nodes.call("POST", "/demo/parts?uploads"))[1].decode()
    await nodes.call("PUT", f"/demo/parts?partNumber=1&uploadId={upload}", b"old")
    etag = re.search(rb"<ETag>.+?</ETag>", await nodes.call("GET", f"/demo/parts?uploadId={upload}"))[0]
    parts = b"<CompleteMultipartUpload><Part><PartNumber>1</PartNumber>%s</Part></CompleteMultipartUpload>" % etag
    return "POST", f"/demo/parts?uploadId={upload}", parts


async def prepare_changes(nodes):
    """Return {what is written later, and then read: the abandoned request, and the later body}."""
    client = nodes.client
    for bucket in ("locked", "tagged"):
        await client.make_bucket(bucket)
    await nodes.call(
        "PUT", "/locked?versioning", b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
    )
    await client.set_object_lock("locked", None)
    copy = b'{"from_bucket": "demo", "from_path": "tags", "to_bucket": "demo", "to_path": "copy"}'
    objects = {
        "/demo/parts": await prepare_completion(nodes),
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
    hidden, hider = await nodes.connect("/demo")
    with nodes.cluster.frozen("n1"):
        for request, (_, writer) in zip(requests, connections, strict=True):
            await leave(writer, nodes.encode(*request))
        waiter.write(nodes.encode("PUT", "/demo/awaited", b"awaited"))
        hider.write(nodes.encode("PUT", "/demo/hidden", b"as if a proxy hid the close", PROXIED))
        await asyncio.sleep(2 * LATE_S)
        await asyncio.gather(*(nodes.call("PUT", target, body) for target, (_, body) in changes.items()))
        await nodes.call("PUT", "/demo/hidden", b"meanwhile")
        await nodes.client.allow_key("other-key", KeyGrant(("read",), "demo"))
        expected = {target: await nodes.call("GET", target) for target in changes}
    responses = [await reader.read() for reader, _ in connections]
    assert [target for target in changes if await nodes.call("GET", target) != expected[target]] == []
    assert [response for response in responses if b"would replace a later write" not in response] == []
    assert (await nodes.client.key("other-key")).grants
    assert b"NoSuchKey" in await nodes.call("GET", "/demo/untouched")
    assert b" 200 " in await waiting.readline()
    assert await nodes.call("GET", "/demo/awaited") == b"awaited"
    assert b" 503 " in await hidden.readline()
    assert await nodes.call("GET", "/demo/hidden") == b"meanwhile"


async def test_pause_of_a_node_costs_no_write_of_a_direct_client_that_waits(nodes):
    """A node that is short of processor time pauses too. Its clients are between two requests, or within a body."""
    cases = list(product(("/demo", "/v1/files/demo"), (10, 300_000), ("PUT", "DELETE"), (False, True)))
    unsent = []
    for number, (root, size_bytes, _, has_begun) in enumerate(cases):
        reader, writer = await nodes.connect(root)
        writer.write(nodes.encode("PUT", f"{root}/warm", b"first"))
        await next_response(reader, "PUT")
        request = nodes.encode("PUT", f"{root}/{number}", b"x" * size_bytes)
        cut = -5 if has_begun else 0
        writer.write(request[:cut])
        unsent.append((reader, writer, request[cut:]))
    await nodes.call("GET", "/demo/warm")
    with nodes.cluster.frozen("n1"):
        for _, writer, rest in unsent:
            writer.write(rest)
        await asyncio.sleep(2 * LATE_S)
        await asyncio.gather(*(nodes.call(case[2], f"/demo/{number}") for number, case in enumerate(cases)))
    statuses = [(await next_response(reader, "PUT"))[0] for reader, *_ in unsent]
    assert [case for case, status in zip(cases, statuses, strict=True) if status not in (200, 201)] == []
    for number, (_, size_bytes, *_) in enumerate(cases):
        assert await nodes.call("GET", f"/demo/{number}") == b"x" * size_bytes


@pytest.mark.skipif(TLS.context is not None, reason="the recipes speak plain HTTP to the nodes")
async def test_upload_that_is_abandoned_behind_a_recipe_undoes_nothing(nodes, tmp_path):
    """nginx misses the close if the rest of the body just fits into its socket, whose size the kernel chooses."""
    ports = {name: await nodes.start_proxy(name, tmp_path) for name in PROXIES}
    uploads = {}
    for (name, port), size_bytes in product(ports.items(), range(500_000, 7_000_000, 1_000_000)):
        uploads[f"/demo/{name}{size_bytes}"] = (size_bytes, (await nodes.connect("/demo", port))[1])
    await nodes.call("PUT", "/demo/ready", b"")
    with nodes.cluster.frozen("n1"):
        for target, (size_bytes, writer) in uploads.items():
            writer.write(nodes.encode("PUT", target, bytes(size_bytes)))
        await asyncio.sleep(LATE_S)
        for _, writer in uploads.values():
            writer.transport.abort()
        await asyncio.sleep(LATE_S)
        await asyncio.gather(*(nodes.call("PUT", target, b"new") for target in uploads))
    await until(nodes.is_idle)
    assert [target for target in uploads if await nodes.call("GET", target) != b"new"] == []


async def test_abandoned_first_upload_does_not_appear_after_a_delete(nodes):
    await nodes.client.make_bucket("loose", NewBucket(consistency="available"))
    await nodes.client.make_bucket("kept")
    enabled = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
    await nodes.call("PUT", "/kept?versioning", enabled)
    await nodes.call("PUT", "/demo/source", b"old")
    copy = b'{"from_bucket": "demo", "from_path": "source", "to_bucket": "demo", "to_path": "copy"}'
    uploads = {
        "demo/parts": await prepare_completion(nodes),
        "demo/copy": ("POST", "/v1/copies", copy),
        "demo/s3-copy": ("PUT", "/demo/s3-copy", b"", {"X-Amz-Copy-Source": "demo/source"}),
        "demo/native": ("PUT", "/v1/files/demo/native", b"old"),
        "demo/large": ("PUT", "/demo/large", bytes(300_000)),
    }
    deletes = {
        "demo/bulk": ("POST", "/demo?delete", b"<Delete><Object><Key>bulk</Key></Object></Delete>"),
        "demo/many": ("POST", "/v1/deletes/demo", b'{"files": [{"path": "many"}]}'),
        "demo/null": ("DELETE", "/demo/null?versionId=null"),
        "demo/gone": ("DELETE", "/v1/files/demo/gone"),
        "kept/k": ("DELETE", "/v1/files/kept/k"),
        "loose/k": ("DELETE", "/loose/k"),
    }
    await nodes.call("PUT", "/demo/gone", b"first")
    await nodes.call("DELETE", "/demo/gone")
    uploads |= {name: ("PUT", f"/{name}", b"old") for name in deletes}
    connections = [await nodes.connect(request[1]) for request in uploads.values()]
    spared, spared_writer = await nodes.connect("/demo")
    with nodes.cluster.frozen("n1"):
        for request, (_, writer) in zip(uploads.values(), connections, strict=True):
            await leave(writer, nodes.encode(*request))
        await leave(spared_writer, nodes.encode("PUT", "/demo/spared", b"stored"))
        await asyncio.sleep(LATE_S)
        for name in uploads:
            await nodes.call(*deletes.get(name, ("DELETE", f"/{name}")), may_miss=True)
    responses = [await reader.read() for reader, _ in connections]
    assert [name for name in uploads if b"NoSuchKey" not in await nodes.call("GET", f"/{name}")] == []
    assert [response for response in responses if b"would replace a later write" not in response] == []
    assert b" 200 " in await spared.readline()


async def test_client_that_half_closes_uploads_after_its_delete_of_nothing(nodes):
    for target in ("/demo/s3", "/v1/files/demo/native"):
        reader, writer = await nodes.connect(target)
        await asyncio.sleep(LATE_S)
        writer.write(nodes.encode("DELETE", target))
        await reader.readline()
        await asyncio.sleep(LATE_S)
        await leave_at_once(writer, nodes.encode("PUT", target, b"stored"))
        await reader.read()
        assert await nodes.call("GET", target) == b"stored"


async def test_clients_that_wait_overwrite_whatever_their_connections_and_clocks(nodes):
    """Each has rested on its connection while another client wrote its object."""
    sdk = PROXIED | {"Amz-Sdk-Invocation-Id": "1"}
    cases = list(product(("/demo", "/v1/files/demo"), ({}, PROXIED, sdk), (0, 600, -600), (False, True)))
    connections = [await nodes.connect(root) for root, *_ in cases]
    for number, (root, fields, behind_s, is_used) in enumerate(cases):
        if is_used:
            connections[number][1].write(nodes.encode("PUT", f"{root}/{number}", b"first", fields, behind_s))
            await next_response(connections[number][0], "PUT")
    await asyncio.sleep(2 * LATE_S)
    await asyncio.gather(*(nodes.call("PUT", f"/demo/{number}", b"other") for number in range(len(cases))))
    for number, (root, fields, behind_s, _) in enumerate(cases):
        connections[number][1].write(nodes.encode("PUT", f"{root}/{number}", b"mine", fields, behind_s))
    statuses = [(await next_response(reader, "PUT"))[0] for reader, _ in connections]
    assert [case for case, status in zip(cases, statuses, strict=True) if status >= 300] == []


async def test_wrong_clock_of_a_proxy_costs_no_write_of_a_client_that_waits(nodes):
    """The proxy's clock is slow, alone or with the client's, or is set back between two writes."""
    await nodes.call("PUT", "/demo/k", b"first")
    cases = {"slow": [(30, 0)] * 2, "both": [(30, 30)] * 2, "set-back": [(0, 0), (30, 0)]}
    refused = []
    for name, writes in cases.items():
        reader, writer = await nodes.connect("/demo")
        for proxy_s, client_s in writes:
            fields = started(-proxy_s) | {"User-Agent": name, "Amz-Sdk-Invocation-Id": "1"}
            writer.write(nodes.encode("PUT", "/demo/k", b"next", fields, client_s))
            if (await next_response(reader, "PUT"))[0] != 200:
                refused.append(name)
    assert refused == []


async def test_request_that_stalls_after_a_proxy_replaces_nothing_although_its_connection_stays_open(nodes):
    async def check(target, is_known):
        fields = {"User-Agent": target, "Amz-Sdk-Invocation-Id": "1"}
        reader, writer = await nodes.connect(target)
        delayed = nodes.encode("PUT", target, b"old", fields | started())
        if is_known:
            writer.write(nodes.encode("PUT", target, b"first", fields | started()))
            await next_response(reader, "PUT")
            delayed = nodes.encode("PUT", target, b"old", fields | started(-9), 9)
        await asyncio.sleep(2 * LATE_S)
        await nodes.call("PUT", target, b"new")
        writer.write(delayed)
        assert (await next_response(reader, "PUT"))[0] == 503, target

    await asyncio.gather(check("/demo/known", True), check("/v1/files/demo/known", True), check("/demo/new", False))


async def test_pause_of_a_node_counts_only_since_a_request_has_reached_the_proxy(nodes):
    cases = list(product((0, 2), ("before", "after")))
    connections = {case: await nodes.connect("/demo") for case in cases}

    def send(ahead_s, when):
        fields = started(ahead_s) | {"User-Agent": f"proxy{ahead_s}"}
        connections[ahead_s, when][1].write(nodes.encode("PUT", f"/demo/{when}{ahead_s}", b"own", fields))

    async def statuses():
        return [(await next_response(reader, "PUT"))[0] for reader, _ in connections.values()]

    for _ in range(3):  # the node learns each clock from its promptest request
        for case in cases:
            send(*case)
        await statuses()
    with nodes.cluster.frozen("n1"):
        send(0, "before")
        send(2, "before")
        await asyncio.sleep(2 * LATE_S)
        await asyncio.gather(*(nodes.call("PUT", f"/demo/{when}{ahead_s}", b"other") for ahead_s, when in cases))
        send(0, "after")
        send(2, "after")
        await asyncio.sleep(2 * LATE_S)
    assert await statuses() == [503, 200] * 2


@patch("dynafs.http.connections.client_clocks.RELEARN_S", LATE_S)
async def test_one_stalled_request_does_not_pass_for_a_clock_that_was_set_back(make_cluster):
    cluster = make_cluster(**SINGLE)
    await cluster.launch("n1")
    statuses = []
    async with aiohttp.ClientSession() as session:
        for behind_s, rest_s in ((0, LATE_S + 0.1), (30, 0), (30, LATE_S + 0.1), (30, 0), (30, 0)):
            async with session.put(f"{cluster.url()}/v1/files/demo/k", headers=started(-behind_s)) as response:
                statuses.append(response.status)
            await asyncio.sleep(rest_s)
    assert (statuses[1:3], statuses[-1] < 300) == ([503, 503], True)


async def test_sixteen_writers_of_one_object_are_all_served(nodes):
    """Behind a proxy, a write may be refused if the machine is so busy that it stalls."""

    async def write(number):
        began_s = time.monotonic()
        reader, writer = await nodes.connect("/demo")
        for size_bytes in (10, 100_000, 10):
            writer.write(nodes.encode("PUT", "/demo/k", bytes(size_bytes), PROXIED | started() if number % 2 else {}))
            status = (await next_response(reader, "PUT"))[0]
            if status == 503 and number % 2 and time.monotonic() - began_s > STALL_S:
                return
            assert status == 200

    await asyncio.gather(*map(write, range(16)))


async def test_healthy_node_tells_a_delayed_request_from_a_client_that_only_leaves(nodes):
    for target in ("/demo/s3", "/v1/files/demo/native"):
        reader, writer = await nodes.connect(target)
        await asyncio.sleep(LATE_S)
        await nodes.call("PUT", target, b"new")
        await leave_at_once(writer, nodes.encode("DELETE", target, signed_s_ago=3))  # as after a loss of packets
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


async def test_request_that_is_delayed_in_or_before_a_proxy_replaces_nothing(nodes):
    """The close follows it by a distant client's round trip, on a busy connection."""

    async def check(evidence, behind_s):
        target = f"/demo/{evidence}{behind_s}"

        def encode(body, delay_s):
            fields = PROXIED | {"User-Agent": target}
            if evidence == "signature":
                fields["Amz-Sdk-Invocation-Id"] = "1"
                return nodes.encode("PUT", target, body, fields, behind_s + delay_s)
            fields["X-Request-Start"] = f"t={time.time() - behind_s - delay_s:.3f}"
            return nodes.encode("PUT", target, body, fields)

        reader, writer = await nodes.connect(target)
        for body, delay_s in ((b"first", 0), (b"late, but awaited", 9), (b"new", 0)):
            writer.write(encode(body, delay_s))
            assert b" 200 " in await reader.readuntil(b"\r\n\r\n")
        writer.write(encode(b"old", 9))
        await asyncio.sleep(0.1)
        await leave(writer, b"")
        await reader.read()
        assert await nodes.call("GET", target) == b"new", target

    for case in product(("signature", "proxy"), (0, 20, -20)):
        await check(*case)


async def test_client_that_leaves_overwrites_through_a_proxy_whatever_its_clock(nodes):
    for target, behind_s in product(("/demo/s3", "/v1/files/demo/native"), (0, -20, 20, 600)):
        await nodes.call("PUT", target, b"first")
        reader, writer = await nodes.connect(target)
        fields = PROXIED | {"X-Request-Start": f"t={time.time() - behind_s:.3f}", "Date": f"1 Jan 2020 {'9' * 400}:00"}
        await leave_at_once(writer, nodes.encode("PUT", target, b"second", fields, behind_s))
        assert b" 20" in await reader.readline()
        assert await nodes.call("GET", target) == b"second"


async def test_corrected_clock_of_a_proxy_costs_no_write_of_a_client_that_leaves(nodes):
    for target, ahead_s in product(("/demo/s3", "/v1/files/demo/native"), (-30, 30, 3600)):
        fields = PROXIED | {"User-Agent": f"sensor{ahead_s}"}
        reader, writer = await nodes.connect(target)
        writer.write(nodes.encode("PUT", target, b"first", fields | started(ahead_s)))
        assert b" 20" in await reader.readline()
        reader, writer = await nodes.connect(target)
        await leave_at_once(writer, nodes.encode("PUT", target, b"second", fields | started()))
        assert b" 20" in await reader.readline()
        assert await nodes.call("GET", target) == b"second"


@pytest.mark.parametrize("is_versioned", [False, True])
async def test_failed_condition_costs_no_late_write_of_a_client_that_leaves(nodes, is_versioned):
    if is_versioned:
        enabled = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
        await nodes.call("PUT", "/demo?versioning", enabled)
    targets = [f"/v1/files/demo/k{number}" for number in range(6)]
    for target in targets:
        await nodes.call("PUT", target, b"first")
    connections = [await nodes.connect(target) for target in targets]
    await asyncio.sleep(2 * LATE_S)
    for target, (reader, writer) in zip(targets, connections, strict=True):
        async with nodes.session.delete(nodes.cluster.url("n1") + target, headers={"If-Match": '"other"'}) as response:
            assert response.status == 412
        await leave_at_once(writer, nodes.encode("PUT", target, b"second"))
        await reader.read()
    assert [await nodes.call("GET", target) for target in targets] == [b"second"] * len(targets)


async def test_request_start_alone_marks_a_proxy_that_keeps_its_connections(nodes):
    target = "/v1/files/demo/k"
    connections = [await nodes.connect(target) for _ in range(2)]
    for reader, writer in connections:
        writer.write(nodes.encode("PUT", target, b"first", started()))
        await reader.readline()
    delayed = nodes.encode("PUT", target, b"delayed", started(-2))
    await asyncio.sleep(LATE_S)
    await nodes.call("PUT", target, b"second")
    prompt = nodes.encode("PUT", target, b"prompt", started())
    for request, (reader, writer) in zip((prompt, delayed), connections, strict=True):
        await leave_at_once(writer, request)
        await reader.read()
        assert await nodes.call("GET", target) == b"prompt"


async def test_slow_clock_costs_no_write_beside_a_right_one_at_the_same_address(nodes):
    reader, writer = await nodes.connect("/demo/k")
    writer.write(nodes.encode("PUT", "/demo/k", b"first", PROXIED))
    assert b" 200 " in await reader.readline()
    reader, writer = await nodes.connect("/demo/k")
    await leave_at_once(writer, nodes.encode("PUT", "/demo/k", b"second", PROXIED, signed_s_ago=20))
    assert b" 200 " in await reader.readline()
    assert await nodes.call("GET", "/demo/k") == b"second"


async def test_writes_that_queue_at_one_node_keep_their_order(nodes):
    await nodes.client.make_bucket("loose", NewBucket(consistency="available"))
    await nodes.client.make_bucket("kept")
    enabled = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
    await nodes.call("PUT", "/kept?versioning", enabled)
    cases = {
        f"/{bucket}/{then}{size_bytes}": (then, size_bytes)
        for bucket in ("demo", "loose", "kept")
        for then in ("put", "delete", "bulk", "leave")
        for size_bytes in (10, 50_000, 100_000)
        if then != "leave" or not TLS.context  # a frozen node completes no handshake
    }

    def second_request(target, then, size_bytes):
        if then == "bulk":
            bucket, _, key = target.rpartition("/")
            return "POST", f"{bucket}?delete", f"<Delete><Object><Key>{key}</Key></Object></Delete>".encode()
        if then == "delete":
            return "DELETE", target
        return "PUT", target, b"new".ljust(size_bytes if then == "leave" else 0)

    await asyncio.gather(*(nodes.call("PUT", target, b"first") for target in cases))
    firsts = {target: await nodes.connect(target) for target in cases}
    seconds = {target: await nodes.connect(target) for target in cases}
    with nodes.cluster.frozen("n1"):
        for target, (_, size_bytes) in cases.items():
            await leave(firsts[target][1], nodes.encode("PUT", target, bytes(size_bytes)))
        await asyncio.sleep(LATE_S)
        for target, (then, size_bytes) in cases.items():
            request = nodes.encode(*second_request(target, then, size_bytes))
            if then == "leave":
                seconds[target] = await nodes.connect(target)
                await leave(seconds[target][1], request)
            else:
                seconds[target][1].write(request)
        await asyncio.sleep(LATE_S)
    wrong = []
    for target, (then, _) in cases.items():
        await firsts[target][0].read()
        status = await seconds[target][0].readline()
        expected = b"new" if then in ("put", "leave") else b"NoSuchKey"
        if b" 20" not in status or expected not in await nodes.call("GET", target):
            wrong.append((target, status))
    assert wrong == []


async def test_writes_after_a_pause_take_one_round(nodes, tmp_path):
    # Caddy's three health checks of one address race, which leaves spare connections in its pool. A node dates the
    # first request on a proxy's connection by its opening, so a write on a spare one would take two rounds.
    without_checks = partial(re.sub, r"(?m)^\thealth_(uri|interval) .*\n", "")
    ports = [await nodes.start_proxy(name, tmp_path, without_checks) for name in PROXIES if not TLS.context]
    urls = [f"http://127.0.0.1:{port}" for port in ports]
    session = boto3.Session(nodes.credentials.access_key, nodes.credentials.secret_key, region_name="us-east-1")
    clients = [session.client("s3", endpoint_url=url) for url in (nodes.cluster.s3_url("n1"), *urls)]
    ours = await nodes.stack.enter_async_context(DynafsClient(nodes.cluster.url("n1"), is_ring_aware=False))

    async def count_single_rounds(operation, name):
        before = await nodes.writes_in_one_round()
        for number, client in enumerate(clients):
            await asyncio.to_thread(getattr(client, operation), Bucket="demo", Key=f"{name}{number}")
        await ours.put("demo", f"{operation}/{name}", b"")
        return await nodes.writes_in_one_round() - before

    await count_single_rounds("put_object", "warm")
    for operation in ("put_object", "delete_object"):
        await asyncio.sleep(1)
        assert await count_single_rounds(operation, "k") == len(clients) + 1


async def test_steady_upload_with_a_stated_time_is_not_refused(nodes):
    async def upload(piece_bytes):
        target = f"/v1/files/demo/{piece_bytes}"
        body = bytes(50 * piece_bytes)
        reader, writer = await nodes.connect(target)
        writer.write(nodes.encode("PUT", target, body, {SENT: str(int(1000 * time.time()))}).removesuffix(body))
        for number in range(50):
            if number == 10:
                other = asyncio.create_task(nodes.call("PUT", target, b"meanwhile"))
            await asyncio.sleep(0.02)
            writer.write(body[:piece_bytes])
        await other
        assert b" 201 " in await reader.readline()

    await asyncio.gather(upload(1000), upload(80_000))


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
        await leave_at_once(writer, nodes.encode(*request, signed_s_ago=3))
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
