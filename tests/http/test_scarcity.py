"""Limits on slow clients and crowds act only when something is scarce."""

import asyncio
import socket
import time
from contextlib import ExitStack

import pytest

from dynafs.client import DynafsClient
from dynafs.config import HttpSettings
from dynafs.config.defaults import with_defaults
from dynafs.config.loading import draft_settings
from dynafs.errors import BodyIncomplete, BodyTooSlow
from dynafs.http.connections import connection_limits
from dynafs.http.connections.pace import Pace
from dynafs.sim.environment.loop import run_virtually
from tests.support.file_requests import put
from tests.support.native.idle_clients import client_hello, open_from
from tests.support.raw_http import hang_up
from tests.support.s3.servers import SINGLE
from tests.support.waiting import WAIT_S_MAX, until, until_equal

MIB = 1 << 20
PUT = b"PUT /v1/files/d/new HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n"
GET = b"GET /v1/files/d/old HTTP/1.1\r\nHost: localhost\r\n\r\n"


def settings_of(http: dict) -> HttpSettings:
    tables = {"http": http}
    return draft_settings(with_defaults(tables, draft_settings(tables))).http


def receive(http: dict, pauses_s: list[float]) -> int:
    """Receive 10 kB after each pause, in virtual time; return the size of the body."""

    async def main() -> int:
        pace = Pace("a", settings_of(http))
        return sum([len(await pace.receive(asyncio.sleep(pause_s, bytes(10_000)))) for pause_s in pauses_s])

    return run_virtually(main())


@pytest.mark.everyday
@pytest.mark.parametrize("pauses_s", [[1] * 120, [45], [500] * 3], ids=["weak link", "pause", "long pauses"])
def test_slow_upload_finishes_while_nobody_waits(pauses_s) -> None:
    assert receive({}, pauses_s) == 10_000 * len(pauses_s)


@pytest.mark.everyday
@pytest.mark.parametrize(
    ("http", "pauses_s", "error"),
    [
        ({"body_rate_window_s": 30}, [31], BodyTooSlow),
        ({"body_rate_bytes_per_s_min": 16384}, [1] * 120, BodyTooSlow),
        ({"body_rate_bytes_per_s_min": 1 << 30}, [29.9995, 1], BodyTooSlow),
        ({"body_stall_timeout_s": 60}, [61], BodyIncomplete),
        ({}, [601], BodyIncomplete),
    ],
)
def test_stall_timeout_and_chosen_limits_apply_while_nobody_waits(http, pauses_s, error) -> None:
    with pytest.raises(error):
        receive(http, pauses_s)


@pytest.mark.everyday
@pytest.mark.parametrize(
    ("http", "count"),
    [({}, 3072), ({"connections_max": 2000}, 1500), ({"connections_max": 2000, "connections_per_address_max": 9}, 9)],
)
def test_one_address_may_have_most_connections(http, count) -> None:
    assert settings_of(http).connections_per_address_max == count


@pytest.mark.everyday
async def test_cutting_an_upload_that_is_already_ending_does_not_fail_the_caller() -> None:
    pace = Pace("a", HttpSettings())
    receiving = asyncio.create_task(pace.receive(asyncio.Future()))
    await asyncio.sleep(0)
    while not receiving.done():
        pace.cut()
        await asyncio.sleep(0)
    assert isinstance(receiving.exception(), BodyTooSlow)


async def test_client_outlasts_a_source_that_begins_after_the_idle_timeout(make_cluster) -> None:
    cluster = make_cluster(**SINGLE, http={"idle_timeout_s": 1.0})
    await cluster.start()

    async def dump():
        await asyncio.sleep(2.5)
        yield b"late"

    async with DynafsClient(cluster.url()) as client:
        await client.put("d", "dump", dump())
        assert await client.get("d", "dump") == b"late"


async def test_download_below_the_minimum_rate_has_not_stalled(make_cluster, session) -> None:
    http = {"body_stall_timeout_s": 1.0, "body_rate_bytes_per_s_min": 1 << 30, "body_rate_window_s": 600}
    cluster = make_cluster(**SINGLE, http=http)
    await cluster.start()
    assert await put(session, cluster.file_url("d/old"), bytes(24 * MIB)) == 201
    async with session.get(cluster.file_url("d/old")) as response:
        for _ in range(48):
            await response.content.readexactly(MIB // 2)
            await asyncio.sleep(0.05)


@pytest.mark.parametrize(
    ("stalled_request", "size_bytes"),
    [(PUT % MIB, 1), (GET, 8 * MIB), (100 * GET, 60_000)],
    ids=["upload", "download", "small responses"],
)
async def test_stalled_transfer_gives_its_connection_to_a_new_client(
    make_cluster, session, monkeypatch, stalled_request, size_bytes
) -> None:
    monkeypatch.setattr(connection_limits, "LAG_S_MAX", 0.3, raising=False)
    cluster = make_cluster(**SINGLE, http={"connections_max": 2, "body_rate_window_s": 600})
    await cluster.start()
    assert await put(session, cluster.file_url("d/old"), bytes(size_bytes)) == 201
    port = cluster.http_ports["n1"]
    connections = cluster.nodes["n1"].http.limits.total
    steady_reader, steady = await open_from("127.0.0.1", port, PUT % (20 * 8192))
    await until(lambda: not connections.fresh)
    _, stalled = await open_from("127.0.0.1", port, stalled_request, 1)
    try:
        for _ in range(19):
            await asyncio.sleep(0.1)
            steady.write(bytes(8192))
        assert await put(session, cluster.file_url("d/other"), b"x") == 201
        steady.write(bytes(8192))
        assert (await steady_reader.readline()).startswith(b"HTTP/1.1 201")
    finally:
        hang_up(steady)
        hang_up(stalled)


async def test_reader_that_has_buffered_ahead_gives_way_although_its_average_rate_is_high(
    make_cluster, session, monkeypatch
) -> None:
    """At the minimum rate, its first 4 MiB would last for four minutes."""
    monkeypatch.setattr(connection_limits, "LAG_S_MAX", 0.3)
    cluster = make_cluster(**SINGLE, http={"connections_max": 1, "body_rate_window_s": 600})
    await cluster.launch("n1")
    await until(lambda: cluster.nodes["n1"].services.readiness() == "ready")
    assert await put(session, cluster.file_url("d/old"), bytes(16 * MIB)) == 201
    reader, writer = await open_from("127.0.0.1", cluster.http_ports["n1"], GET, 64 << 10)
    try:
        await reader.readexactly(4 * MIB)
        await until_equal(201, lambda: put(session, cluster.file_url("d/other"), b"x"))
        with pytest.raises((ConnectionError, asyncio.IncompleteReadError)):
            await reader.readexactly(12 * MIB)
    finally:
        hang_up(writer)


async def test_busy_node_answers_every_handshake_of_a_crowd_from_one_address(make_cluster) -> None:
    http = {"tls_auto": True, "header_timeout_s": 1.0}
    cluster = make_cluster(**SINGLE, http=http)
    await cluster.launch("n1")
    address = ("127.0.0.1", cluster.http_ports["n1"])
    hello = client_hello()
    with ExitStack() as stack:
        crowd = [stack.enter_context(socket.create_connection(address, WAIT_S_MAX)) for _ in range(200)]
        for client in crowd:
            client.sendall(hello)
        replies = asyncio.create_task(asyncio.to_thread(lambda: [client.recv(1) for client in crowd]))
        while not replies.done():
            time.sleep(0.03)  # an iteration of a busy event loop
            await asyncio.sleep(0)
        assert replies.result().count(b"\x16") == len(crowd)
