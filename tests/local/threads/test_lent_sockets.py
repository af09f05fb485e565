"""Sockets in the hands of threads."""

import asyncio
import os
import socket
import threading

import pytest

from dynafs.local.threads.sockets import LENT_MAX, LentSocket, arrived_bytes, lend

pytestmark = pytest.mark.everyday


@pytest.fixture
def ends():
    near, far = socket.socketpair()
    near.setblocking(False)
    with near, far:
        yield near, far


async def test_a_job_takes_what_has_arrived_and_does_not_wait_for_the_rest(ends):
    near, far = ends
    far.sendall(b"abc")
    room = bytearray(10)
    assert arrived_bytes(near.fileno()) == 3
    assert await lend(near.fileno(), LentSocket.receive, memoryview(room)) == 3
    assert room[:3] == b"abc"


async def test_a_job_leaves_the_bytes_behind_its_room(ends):
    near, far = ends
    far.sendall(b"abcdef")
    assert await lend(near.fileno(), LentSocket.receive, memoryview(bytearray(4))) == 4
    assert near.recv(10) == b"ef"


async def test_a_job_sends_what_fits_and_tells_how_much(ends):
    near, far = ends
    data = os.urandom(4 << 20)
    sent_bytes = await lend(near.fileno(), LentSocket.send, memoryview(data))
    near.close()
    assert 0 < sent_bytes < len(data)
    assert far.makefile("rb").read() == data[:sent_bytes]


async def test_the_end_of_the_stream_stops_a_job_without_an_error(ends):
    near, far = ends
    far.close()
    assert await lend(near.fileno(), LentSocket.receive, memoryview(bytearray(4))) == 0
    assert await lend(near.fileno(), LentSocket.send, memoryview(b"abc")) == 0


async def test_a_job_never_reaches_the_connection_that_inherits_its_number(ends):
    near, far = ends
    may_go_on = threading.Event()
    job = lend(near.fileno(), lambda lent: may_go_on.wait(10) and lent.send(memoryview(b"private")))
    other, stranger = socket.socketpair()
    with other, stranger:
        os.dup2(other.fileno(), near.fileno())
        may_go_on.set()
        await job
        assert arrived_bytes(stranger.fileno()) == 0
    assert far.recv(10) == b"private"


async def test_beyond_the_cap_the_loop_keeps_the_work(ends):
    near, _ = ends
    may_go_on = threading.Event()
    jobs = [lend(near.fileno(), lambda _: may_go_on.wait(10)) for _ in range(LENT_MAX + 1)]
    may_go_on.set()
    assert jobs.pop() is None
    await asyncio.gather(*jobs)
    assert await lend(near.fileno(), lambda _: "again") == "again"
