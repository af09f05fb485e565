"""Clients that send or take too little: what they hold, and when they are cut."""

import asyncio
import json
import socket
import time
from pathlib import Path

import pytest
from aiohttp import ClientSession, TCPConnector

from dynafs.cluster.admission import reservation
from dynafs.config import HttpSettings
from dynafs.errors import BodyIncomplete, BodyTooSlow
from dynafs.http.connections.pace import Pace
from dynafs.sim.environment.loop import run_virtually
from tests.support.native.idle_clients import MIB, open_from
from tests.support.raw_http import hang_up
from tests.support.tls_switch import TLS
from tests.support.waiting import WAIT_S_MAX, until

#: Slow clients are cut off only to make room for others.
PATIENT = {"body_rate_window_s": 600.0, "body_stall_timeout_s": 600.0}
FORM_HEAD = (
    b"POST /v1/files/d HTTP/1.1\r\nHost: localhost\r\nContent-Type: multipart/form-data; boundary=b\r\n"
    b"Content-Length: 100000000\r\n\r\n--b\r\nContent-Disposition: form-data; name=f; filename=f\r\n\r\n"
)


async def trickle(writer: asyncio.StreamWriter) -> None:
    while True:
        writer.write(b"x")
        await asyncio.sleep(0.02)


@pytest.mark.parametrize(
    "head",
    [b"PUT /v1/files/d/x HTTP/1.1\r\nHost: localhost\r\nContent-Length: 100000000\r\n\r\n",
     FORM_HEAD,
     b"PUT /v1/buckets/d HTTP/1.1\r\nHost: localhost\r\nContent-Length: 4000\r\n\r\n"],
    ids=["PUT", "form", "small body"],
)  # fmt: skip
async def test_body_below_the_least_rate_is_refused(make_cluster, head: bytes) -> None:
    """Byte by byte, without ever falling silent: 408, the connection closes, and nothing is held."""
    cluster = make_cluster(http={"body_rate_bytes_per_s_min": 10_000, "body_rate_window_s": 0.5})
    await cluster.start()
    reader, writer = await open_from("127.0.0.1", cluster.http_ports["n1"], head)
    sending = asyncio.create_task(trickle(writer))
    async with asyncio.timeout(WAIT_S_MAX):
        answer = await reader.readuntil(b"}}\n")
    assert answer.startswith(b"HTTP/1.1 408")
    assert b"\r\nConnection: close\r\n" in answer
    assert b"body_too_slow" in answer
    sending.cancel()
    hang_up(writer)
    await until(lambda: not cluster.nodes["n1"].services.upload_buffers.held_bytes)


@pytest.mark.parametrize("what", ["whole", "one chunk", "range", "ranges", "chunk"])
async def test_unread_download_is_cut_with_one_event(make_cluster, session: ClientSession, what: str, events) -> None:
    """A client that takes nothing is cut; its room comes back, and the log has it once."""
    cluster = make_cluster(cluster={"chunk_size_bytes": 16 * MIB}, timeouts={"request_s": WAIT_S_MAX})
    await cluster.launch("n1", http={"body_rate_window_s": 0.6})
    await cluster.start("n2", "n3")
    size_bytes = 16 * MIB if what == "one chunk" else 40 * MIB
    # On a busy machine, the upload would be too slow for n1.
    async with session.put(cluster.file_url("d/large", "n2"), data=bytes(size_bytes)) as response:
        assert response.status == 201
    path, header = "/v1/files/d/large", b""
    if what == "chunk":
        async with session.get(f"{cluster.url('n2')}/v1/metadata/d/large") as response:
            path = "/v1/chunks/" + (await response.json())["chunks"][0]["id"]
    if what.startswith("range"):
        header = b"Range: bytes=0-30000000" + b",30000010-41943039" * (what == "ranges") + b"\r\n"
    events.clear()
    reader, writer = await open_from(
        "127.0.0.1",
        cluster.http_ports["n1"],
        b"GET %b HTTP/1.1\r\nHost: localhost\r\n%b\r\n" % (path.encode(), header),
        1,
    )
    downloads = cluster.nodes["n1"].services.downloads
    await until(lambda: any(one["event"] == "download.aborted" for one in events))
    await until(lambda: not downloads.held_bytes)
    reply = [(e["event"], e.get("code")) for e in events if e["event"].startswith(("download", "http.refused"))]
    assert reply == [("download.aborted", "client_stalled")]
    with pytest.raises((ConnectionError, asyncio.IncompleteReadError)):
        await reader.readexactly(size_bytes)
    hang_up(writer)


@pytest.mark.parametrize(("size_bytes", "count"), [(3 * MIB, 1), (64 << 10, 30)], ids=["download", "small responses"])
async def test_slow_reader_gets_everything(make_cluster, session: ClientSession, size_bytes: int, count: int) -> None:
    """For longer than the stall timeout, all that it reads comes from the kernel's queue."""
    cluster = make_cluster(count=2, n=2, r=1, w=2)
    await cluster.launch("n1", http={"body_stall_timeout_s": 0.8, "body_rate_bytes_per_s_min": 1})
    await cluster.start("n2")
    async with session.put(cluster.file_url("d/x", "n2"), data=bytes(size_bytes)) as response:
        assert response.status == 201

    def read_slowly() -> int:
        connection, received_bytes = socket.socket(), 0
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        connection.settimeout(WAIT_S_MAX)
        connection.connect(("127.0.0.1", cluster.http_ports["n1"]))
        with TLS.wrap(connection) as client:
            client.sendall(b"GET /v1/files/d/x HTTP/1.1\r\nHost: localhost\r\n\r\n" * count)
            pauses_s = iter([0.05] * 45)
            while received_bytes < size_bytes * count and (piece := client.recv(MIB)):
                received_bytes += piece.count(0)
                time.sleep(next(pauses_s, 0))
        return received_bytes

    assert await asyncio.to_thread(read_slowly) == size_bytes * count


async def test_one_byte_uploads_do_not_stop_others(make_cluster) -> None:
    """Room is taken by bytes that came: five uploads of chunks of 16 MiB and a byte each are five bytes."""
    cluster = make_cluster(limits={"admission_timeout_s": 2.0})
    await cluster.start()
    async with ClientSession() as session:
        async with session.put(f"{cluster.url()}/v1/buckets/huge", json={"chunk_size_bytes": 16 * MIB}) as response:
            assert response.status == 201
        head = b"PUT /v1/files/huge/%d HTTP/1.1\r\nHost: localhost\r\nContent-Length: 99999999\r\n\r\nx"
        strangers = [await open_from("127.0.0.2", cluster.http_ports["n1"], head % i) for i in range(5)]
        buffers = cluster.nodes["n1"].services.upload_buffers
        await until(lambda: buffers.held_bytes == 5)
        async with session.put(cluster.file_url("d/x"), data=bytes(3 * MIB)) as response:
            assert response.status == 201
        for _, writer in strangers:
            hang_up(writer)
        await until(lambda: not buffers.held_bytes)


async def test_uploads_beyond_the_budget_wait_and_then_get_503(make_cluster, monkeypatch) -> None:
    """Bytes in flight have one limit; what does not fit gets the time to try again, and all is given back."""
    monkeypatch.setattr("dynafs.objects.contents.parking.CROWDED_PERCENT", 100)
    # The first upload must not be cut off to make room.
    for name in ("LAG_S_MAX", "LAG_ABOVE_SHARE_S_MAX", "HOLD_S_MAX"):
        monkeypatch.setattr(reservation, name, WAIT_S_MAX)
    cluster = make_cluster(limits={"upload_seat_bytes": MIB, "admission_timeout_s": 0.3})
    await cluster.start()
    head = b"PUT /v1/files/d/big HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 4000000\r\n\r\n"
    _, writer = await open_from("127.0.0.1", cluster.http_ports["n1"], head + bytes(MIB - 10))
    buffers = cluster.nodes["n1"].services.upload_buffers
    await until(lambda: buffers.held_bytes == MIB - 10)
    async with ClientSession(connector=TCPConnector()) as session:
        async with session.put(cluster.file_url("d/third"), data=bytes(100)) as response:
            assert (response.status, (await response.json())["error"]["code"]) == (503, "overloaded")
            assert int(response.headers["Retry-After"]) >= 1
        hang_up(writer)
        await until(lambda: not buffers.held_bytes)
        async with session.put(cluster.file_url("d/third"), data=bytes(100)) as response:
            assert response.status == 201


async def test_stalled_upload_gives_way_to_another_address(make_cluster, monkeypatch) -> None:
    """A full budget of chunks that do not come to an end is cleared when another client needs it."""
    monkeypatch.setattr("dynafs.objects.contents.parking.CROWDED_PERCENT", 100)
    cluster = make_cluster(limits={"upload_seat_bytes": 2 * MIB, "admission_timeout_s": WAIT_S_MAX}, http=PATIENT)
    await cluster.start()
    head = b"PUT /v1/files/d/%d HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 4000000\r\n\r\n"
    strangers = [await open_from("127.0.0.2", cluster.http_ports["n1"], head % i + bytes(MIB - 10)) for i in range(2)]
    buffers = cluster.nodes["n1"].services.upload_buffers
    await until(lambda: buffers.held_bytes == 2 * MIB - 20)
    async with ClientSession() as session, session.put(cluster.file_url("d/x"), data=bytes(3 * MIB)) as response:
        assert response.status == 201
    reading = [asyncio.create_task(reader.readuntil(b"}}\n")) for reader, _ in strangers]
    done, left = await asyncio.wait(reading, timeout=WAIT_S_MAX, return_when=asyncio.FIRST_COMPLETED)
    assert b"body_too_slow" in done.pop().result()
    for task in left:
        task.cancel()
    for _, writer in strangers:
        hang_up(writer)


async def test_stalled_downloads_give_way_to_another_address(make_cluster, session: ClientSession) -> None:
    """Downloads that are not read hold all there is until another client asks."""
    limits = {"download_bytes": 2 * 16 * MIB, "admission_timeout_s": WAIT_S_MAX}
    cluster = make_cluster(limits=limits, http=PATIENT, timeouts={"request_s": WAIT_S_MAX})
    await cluster.start()
    async with session.put(f"{cluster.url()}/v1/buckets/huge", json={"chunk_size_bytes": 16 * MIB}):
        pass
    async with session.put(cluster.file_url("huge/f"), data=bytes(33 * MIB)) as response:
        assert response.status == 201
    ask = b"GET /v1/files/huge/f HTTP/1.1\r\nHost: localhost\r\n\r\n"
    strangers = [await open_from("127.0.0.2", cluster.http_ports["n1"], ask, 1) for _ in range(4)]
    downloads = cluster.nodes["n1"].services.downloads
    await until(lambda: downloads.held_bytes == 32 * MIB)
    async with session.get(cluster.file_url("huge/f")) as response:
        assert (response.status, len(await response.read())) == (200, 33 * MIB)
    for _, writer in strangers:
        hang_up(writer)
    await until(lambda: not downloads.held_bytes)


def test_only_time_that_the_client_is_waited_for_counts() -> None:
    """An upload that waits for this node is not slow; one that catches up is forgiven; a burst buys no pause."""
    settings = HttpSettings(body_rate_bytes_per_s_min=100, body_rate_window_s=10, body_stall_timeout_s=20)

    async def arrive(after_s: float, size_bytes: int) -> bytes:
        await asyncio.sleep(after_s)
        return bytes(size_bytes)

    async def main() -> None:
        pace = Pace("a", settings)
        await asyncio.sleep(1000)
        assert (pace.waited_s(), pace.lag_s()) == (0, 0)
        await pace.receive(arrive(9, 100))
        assert (pace.waited_s(), pace.lag_s()) == (9, 8)
        assert pace.is_behind
        pace.move(10_000)
        assert pace.lag_s() == 0
        for _ in range(18):
            await pace.receive(arrive(1, 50))
        with pytest.raises(BodyTooSlow):
            await pace.receive(arrive(2, 50))
        cut = Pace("a", settings)
        cut.cut()
        with pytest.raises(BodyTooSlow):
            await cut.receive(arrive(9, 100))
        assert cut.waited_s() == 0
        with pytest.raises(BodyIncomplete):
            await Pace("a", HttpSettings(body_stall_timeout_s=5)).receive(arrive(6, 1))

    run_virtually(main())


def test_slow_error_is_retryable_and_names_the_rate() -> None:
    """A program can act on it."""
    error = BodyTooSlow("too slow", rate_min="16384 bytes/s")
    assert (error.code, error.retryable, json.dumps(error.evidence)) == (
        "body_too_slow",
        True,
        '{"rate_min": "16384 bytes/s"}',
    )


@pytest.mark.parametrize(("size_bytes", "count"), [(8 * MIB, 1), (64 << 10, 100)], ids=["download", "small responses"])
async def test_kernel_keeps_nothing_for_a_client_that_was_cut_off(make_cluster, session, size_bytes, count) -> None:
    """After an orderly close, the unread bytes would stay queued for as long as the client answers window probes."""
    cluster = make_cluster()
    await cluster.launch("n1", http={"body_stall_timeout_s": 0.3})
    await cluster.start("n2", "n3")
    async with session.put(cluster.file_url("d/f", "n2"), data=bytes(size_bytes)) as response:
        assert response.status == 201
    request = b"GET /v1/files/d/f HTTP/1.1\r\nHost: localhost\r\n\r\n"
    _, writer = await open_from("127.0.0.1", cluster.http_ports["n1"], count * request, 1)
    node_side = f":{cluster.http_ports['n1']:04X} 0100007F:{writer.get_extra_info('sockname')[1]:04X} "

    def is_in_kernel():
        return node_side in Path("/proc/net/tcp").read_text()

    await until(is_in_kernel)
    await until(lambda: not is_in_kernel())
    hang_up(writer)
