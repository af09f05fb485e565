"""What a node makes of the responses of webhooks."""

import asyncio
import ssl
from contextlib import asynccontextmanager, suppress

import pytest

from dynafs.http.webhooks import HttpWebhooks
from dynafs.launch.dev_certificate import prepare_certificate

pytestmark = pytest.mark.everyday

OK, CHUNKED = b"HTTP/1.1 200 OK\r\n", b"HTTP/1.1 202 Accepted\r\nTransfer-Encoding: chunked\r\n\r\n"
EMPTY, INVALID = OK + b"Content-Length: 0\r\n\r\n", "no valid HTTP response"


@asynccontextmanager
async def serving(response, *, closes=False, tls=None, on_request=lambda _: None):
    """Yield the URL of a server with one response, and its connections."""

    async def serve(reader, writer):
        connections.append(writer)
        with suppress(EOFError, OSError):
            while request := await reader.readuntil(b"\r\n\r\n{}"):
                on_request(request)
                writer.write(response)
                if closes:
                    break
        writer.close()

    connections = []
    async with await asyncio.start_server(serve, "127.0.0.1", 0, ssl=tls) as server:
        yield f"http{'s' if tls else ''}://127.0.0.1:{server.sockets[0].getsockname()[1]}", connections
        for writer in connections:
            writer.transport.abort()


async def post_twice(url):
    webhooks = HttpWebhooks()
    results = {await webhooks.post(url, {}, b"{}") for _ in range(2)}
    await webhooks.close()
    return results


RESPONSES = {
    "length": (OK + b"content-LENGTH: 2\r\n\r\nok", "", 1),
    "no content": (b"HTTP/1.1 204\r\n\r\n", "", 1),
    "chunks": (CHUNKED + b"2\r\nok\r\nA\r\n0\r\n\r\n56789\r\n0\r\n\r\n", "", 1),
    "interim": (b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 500 No\r\nContent-Length: 1\r\n\r\nx", "status 500", 1),
    "trailer": (CHUNKED + b"0\r\nA: b\r\n\r\n", "", 1),
    "bad chunk": (CHUNKED + b"no\r\n", INVALID, 2),
    "large chunk": (CHUNKED + b"fffffff\r\n", "", 2),
    "large body": (OK + b"Content-Length: 99999999\r\n\r\n", "", 2),
    "no length": (OK + b"\r\n", "", 2),
    "last": (OK + b"Connection: close\r\nContent-Length: 0\r\n\r\n", "", 2),
    "old": (b"HTTP/1.0 200 OK\r\nContent-Length: 0\r\n\r\n", "", 2),
    "other protocol": (b"220 mail\r\n\r\n", INVALID, 2),
    "endless head": (OK + b"x" * 100_000, INVALID, 2),
}


@pytest.mark.parametrize("name", RESPONSES)
async def test_connection_is_kept_only_after_a_whole_response(name):
    response, result, count = RESPONSES[name]
    async with serving(response) as (url, connections):
        assert (await post_twice(url), len(connections)) == ({result}, count)


@pytest.mark.parametrize(("response", "result"), [(EMPTY, ""), (b"", INVALID), (OK, INVALID)])
async def test_server_that_closes_without_notice(response, result):
    async with serving(response, closes=True) as (url, _):
        assert await post_twice(url) == {result}


async def test_certificate_is_verified(tmp_path, monkeypatch):
    files, tls = prepare_certificate(tmp_path), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(files.certificate, files.key)
    async with serving(EMPTY, tls=tls) as (url, connections):
        assert await post_twice(url) == {"its certificate is not trusted"}
        monkeypatch.setenv("SSL_CERT_FILE", str(files.authority))
        assert (await post_twice(url), len(connections)) == ({""}, 1)


async def test_request_goes_to_its_exact_url_without_proxy_cookie_or_redirect(monkeypatch):
    requests, path = [], "/a/../%7e?sig=%2f%3D"
    async with serving(EMPTY) as (other, strays):
        monkeypatch.setenv("http_proxy", other)
        monkeypatch.setenv("no_proxy", "")
        moved = f"HTTP/1.1 307 Moved\r\nLocation: {other}\r\nSet-Cookie: a=b; Path=/\r\nContent-Length: 0\r\n\r\n"
        async with serving(moved.encode(), on_request=requests.append) as (url, _):
            results = await post_twice(url.replace("127.0.0.1", "localhost") + path)
    assert (results, strays) == ({"status 307; redirects are not followed"}, [])
    first, second = requests
    assert first == second
    assert first.startswith(f"POST {path} HTTP/1.1".encode())
