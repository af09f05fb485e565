"""A request that falls back from the fast path continues: nothing about it starts anew."""

import asyncio
import socket
import struct
import time
from contextlib import AsyncExitStack

import pytest

from dynafs.cluster.coordinator.late_writes import PROMPT_S
from dynafs.http.fast_path.request import BODY_WAIT_S
from dynafs.http.pipeline.exchange import Exchange
from tests.support.native.fast_path import KIB, MIB, next_response
from tests.support.s3.both_paths import Node, request
from tests.support.s3.raw_requests import head_of
from tests.support.waiting import until

BODY = b"x" * 100 * KIB
BODY_WAIT = "dynafs.http.fast_path.request.BODY_WAIT_S"
#: Says that 1 MiB of framing holds ten bytes.
FALSE_FRAMING = {"X-Amz-Content-Sha256": "STREAMING-UNSIGNED-PAYLOAD-TRAILER", "X-Amz-Decoded-Content-Length": "10"}


class Connected(Node):
    async def connect(self, target="/"):
        port = self.cluster.http_ports["n1"] if target.startswith("/v1/") else self.port
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        self.stack.callback(writer.close)
        return reader, writer

    async def read(self, target):
        reader, writer = await self.connect()
        writer.write(head_of(request("GET", target)))
        return (await next_response(reader, "GET"))[1]


@pytest.fixture
async def node(tmp_path, request):
    node = Connected(tmp_path, bytes_per_s_per_key_max=getattr(request, "param", 0))
    async with AsyncExitStack() as node.stack:
        node.stack.push_async_callback(node.cluster.stop)
        await node.start()
        node.traced.clear()
        yield node


def reset(writer):
    writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    writer.transport.abort()


def before_admission(monkeypatch, step):
    """Await a step of the test wherever a request may have to wait for its turn."""
    admit = Exchange.admit

    async def delayed(self, request, *arguments, **options):
        await step(request)
        await admit(self, request, *arguments, **options)

    monkeypatch.setattr(Exchange, "admit", delayed)


@pytest.mark.parametrize(("leaves", "kept"), [(True, b"later"), (False, BODY)], ids=["abandoned", "awaited"])
async def test_stalled_write_replaces_a_later_one_only_if_its_client_waits(node, leaves, kept):
    reader, writer = await node.connect()
    writer.write(head_of(request("PUT", "/bbb/k", body=BODY)) + BODY[:9000])
    await asyncio.sleep(PROMPT_S + BODY_WAIT_S / 4)
    await node.send(request("PUT", "/bbb/k", body=b"later"))
    await asyncio.sleep(PROMPT_S)
    writer.write(BODY[9000:])
    if leaves:
        writer.write_eof()
    assert ((await next_response(reader, "PUT"))[0] == 200) != leaves
    assert await node.read("/bbb/k") == kept


async def test_steady_write_keeps_advancing_its_date_across_the_fall_back(node):
    reader, writer = await node.connect()
    writer.write(head_of(request("PUT", "/bbb/k", body=BODY)))
    for number in range(50):
        if number == 35:
            await node.send(request("PUT", "/bbb/k", body=b"meanwhile"))
        await asyncio.sleep(0.02)
        writer.write(BODY[: 2 * KIB])
    writer.write_eof()
    assert (await next_response(reader, "PUT"))[0] == 200
    assert await node.read("/bbb/k") == BODY


async def test_request_has_one_record_that_covers_both_paths(node, monkeypatch):
    """For each kind of fall-back: a download that must be streamed, a refused read, and a refused write."""
    await node.send(request("PUT", "/bbb/large", body=bytes(MIB + 1), scheme="v4-query"))
    began = []

    async def wait_on_fast_path(request):
        if request.is_fast:
            began.append(request.request_id)
            await asyncio.sleep(0.05)

    before_admission(monkeypatch, wait_on_fast_path)
    for root in ("", "/v1/files"):
        for raw in (
            request("GET", f"{root}/bbb/large"),
            request("GET", f"{root}/aaa/k", added=[("Referer", "banned")]),
            request("PUT", f"{root}/bbb/k", [("Content-Type", "a" * 2000)]),
        ):
            node.traced.clear()
            await node.send(raw)
            (traced,) = node.traced
            assert (traced.request, traced.received_bytes) == (began.pop(), len(raw.body))
            assert traced.duration_ms >= 45


async def test_link_that_expires_while_its_body_arrives_is_accepted(node, monkeypatch):
    raw = request("PUT", "/bbb/k", scheme="v4-query", body=BODY)
    reader, writer = await node.connect()
    writer.write(head_of(raw))
    await until(lambda: node.services.upload_buffers.reservation_count)
    now_s = time.time
    monkeypatch.setattr(time, "time", lambda: now_s() + 3700)
    await asyncio.sleep(2 * BODY_WAIT_S)
    writer.write(BODY)
    assert (await next_response(reader, "PUT"))[0] == 200
    assert "403 Forbidden" in await node.send(raw)


@pytest.mark.parametrize("node", [50 * KIB], indirect=True, ids=["limited"])
@pytest.mark.parametrize("wait_s", [1, 0], ids=["before", "after"])
async def test_upload_that_is_reset_is_audited_and_charged_with_what_has_arrived(node, monkeypatch, wait_s):
    """Before or after its fall-back."""
    monkeypatch.setattr(BODY_WAIT, wait_s)
    _, writer = await node.connect()
    writer.write(head_of(request("PUT", "/bbb/k", body=bytes(MIB))))
    await until(lambda: node.services.upload_buffers.reservation_count)
    writer.write(bytes(1000 * KIB))
    await writer.drain()
    await asyncio.sleep(0.2)
    reset(writer)
    await until(lambda: node.audit_log.exists() and node.lines() and node.lines()[-1]["operation"] == "PutObject")
    assert (node.lines()[-1]["size_bytes"], node.services.upload_buffers.held_bytes) == (1000 * KIB, 0)
    assert "SlowDown" in await node.send(request("PUT", "/bbb/k"))


async def test_malformed_chunks_that_came_with_the_head_are_audited(node):
    head = head_of(request("PUT", "/bbb/k", FALSE_FRAMING, scheme="v4-query", body=b""))
    reader, writer = await node.connect()
    writer.write(head.replace(b"Content-Length: 0", b"Transfer-Encoding: chunked") + b"no chunk at all\r\n")
    assert (await next_response(reader, "PUT"))[0] == 400
    assert [(one.operation, one.key) for one in node.traced] == [("PutObject", "tester")]


@pytest.mark.parametrize("fields", [{}, FALSE_FRAMING], ids=["plain", "false length"])
async def test_buffered_body_stays_in_the_budget_until_the_general_path_has_it(node, monkeypatch, fields):
    buffers = node.services.upload_buffers
    held = []

    async def note_memory(request):
        if not request.is_fast:
            held.append(buffers.held_bytes)

    before_admission(monkeypatch, note_memory)
    _, writer = await node.connect()
    writer.write(head_of(request("PUT", "/bbb/k", fields, scheme="v4-query", body=bytes(MIB))) + BODY)
    await until(lambda: held)
    assert held == [MIB]
    await until(lambda: buffers.held_bytes <= len(BODY))
    writer.close()
    await until(lambda: node.traced)
    assert (buffers.held_bytes, buffers.reservation_count) == (0, 0)
