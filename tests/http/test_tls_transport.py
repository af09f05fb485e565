"""The TLS transport, alone: the event loop and threads take turns, and the client sees one orderly stream."""

import asyncio
import os
import socket
import ssl
import threading
import weakref
from contextlib import suppress
from functools import wraps

import pytest
import uvloop

from dynafs.http.connections.certificate import ServerCertificate
from dynafs.http.connections.tls.session import BATCH_SIZE_BYTES, Session
from dynafs.http.connections.tls.transport import TlsTransport
from dynafs.launch.dev_certificate import prepare_certificate
from dynafs.local.threads.sockets import LentSocket
from tests.support.waiting import WAIT_S_MAX, until

DATA = os.urandom(3 << 20)


class Ends(asyncio.Protocol):
    """A transport, what its protocol has seen, and a client with a blocking socket."""

    def __init__(self, files, run, version):
        self.files, self.run, self.version = files, run, version
        self.received, self.calls = bytearray(), []

    def data_received(self, data):
        self.received += data

    def eof_received(self):
        self.calls.append("eof")
        return True

    def pause_writing(self):
        self.calls.append("pause")

    def resume_writing(self):
        self.calls.append("resume")

    def connection_lost(self, _exc):
        self.calls.append("lost")

    async def connect(self):
        near, self.socket = socket.socketpair()
        self.socket.settimeout(WAIT_S_MAX)
        context = ssl.create_default_context(cafile=self.files.authority)
        context.maximum_version = self.version
        self.incoming, self.outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self.tls = context.wrap_bio(self.incoming, self.outgoing, server_hostname="localhost")
        session = Session(ServerCertificate(self.files.certificate, self.files.key).current_context())
        for _ in range(3):
            with suppress(ssl.SSLWantReadError):
                self.tls.do_handshake()
            session.shake_hands(self.outgoing.read())
            self.incoming.write(session.take_output())
        tcp, _ = await asyncio.get_running_loop().connect_accepted_socket(asyncio.Protocol, near)
        self.transport = TlsTransport(tcp, session, self)
        self.transport.start()

    def records(self, data):
        self.tls.write(data)
        return self.outgoing.read()

    def close_notify(self):
        with suppress(ssl.SSLWantReadError):
            self.tls.unwrap()
        return self.outgoing.read()

    async def read_to_end(self):
        """Return what the client gets, and whether close_notify ends it."""
        while ciphertext := await asyncio.to_thread(self.socket.recv, 1 << 20):
            self.incoming.write(ciphertext)
        found = bytearray()
        try:
            with suppress(ssl.SSLZeroReturnError):
                while piece := self.tls.read(1 << 14):
                    found += piece
        except ssl.SSLWantReadError:
            return found, False
        return found, True

    async def receive_in_thread(self, size_bytes):
        room = memoryview(bytearray(size_bytes))
        return room[: await self.transport.lend(LentSocket.receive, room)]


@pytest.fixture(scope="module")
def files(tmp_path_factory):
    return prepare_certificate(tmp_path_factory.mktemp("tls"))


@pytest.fixture(
    params=[
        (uvloop.run, ssl.TLSVersion.TLSv1_3),
        (uvloop.run, ssl.TLSVersion.TLSv1_2),
        (asyncio.run, ssl.TLSVersion.TLSv1_3),
    ],
    ids=["uvloop", "tls1.2", "asyncio"],
)
def ends(files, request):
    return Ends(files, *request.param)


def connected(test):
    """Run a test in the event loop of its `ends`, where no callback may fail."""

    async def main(ends, arguments):
        errors = []
        asyncio.get_running_loop().set_exception_handler(lambda _, context: errors.append(context))
        await ends.connect()
        with ends.socket:
            try:
                await test(ends, **arguments)
            finally:
                ends.transport.abort()
                await until(lambda: "lost" in ends.calls)
        assert not errors

    return wraps(test)(lambda ends, **arguments: ends.run(main(ends, arguments)))


@connected
async def test_what_a_thread_leaves_arrives_without_further_input(ends):
    """Within a record, at its end, and before the next one."""
    for size_bytes in (1, 16_384, 39_999):
        ends.transport.pause_reading()
        ends.socket.sendall(ends.records(DATA[:40_000]))
        ends.received[:] = await ends.receive_in_thread(size_bytes)
        assert len(ends.received) == size_bytes
        ends.transport.resume_reading()
        await until(lambda: ends.received == DATA[:40_000])


@connected
async def test_a_record_may_begin_in_a_thread_and_end_in_the_loop(ends):
    records = ends.records(DATA[:20_000])
    ends.transport.pause_reading()
    ends.socket.sendall(records[:-1])
    assert await ends.receive_in_thread(20_000) == DATA[:16_384]
    ends.transport.resume_reading()
    ends.socket.sendall(records[-1:])
    await until(lambda: ends.received == DATA[16_384:20_000])


@pytest.mark.parametrize("is_lent", [False, True])
@connected
async def test_a_changed_record_ends_the_connection(ends, is_lent):
    records = bytearray(ends.records(b"changed"))
    records[-1] ^= 1
    ends.socket.sendall(records + ends.records(b"later"))
    if is_lent:
        ends.transport.pause_reading()
        assert not await ends.receive_in_thread(100)
    await until(lambda: ends.calls == ["lost"])
    assert not ends.received


@pytest.mark.parametrize("is_notified", [False, True])
@connected
async def test_a_client_that_has_ended_its_side_gets_a_response(ends, is_notified):
    ends.transport.pause_reading()
    ends.socket.sendall(ends.records(b"request"))
    if is_notified:
        ends.socket.sendall(ends.close_notify() + b"ignored")
    else:
        ends.socket.shutdown(socket.SHUT_WR)
    assert await ends.receive_in_thread(3) == b"req"
    ends.transport.resume_reading()
    await until(lambda: ends.calls == ["eof"])
    assert ends.received == b"uest"
    ends.transport.write(b"response")
    ends.transport.close()
    assert await ends.read_to_end() == (b"response", True)


@connected
async def test_a_client_that_does_not_read_holds_one_batch_and_no_thread(ends):
    ends.transport.set_write_buffer_limits(high=0)
    sent_bytes = await ends.transport.lend(LentSocket.send, memoryview(DATA))
    assert sent_bytes < len(DATA)
    assert 0 < ends.transport.get_write_buffer_size() < 1.01 * BATCH_SIZE_BYTES
    await until(lambda: ends.calls == ["pause"])
    ends.transport.write(DATA[sent_bytes:])
    ends.transport.close()
    assert await ends.read_to_end() == (DATA, True)


def send_later(transport, data):
    """Lend a transport to a job that sends once the returned event is set, and give up on the job."""
    may_go_on = threading.Event()
    transport.lend(lambda lent: may_go_on.wait(WAIT_S_MAX) and lent.send(memoryview(data))).cancel()
    return may_go_on


@connected
async def test_writes_and_a_close_wait_for_a_job_even_if_its_caller_has_given_up(ends):
    may_go_on = send_later(ends.transport, b"first")
    await asyncio.sleep(0.01)
    assert ends.transport.lend(LentSocket.send, memoryview(b"never")) is None
    ends.transport.write(b" second")
    ends.transport.close()
    assert ends.calls == ["pause"]
    may_go_on.set()
    assert await ends.read_to_end() == (b"first second", True)


@connected
async def test_what_arrives_during_a_job_waits_in_the_kernel(ends):
    may_go_on = send_later(ends.transport, b"response")
    sending = asyncio.create_task(asyncio.to_thread(ends.socket.sendall, ends.records(DATA)))
    await asyncio.sleep(0.05)
    assert not sending.done()
    assert not ends.received
    may_go_on.set()
    await sending
    await until(lambda: ends.received == DATA)


@connected
async def test_an_abort_waits_for_no_job_and_shows_as_truncation(ends):
    may_go_on = send_later(ends.transport, b"part")
    ends.transport.abort()
    await until(lambda: ends.calls == ["lost"])
    may_go_on.set()
    assert await ends.read_to_end() == (b"part", False)


@connected
async def test_closed_connection_keeps_no_buffers_while_something_refers_to_it(ends):
    tls = weakref.ref(ends.transport.get_extra_info("ssl_object"))
    ends.transport.write(DATA)
    ends.transport.abort()
    await until(lambda: "lost" in ends.calls)
    assert tls() is None


@pytest.mark.parametrize("is_paused", [False, True])
@connected
async def test_a_client_that_sends_after_the_close_gets_the_whole_response(ends, is_paused):
    if is_paused:
        ends.transport.pause_reading()
    ends.transport.write(response := b"refused" if is_paused else DATA)
    ends.transport.close()
    await asyncio.to_thread(ends.socket.sendall, ends.records(DATA))
    assert await ends.read_to_end() == (response, True)
    assert not ends.received
    ends.socket.close()
    await until(lambda: "lost" in ends.calls)


@connected
async def test_a_client_that_never_closes_is_not_awaited_for_ever(ends, monkeypatch):
    monkeypatch.setattr("dynafs.http.connections.tls.transport.LINGER_S", 0.01)
    ends.transport.close()
    await until(lambda: "lost" in ends.calls)
