"""HTTPS: certificates that are replaced while a node serves, and limits that hold before a connection is encrypted."""

import asyncio
import os
import shutil
import socket
import ssl
from asyncio.subprocess import PIPE
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
from aiohttp import ClientSession, TCPConnector
from cryptography import x509

from dynafs.errors import ConfigError
from dynafs.http.connections.certificate import LOOK_INTERVAL_S, ServerCertificate
from dynafs.launch.dev_certificate import CertificateFiles, prepare_certificate
from dynafs.local.threads.sockets import arrived_bytes
from tests.support.controlled_clocks import skip_ahead
from tests.support.native.idle_clients import client_hello
from tests.support.ports import free_port
from tests.support.waiting import WAIT_S_MAX, until

TOKEN = "a-token-of-good-length"


@pytest.fixture
def files(tmp_path: Path) -> CertificateFiles:
    (tmp_path / "tls").mkdir()
    return prepare_certificate(tmp_path / "tls")


@pytest.fixture
async def start(make_cluster, files: CertificateFiles):
    """Return a function that starts a node with TLS and returns its port."""

    async def starter(**http: object) -> int:
        settings = {"tls_certificate": str(files.certificate), "tls_key": str(files.key), "token": TOKEN, **http}
        cluster = make_cluster(count=1, n=1, r=1, w=1, http=settings)
        await cluster.launch("n1")
        return cluster.http_ports["n1"]

    return starter


def client(files: CertificateFiles, version: ssl.TLSVersion = ssl.TLSVersion.TLSv1_3) -> ClientSession:
    context = ssl.create_default_context(cafile=files.authority)
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    context.maximum_version = version
    return ClientSession(connector=TCPConnector(ssl=context), headers={"Authorization": f"Bearer {TOKEN}"})


async def served_certificate(port: int) -> int:
    """Return the serial number of the certificate that a new connection gets."""
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    _, writer = await asyncio.open_connection("127.0.0.1", port, ssl=context)
    found = writer.get_extra_info("ssl_object").getpeercert(binary_form=True)
    writer.transport.abort()
    return x509.load_der_x509_certificate(found).serial_number


def serial_of(files: CertificateFiles) -> int:
    return x509.load_pem_x509_certificate(files.certificate.read_bytes()).serial_number


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
async def test_files_and_sessions_over_tls(start, files: CertificateFiles, version: ssl.TLSVersion) -> None:
    """Small and chunked files come back; the cookie of a session is for encrypted connections only."""
    port = await start()
    async with client(files, version) as session:
        for host in ("localhost", "127.0.0.1"):
            for size in (10, 5 << 20):
                body = os.urandom(size)
                url = f"https://{host}:{port}/v1/files/demo/{size}"
                async with session.put(url, data=body) as response:
                    assert response.status == 201
                async with session.get(url) as response:
                    assert await response.read() == body
        async with session.post(
            f"https://localhost:{port}/v1/session", json={"id": "token", "secret": TOKEN}
        ) as response:
            assert response.status == 201
            assert "Secure" in response.headers["Set-Cookie"].split("; ")


async def test_response_to_refused_headers_arrives(start, files: CertificateFiles) -> None:
    """The node cannot end only its side; a response that ends a connection is complete all the same."""
    port = await start(headers_total_size_bytes_max=1024, header_size_bytes_max=1024)
    context = ssl.create_default_context(cafile=files.authority)
    reader, writer = await asyncio.open_connection("localhost", port, ssl=context)
    writer.write(b"GET /healthz HTTP/1.1\r\n" + b"X-Filler: aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa\r\n" * 40)
    async with asyncio.timeout(WAIT_S_MAX):
        head = await reader.readuntil(b"\r\n\r\n")
        assert b" 431 " in head
        assert (await reader.readline()).endswith(b"}}\n")
    writer.transport.abort()


async def test_changed_certificate_is_used_without_restart(
    start, files: CertificateFiles, events: list, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A pair that does not fit, as in the middle of a renewal, changes nothing; open connections continue."""
    monkeypatch.setattr("dynafs.http.connections.certificate.LOOK_INTERVAL_S", 0)
    assert LOOK_INTERVAL_S <= 1
    port, first = await start(), serial_of(files)
    assert await served_certificate(port) == first
    async with client(files) as session:
        url = f"https://localhost:{port}/healthz"
        assert (await session.get(url)).status == 200
        old_key = files.key.read_bytes()
        files.authority.unlink()
        second = serial_of(prepare_certificate(files.key.parent))
        new_key = files.key.read_bytes()
        files.key.write_bytes(old_key)
        # The keys have the same size, and two writes within one tick of the kernel's clock have the same time.
        os.utime(files.key, (0, 0))
        assert await served_certificate(port) == first
        assert "is not the key" in next(one["reason"] for one in events if one["event"] == "certificate.refused")
        status_url = f"https://localhost:{port}/v1/status"
        assert "n1 fails to load its new certificate: http.tls_key" in await (await session.get(status_url)).text()
        files.key.write_bytes(new_key)
        assert await served_certificate(port) == second != first
        assert (await (await session.get(status_url)).json())["problems"] == []
        assert (await session.get(url)).status == 200, "the session trusts the first certificate only"


async def test_connections_without_handshake_do_not_keep_clients_out(start, files: CertificateFiles) -> None:
    """They count as idle connections, which are closed for new ones, and end after the time for headers."""
    port = await start(connections_max=4, header_timeout_s=600.0)
    silent = [await asyncio.open_connection("127.0.0.1", port) for _ in range(12)]
    async with client(files) as session:
        for _ in range(3):
            async with session.get(f"https://localhost:{port}/healthz") as response:
                assert response.status == 200
    await skip_ahead(600)
    async with asyncio.timeout(WAIT_S_MAX):
        for reader, writer in silent:
            assert await reader.read() == b""
            writer.close()


async def test_a_crowd_of_broken_handshakes_leaves_nothing_behind(make_cluster, files: CertificateFiles) -> None:
    """More than threads take; clients leave before, during and after the key exchange."""
    http = {"tls_certificate": str(files.certificate), "tls_key": str(files.key), "header_timeout_s": 600.0}
    cluster = make_cluster(count=1, n=1, r=1, w=1, http=http)
    await cluster.launch("n1")
    port, hello = cluster.http_ports["n1"], client_hello()
    messages = [b"", hello[:20], hello, hello + bytes(100), hello + bytes(5000), bytes(100)] * 50
    crowd = [await asyncio.open_connection("127.0.0.1", port) for _ in messages]
    for (_, writer), message in zip(crowd, messages, strict=True):
        writer.write(message)
        writer.close()
    assert await served_certificate(port) == serial_of(files)
    await until(lambda: not cluster.nodes["n1"].http.limits.count)


@asynccontextmanager
async def openssl_client(port: int, version: str):
    """Python's clients can neither update keys nor renegotiate. This one takes a line of one letter as a command."""
    if not shutil.which("openssl"):
        pytest.skip("needs openssl")
    words = ("openssl", "s_client", "-brief", version, "-connect", f"127.0.0.1:{port}")
    process = await asyncio.create_subprocess_exec(*words, stdin=PIPE, stdout=PIPE, stderr=PIPE)
    async with asyncio.timeout(WAIT_S_MAX):
        try:
            yield process
        finally:
            process.stdin.close()
            await process.communicate()


async def test_keys_may_change_within_a_large_body(start) -> None:
    half = os.urandom(1 << 19).hex().encode().translate(bytes.maketrans(b"abcdef", b"+-*/=."))
    head = f"/v1/files/demo/a HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {TOKEN}\r\n".encode()
    async with openssl_client(await start(), "-tls1_3") as process:
        # The empty line keeps the method from being a command.
        process.stdin.write(b"\r\nPUT %bContent-Length: %d\r\n\r\n%b" % (head, 2 * len(half), half))
        pipe = process.stdin.transport
        await until(lambda: not pipe.get_write_buffer_size() + arrived_bytes(pipe.get_extra_info("pipe").fileno()))
        process.stdin.write(b"K\n")
        await process.stderr.readuntil(b"KEYUPDATE")
        process.stdin.write(half)
        await process.stdout.readuntil(b" 201 Created")
        process.stdin.write(b"GET %b\r\n" % head)
        await process.stdout.readuntil(b" 200 OK")
        await process.stdout.readuntil(b"\r\n\r\n")
        assert await process.stdout.readexactly(2 * len(half)) == 2 * half


async def test_renegotiation_is_refused(start) -> None:
    async with openssl_client(await start(), "-tls1_2") as process:
        process.stdin.write(b"R\n")
        assert b"no renegotiation" in await process.stderr.read()


async def test_shared_port_has_tls(start, files: CertificateFiles) -> None:
    shared_port = free_port()
    await start(shared_listen=f"127.0.0.1:{shared_port}")
    async with client(files) as session, session.get(f"https://localhost:{shared_port}/healthz") as response:
        assert response.status == 200


async def test_http_without_tls_is_told_to_use_https(make_cluster, session: ClientSession, monkeypatch) -> None:
    """On every port, in the format of its API; the request is not carried out."""
    # The client may still be sending its body when it is refused.
    monkeypatch.setattr("dynafs.http.connections.connection.LINGER_S", WAIT_S_MAX)
    shared_port, s3_port = free_port(), free_port()
    http = {"tls_auto": True, "shared_listen": f"127.0.0.1:{shared_port}"}
    cluster = make_cluster(count=1, n=1, r=1, w=1, http=http, s3={"listen": f"127.0.0.1:{s3_port}"})
    await cluster.launch("n1")
    for port, kind in ((cluster.http_ports["n1"], "json"), (shared_port, "json"), (s3_port, "xml")):
        for method, body in (("GET", None), ("PUT", b"small"), ("PUT", bytes(500_000))):
            async with session.request(method, f"http://127.0.0.1:{port}/v1/files/demo/a", data=body) as response:
                assert (response.status, response.content_type) == (400, f"application/{kind}")
                assert "use https:// instead of http://" in await response.text()
    async with session.get(f"https://127.0.0.1:{cluster.http_ports['n1']}/v1/files/demo/a", ssl=False) as response:
        assert response.status == 404


async def test_connections_without_tls_count_and_make_room(make_cluster, files: CertificateFiles) -> None:
    http = {"tls_certificate": str(files.certificate), "tls_key": str(files.key), "connections_max": 4}
    cluster = make_cluster(count=1, n=1, r=1, w=1, http=http)
    await cluster.launch("n1")
    port, writers = cluster.http_ports["n1"], []
    for _ in range(12):
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        writers.append(writer)
        writer.write(b"GET / HTTP/1.1\r\n\r\n")
        assert b" 400 " in await reader.read()
        assert cluster.nodes["n1"].http.limits.count <= 4
    async with client(files) as session, session.get(f"https://localhost:{port}/healthz") as response:
        assert response.status == 200
    for writer in writers:
        writer.close()
    while cluster.nodes["n1"].http.limits.count:
        await asyncio.sleep(0.01)


def test_unusable_files_are_named(files: CertificateFiles, tmp_path: Path) -> None:
    (tmp_path / "other").mkdir()
    other = prepare_certificate(tmp_path / "other")
    for certificate, key, problem in (
        (tmp_path / "missing", files.key, "http.tls_certificate: .*missing cannot be read: No such file"),
        (files.certificate, tmp_path / "missing", "http.tls_key: .*missing cannot be read"),
        (files.key, files.key, "http.tls_certificate: .* is no PEM certificate"),
        (files.certificate, other.key, "http.tls_key: .* is not the key of http.tls_certificate"),
        (files.certificate, files.certificate, "http.tls_key: .* is no key"),
    ):
        with pytest.raises(ConfigError, match=problem):
            ServerCertificate(certificate, key)


@pytest.mark.parametrize("ending", ["stop", "newcomer"])
async def test_refused_upload_can_go_on_until_its_place_is_needed(make_cluster, files, monkeypatch, ending) -> None:
    """Many clients read the response only when they have sent the whole body."""
    monkeypatch.setattr("dynafs.http.connections.listener.LINGER_S", 0.01)
    monkeypatch.setattr("dynafs.http.connections.tls.transport.LINGER_S", 3600, raising=False)
    http = {"tls_certificate": str(files.certificate), "tls_key": str(files.key), "token": TOKEN, "connections_max": 1}
    cluster = make_cluster(count=1, n=1, r=1, w=1, http=http)
    await cluster.launch("n1")
    port, context = cluster.http_ports["n1"], ssl.create_default_context(cafile=files.authority)
    with context.wrap_socket(socket.socket(), server_hostname="localhost") as tls:
        tls.settimeout(WAIT_S_MAX)
        await asyncio.to_thread(tls.connect, ("127.0.0.1", port))
        tls.sendall(b"PUT /v1/files/demo/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 99999999\r\n\r\n")
        with tls.makefile("rb") as response:
            assert (await asyncio.to_thread(response.read)).startswith(b"HTTP/1.1 401")
        await asyncio.to_thread(tls.sendall, bytes(8 << 20))
        await (cluster.stop() if ending == "stop" else served_certificate(port))
        with pytest.raises((ConnectionError, ssl.SSLError)):
            await asyncio.to_thread(tls.sendall, bytes(8 << 20))
