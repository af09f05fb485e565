"""Large bodies with `Transfer-Encoding: chunked`, which threads receive, and the first reads of new objects."""

import socket
import time

import pytest
import uvloop

from dynafs.local.threads import sockets
from tests.support.native.large_bodies import DATA, DECOY, LOOPS, MIB, Connection, moved, request, with_nodes
from tests.support.stored_files import flip

__all__ = ["moved"]

END = b"0\r\n\r\n"


def head(name):
    return request("PUT", f"files/demo/{name}", b"", "Transfer-Encoding: chunked")


def framed(data, rng, sizes=(1, 5000, 65_536, 131_072, MIB + 11)):
    frames, start = [], 0
    while piece := data[start : start + rng.choice(sizes)]:
        frames.append(rng.choice([b"%x", b"00%X", b"%x;a=b"]) % len(piece) + b"\r\n" + piece + b"\r\n")
        start += len(piece)
    return b"".join(frames)


@LOOPS
@pytest.mark.parametrize("has_pauses", [False, True], ids=["steady", "pausing"])
def test_requests_behind_a_chunked_body_keep_their_order(run, tmp_path, moved, monkeypatch, rng, has_pauses):
    monkeypatch.setattr(sockets, "PATIENCE_MS", 0 if has_pauses else 20)
    first, tiny, last = DATA[: 2 * MIB], DATA[:40_000], DATA[: rng.randrange(2 * MIB, 5 * MIB)]
    stream = [
        head("a") + framed(first, rng) + framed(tiny, rng, [1]) + framed(last, rng) + END,
        head("b") + framed(last, rng) + b"0\r\nX-Late: 1\r\n\r\n",
        request("PUT", "files/demo/c", first),
        head("d") + framed(first, rng) + END,
        request("GET", "files/demo/none") * 70,  # more than aiohttp queues
    ]

    def client(cluster):
        with Connection(cluster) as connection:
            rest = memoryview(b"".join(stream))
            while rest:
                size_bytes = rng.choice([1, 5000, 70_000, 900_000]) if has_pauses else len(rest)
                connection.socket.sendall(rest[:size_bytes])
                rest = rest[size_bytes:]
                time.sleep(0.001)
            assert [connection.response()[0] for _ in range(74)] == [201] * 4 + [404] * 70
            for name, body in zip("abcd", [first + tiny + last, last, first, first], strict=True):
                is_equal = connection.ask("GET", f"files/demo/{name}") == (200, body)
                assert is_equal, name

    with_nodes(run, tmp_path, client)
    assert has_pauses or moved["receive"] > len(first)


def test_a_malformed_frame_stores_nothing_and_ends_the_connection(tmp_path, moved, rng):
    faults = [b"x\r\n", b"1\na\r\n", b"1\r\nab\r\n", b"-1\r\n", b"f" * 17 + b"\r\n", b"0\r\nno colon\r\n\r\n"]

    def client(cluster):
        with Connection(cluster) as other:
            assert other.ask("PUT", "files/demo/kept", b"x")[0] == 201
            for fault in faults:
                with Connection(cluster) as connection:
                    sound = framed(DECOY[: rng.randrange(2 * MIB, len(DECOY))], rng)
                    connection.socket.sendall(head("a") + sound + fault + END + DECOY[:1000])
                    assert connection.response()[0] == 400
                    assert not connection.file.read()
            with Connection(cluster) as connection:
                connection.socket.sendall(head("a") + framed(DECOY, rng))
                socket.socket.shutdown(connection.socket, socket.SHUT_WR)
                assert connection.file.read(12) in (b"HTTP/1.1 400", b"")  # TLS has no half-closed connections
            assert other.ask("GET", "files/demo/a")[0] == 404
            assert other.ask("GET", "files/demo/kept") == (200, b"x")

    with_nodes(uvloop.run, tmp_path, client)
    assert moved["receive"]


@pytest.mark.everyday
@pytest.mark.parametrize("offset", [2 * MIB + 5, 4 * MIB + 200_000], ids=["checksums", "hash"])
def test_the_first_read_of_a_damaged_chunk_sends_none_of_the_damage(tmp_path, rng, offset):
    start = rng.randrange(MIB)

    def client(cluster):
        with Connection(cluster) as connection:
            assert connection.ask("PUT", "files/demo/a", DATA[: 5 * MIB])[0] == 201
            flip(tmp_path, "n1/**/*.segment", DATA[offset - 32 : offset + 32])
            status, body = connection.ask("GET", "files/demo/a", b"", f"Range: bytes={start}-")
            assert (status, DATA.startswith(body, start), start + len(body) <= offset) == (206, True, True)

    with_nodes(uvloop.run, tmp_path, client)
