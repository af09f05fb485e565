"""Bodies that threads receive and send: the stream of requests stays in step, and no wrong byte leaves a node.

Clients are blocking sockets in threads of their own, so that bytes pile up while the node is busy. Nodes run on uvloop,
as real ones do, with and without TLS, and on asyncio's loop.
"""

import io
import socket
import time
from contextlib import ExitStack

import pytest
import uvloop

from dynafs.http.connections import intake
from dynafs.local.storage.posix_disk import PosixFile
from dynafs.local.threads import sockets
from dynafs.local.threads.sockets import LentSocket
from tests.support.native.large_bodies import (
    DATA,
    DECOY,
    LOOPS,
    MIB,
    Connection,
    moved,
    request,
    run_with_tls,
    with_nodes,
)
from tests.support.stored_files import flip

__all__ = ["moved"]


def store_and_cache(connection, path, data=DATA):
    """Written chunks are not in the page cache, and small ones get their checksums when they are read from it."""
    assert connection.ask("PUT", path, data)[0] == 201
    for _ in range(2):
        assert connection.ask("GET", path) == (200, data)


@LOOPS
@pytest.mark.parametrize("pieces_size_bytes", [intake.PIECES_SIZE_BYTES, 0], ids=["alone", "crowded"])
def test_requests_behind_a_large_body_keep_their_order(run, tmp_path, moved, monkeypatch, pieces_size_bytes):
    monkeypatch.setattr(intake, "PIECES_SIZE_BYTES", pieces_size_bytes)
    bodies = [DATA[:size] for size in (4 * MIB, MIB + 1, 300_000, 3, 2 * MIB + 70_000)]

    def client(cluster):
        with Connection(cluster) as connection:
            puts = [request("PUT", f"files/demo/{number}", body) for number, body in enumerate(bodies)]
            gets = [request("GET", f"files/demo/{number}") for number in range(len(bodies))]
            connection.socket.sendall(b"".join(puts + gets))
            assert [connection.response()[0] for _ in puts] == [201] * len(puts)
            assert all(connection.response() == (200, body) for body in bodies)

    with_nodes(run, tmp_path, client)
    assert moved["receive"]
    assert moved["send"]


@LOOPS
def test_a_client_that_pauses_gets_the_same_bytes_both_ways(run, tmp_path, moved, monkeypatch, rng):
    """Threads and the transport take turns."""
    monkeypatch.setattr(sockets, "PATIENCE_MS", 0)

    def client(cluster):
        with Connection(cluster, receive_buffer_bytes=128 << 10) as connection:
            rest = memoryview(request("PUT", "files/demo/a", DATA))[:-3]
            while rest:
                size_bytes = rng.choice([1, 5000, 70_000, 900_000])
                connection.socket.sendall(rest[:size_bytes])
                rest = rest[size_bytes:]
                time.sleep(0.001)
            # So that the transport reads the end of the body, and with it the next request.
            time.sleep(0.2)
            connection.socket.sendall(DATA[-3:] + request("GET", "files/demo/none"))
            assert [connection.response()[0] for _ in range(2)] == [201, 404]
            for start, stop in ((0, len(DATA)), (0, len(DATA)), (MIB - 7, 8 * MIB + 9)):
                connection.socket.sendall(request("GET", "files/demo/a", b"", f"Range: bytes={start}-{stop - 1}"))
                assert connection.head() == (206, stop - start)
                expected = io.BytesIO(DATA[start:stop])
                while piece := expected.read(rng.choice([1, 70_000, 900_000])):
                    assert connection.file.read(len(piece)) == piece
                    time.sleep(0.001)

    with_nodes(run, tmp_path, client)
    assert moved["receive"]
    assert moved["send"]


@LOOPS
def test_the_rest_of_a_body_that_fails_is_never_taken_for_requests(run, tmp_path, moved):
    def client(cluster):
        with Connection(cluster) as connection:
            assert connection.ask("PUT", "files/demo/kept", b"x")[0] == 201
            assert connection.ask("PUT", "buckets/demo", DECOY, "Content-Type: application/json")[0] == 400
            assert connection.ask("GET", "files/demo/kept") == (200, b"x")
            connection.socket.sendall(request("PUT", "files/demo/short", DECOY)[:-1])
            socket.socket.shutdown(connection.socket, socket.SHUT_WR)  # an SSLSocket would stop decrypting
            assert connection.response()[0] == 400
        with Connection(cluster) as connection:
            assert connection.ask("GET", "files/demo/short")[0] == 404
            assert connection.ask("GET", "files/demo/kept") == (200, b"x")

    with_nodes(run, tmp_path, client)
    assert moved["receive"]


@pytest.mark.parametrize(
    ("run", "count", "offset"),
    [
        (uvloop.run, 1, 2 * MIB + 5),
        (uvloop.run, 1, len(DATA) - 100),
        (uvloop.run, 2, 5 * MIB),
        (run_with_tls, 1, 2 * MIB + 5),
        (run_with_tls, 1, len(DATA) - 100),
    ],
)
def test_a_cached_chunk_that_rots_is_never_sent(run, tmp_path, moved, count, offset):
    def client(cluster):
        with Connection(cluster) as connection:
            store_and_cache(connection, "files/demo/a")
            flip(tmp_path, "n1/**/*.segment", DATA[offset - 32 : offset + 32])
            moved.clear()
            status, body = connection.ask("GET", "files/demo/a")
            assert (status, body == DATA[: len(body)]) == (200, True)
            assert len(body) == len(DATA) if count > 1 else len(body) <= offset + 16

    with_nodes(run, tmp_path, client, count)
    assert moved["send"]


def test_a_chunk_that_leaves_the_page_cache_during_a_run_is_read_from_the_disk(tmp_path, monkeypatch):
    read_into, count = PosixFile.read_into, iter(range(10**9))

    def evicting(self, room, offset, *, cached_only=False):
        if cached_only and next(count) % 7 == 6:
            raise BlockingIOError
        return read_into(self, room, offset, cached_only=cached_only)

    def client(cluster):
        with Connection(cluster) as connection:
            store_and_cache(connection, "files/demo/a")
            monkeypatch.setattr(PosixFile, "read_into", evicting)
            assert connection.ask("GET", "files/demo/a") == (200, DATA)

    with_nodes(uvloop.run, tmp_path, client)


@LOOPS
def test_a_client_that_leaves_in_mid_download_frees_its_memory(run, tmp_path, events):
    def client(cluster):
        with Connection(cluster) as connection:
            store_and_cache(connection, "files/demo/a")
        for size_bytes in (1, MIB + 1, 3 * MIB):
            with Connection(cluster, receive_buffer_bytes=128 << 10) as connection:
                connection.socket.sendall(request("GET", "files/demo/a"))
                connection.file.read(size_bytes)

    with_nodes(run, tmp_path, client)
    assert not [one for one in events if one["event"] == "http.failed"]


def test_requests_without_a_body_do_not_shrink_the_pieces_of_an_upload(tmp_path, monkeypatch):
    rooms, receive = [], LentSocket.receive
    monkeypatch.setattr(LentSocket, "receive", lambda self, room: (rooms.append(len(room)), receive(self, room))[1])
    monkeypatch.setattr(intake, "PIECES_SIZE_BYTES", 4 * MIB)

    def client(cluster):
        with ExitStack() as stack:
            uploader, *readers = (stack.enter_context(Connection(cluster, 4096)) for _ in range(9))
            assert uploader.ask("PUT", "files/demo/a", DATA)[0] == 201
            for reader in readers:
                reader.socket.sendall(request("GET", "files/demo/a"))
                assert reader.head()[0] == 200
            rooms.clear()
            assert uploader.ask("PUT", "files/demo/b", DATA[::-1])[0] == 201

    with_nodes(uvloop.run, tmp_path, client)
    assert max(rooms) > MIB
