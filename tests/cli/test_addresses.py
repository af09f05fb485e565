"""The addresses that a node hands out: in its banner, credentials, links and with new keys."""

import asyncio
import json
import os
import ssl

import pytest
from aiohttp import ClientSession

from dynafs.cli.nodes.login import greeting
from dynafs.client import DynafsClient
from dynafs.config.endpoint import read_endpoint
from dynafs.errors import ConfigError, ServerUnreachable
from dynafs.launch.node import Node
from dynafs.launch.options import Launch
from tests.support.cli.in_process import dynafs
from tests.support.commands import start_command
from tests.support.ports import free_port

NAME = "files.example"  # never dialled
QUICK = (
    "cluster.partitions=16", "cluster.founding_wait_s=0",
    *(f"storage.{mark}_mark=1" for mark in ("soft", "hard", "reserve")),
)  # fmt: skip


@pytest.mark.parametrize(
    ("options", "assignments", "console", "s3", "local"),
    [
        ({}, (), "http://127.0.0.1:8080", "http://127.0.0.1:8480", "http://127.0.0.1:8080"),
        ({"listen": "0.0.0.0"}, (), "https://127.0.0.1:8080", "https://127.0.0.1:8480", "https://127.0.0.1:8080"),
        ({"advertise": NAME}, (), f"https://{NAME}:8080", f"https://{NAME}:8480", "https://127.0.0.1:8080"),
        (
            {"advertise": "2001:db8::1", "port_offset": 3}, (),
            "https://[2001:db8::1]:8083", "https://[2001:db8::1]:8483", "https://[::1]:8083",
        ),
        (
            {"advertise": NAME, "listen": "127.0.0.1"}, (),
            "http://127.0.0.1:8080", "http://127.0.0.1:8480", "http://127.0.0.1:8080",
        ),
        (
            {"advertise": NAME, "listen": "127.0.0.1"}, ("http.shared_listen=0.0.0.0:80", "s3.shared_listen=[::]:81"),
            f"https://{NAME}:80", f"https://{NAME}:81", "https://127.0.0.1:8080",
        ),
        (
            {"advertise": "peers.example", "listen": "192.0.2.1"}, (f"http.advertise={NAME}:18080",),
            f"https://{NAME}:18080", f"https://{NAME}:8480", "https://192.0.2.1:8080",
        ),
        (
            {}, (f"http.advertise={NAME}:443", "s3.public_url=https://s3.example/"),
            f"https://{NAME}:443", "https://s3.example", "http://127.0.0.1:8080",
        ),
        (
            {"advertise": f"a.{NAME}"}, (f"s3.domains={NAME}",),
            f"https://a.{NAME}:8080", f"https://{NAME}:8480", "https://127.0.0.1:8080",
        ),
    ],
)  # fmt: skip
async def test_banner_and_credentials_have_the_advertised_address(tmp_path, options, assignments, console, s3, local):
    Launch(data=tmp_path, assignments=assignments, **options).prepare()
    shown = json.loads((await dynafs("credentials", "--data", tmp_path, "--json"))[1])
    assert (shown["DYNAFS_URL"], shown["AWS_ENDPOINT_URL"]) == (console, s3)
    assert greeting(read_endpoint(tmp_path), tmp_path).split()[:4] == ["Console", f"{console}/", "S3", s3]
    # What the image's health check and commands with --data use.
    assert json.loads((tmp_path / "managed/endpoint.json").read_text())["url"] == local
    assert json.loads((await dynafs("credentials", "--data", tmp_path, "--json", "--local"))[1])["DYNAFS_URL"] == local


async def test_credentials_of_a_node_that_an_earlier_release_started(tmp_path):
    Launch(data=tmp_path).prepare()
    (tmp_path / "managed/endpoint.json").write_text('{"url": "http://127.0.0.1:1", "s3_url": "http://127.0.0.1:2"}')
    shown = json.loads((await dynafs("credentials", "--data", tmp_path, "--json"))[1])
    assert (shown["DYNAFS_URL"], shown["AWS_ENDPOINT_URL"]) == ("http://127.0.0.1:1", "http://127.0.0.1:2")


async def test_credentials_warn_of_a_variable_that_overrides_them(tmp_path, monkeypatch):
    Launch(data=tmp_path).prepare()
    monkeypatch.setenv("AWS_ENDPOINT_URL_S3", "https://s3.example")
    assert "unset AWS_ENDPOINT_URL_S3" in (await dynafs("credentials", "--data", tmp_path))[2]


@pytest.mark.parametrize("url", ["s3.example", "ftp://s3.example", "https://s3.example/s3", "https://s3.example:99999"])
def test_the_public_url_is_scheme_host_and_port(tmp_path, url):
    with pytest.raises(ConfigError, match=r"s3\.public_url: .*use https://HOST"):
        Launch(data=tmp_path, assignments=(f"s3.public_url={url}",)).settings()


@pytest.fixture
async def start(tmp_path):
    """Return a function that starts a node with --data on loopback, and returns its directory and two ports."""
    nodes = []

    async def starter(*assignments, name="a", join=None, advertised=NAME):
        port, s3_port, data = free_port(), free_port(), tmp_path / name
        own = (
            f"node.name={name}",
            f"node.listen=127.0.0.1:{free_port(also=[100])}",
            f"http.listen=127.0.0.1:{port}",
            f"s3.listen=127.0.0.1:{s3_port}",
            *([f"http.advertise={advertised}:{port}"] if advertised else []),
        )
        launch = Launch(data=data, assignments=(*QUICK, *own, *assignments), advertise="127.0.0.1", join=join)
        nodes.append(Node(await asyncio.to_thread(launch.prepare)))
        await nodes[-1].start()
        return data, port, s3_port

    yield starter
    for node in nodes:
        await node.stop()


async def run(data, *arguments):
    code, out, err = await dynafs("--data", data, *arguments)
    assert code == 0, err
    return out.strip()


async def test_links_have_the_advertised_address_and_its_certificate(start):
    founder = await start("http.tls_auto=true", "s3.public_url=https://s3.example")
    token = await run(founder[0], "join-token")
    joined = await start("http.tls_auto=true", name="b", join=token, advertised="b.example")
    trust = ssl.create_default_context(cafile=founder[0] / "ca.pem")
    async with ClientSession() as session:
        upload = (await run(founder[0], "share", "--put", "photos/a")).replace(NAME, "127.0.0.1")
        assert (await session.put(upload, data=b"a lake", ssl=trust, server_hostname=NAME)).status == 201
        for (data, port, _), host in ((founder, NAME), (joined, "b.example")):
            code, link, err = await dynafs("--data", data, "share", "photos/a")
            link = link.strip()
            assert (code, err) == (0, ""), "others can open this link, so it needs no warning"
            assert link.startswith(f"https://{host}:{port}/v1/files/photos/a?")
            async with session.get(link.replace(host, "127.0.0.1"), ssl=trust, server_hostname=host) as response:
                assert await response.read() == b"a lake"
        async with session.get(f"https://127.0.0.1:{founder[2]}/", ssl=trust, server_hostname="s3.example") as response:
            assert response.status == 403


async def test_a_link_begins_with_a_url_that_was_given(start):
    data, port, _ = await start()
    url, token = f"http://127.0.0.1:{port}", read_endpoint(data).token({})
    assert (await run(data, "share", "--put", "photos/a", "--url", url, "--token", token)).startswith(f"{url}/")


async def test_a_new_key_is_shown_for_s3_clients(start):
    """A log of standard error does not get the secret."""
    data, _, s3_port = await start()
    code, out, err = await dynafs("--data", data, "key", "create", "app", "--id", "app")
    (line,) = out.splitlines()
    assert (code, line.removeprefix("export DYNAFS_TOKEN=app.") in err) == (0, False)
    rows = [" ".join(row.split()) for row in err.splitlines()]
    assert {"Access key id app", f"S3 endpoint http://127.0.0.1:{s3_port}", "Region us-east-1"} <= set(rows)
    assert any(row.startswith("Secret access key") for row in rows)

    reading, writing = os.openpty()
    with open(reading, "rb", buffering=0) as screen, open(writing, "wb") as terminal:
        process = await start_command("--data", data, "key", "create", "person", stdout=terminal, stderr=terminal)
        assert await process.wait() == 0
        shown = b""
        while b"DYNAFS_TOKEN=" not in shown or not shown.endswith(b"\n"):
            shown += screen.read(4096)
    secret = shown.decode().split()[-1].partition(".")[2]
    assert f"Secret access key {secret}" in " ".join(shown.decode().split())


async def test_a_new_key_says_that_s3_is_off(start):
    data, _, _ = await start("s3.listen=")
    assert "S3 is off" in (await dynafs("--data", data, "key", "create", "app"))[2]


async def test_the_s3_port_is_recognized(start):
    _, port, s3_port = await start()
    for arguments in (("ls",), ("ls", "--token", "wrong"), ("stat", "photos/a"), ("ring", "status")):
        code, _, err = await dynafs(*arguments, url=f"http://127.0.0.1:{s3_port}")
        assert (code, "is the S3 port" in err, f"port {port}" in err) == (2, True, True), err


async def test_plain_http_at_an_https_port_counts_as_unreachable(start):
    _, port, s3_port = await start("http.tls_auto=true")
    for url in (f"http://127.0.0.1:{port}", f"http://127.0.0.1:{s3_port}"):
        for arguments in (("ls",), ("stat", "photos/a"), ("rm", "photos/a")):
            code, _, err = await dynafs(*arguments, url=url)
            assert (code, "use https:// instead of http://" in err) == (2, True), err
        async with DynafsClient(url) as client:
            with pytest.raises(ServerUnreachable):
                await client.get("photos", "a")
