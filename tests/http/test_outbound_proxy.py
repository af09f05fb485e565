"""`outbound.proxy`. The proxy here answers by itself, so no name is looked up."""

import base64

import pytest

from dynafs.api.oidc import ProviderSpec
from dynafs.api.spec import Spec
from dynafs.client import DynafsClient
from dynafs.config import OutboundSettings
from dynafs.errors import ConfigError
from dynafs.http.outbound import proxy_for
from tests.support.oidc.site import browser_at
from tests.support.stream_server import listening

pytestmark = pytest.mark.everyday

SECRET = "me:p@ss:word"


async def test_webhooks_and_providers_are_called_through_the_proxy(make_cluster):
    heads = []

    async def serve(reader, writer):
        heads.append(head := (await reader.readuntil(b"\r\n\r\n")).decode())
        status = b"403 No" if head.startswith("CONNECT") else b"204 OK"
        writer.write(b"HTTP/1.1 " + status + b"\r\nConnection: close\r\nContent-Length: 0\r\n\r\n")
        await reader.read()
        writer.close()

    async with listening(serve) as address:
        proxy = f"http://{address}"
        cluster = make_cluster(count=1, n=1, r=1, w=1, outbound={"proxy": proxy, "proxy_secret": SECRET})
        await cluster.start()
        async with DynafsClient(cluster.url("n1")) as client:
            await client.set_target("plain", "http://hook.invalid/a")
            await client.set_target("tls", "https://hook.invalid/a")
            errors = [(await client.test_target(name)).error for name in ("plain", "tls")]
            await client.apply_spec(Spec(providers={"a": ProviderSpec(issuer="https://id.invalid", client_id="c")}))
            errors.append((await client.providers())[0].problem.rpartition(": ")[2])
    assert errors == ["", *["outbound.proxy answered with status 403"] * 2]
    asked = {head.partition(" HTTP/")[0] for head in heads}
    assert asked == {"POST http://hook.invalid/a", "CONNECT hook.invalid:443", "CONNECT id.invalid:443"}
    assert all(f"Proxy-Authorization: Basic {base64.b64encode(SECRET.encode()).decode()}" in one for one in heads)
    assert SECRET not in repr(cluster.settings("n1"))


async def test_a_stranger_does_not_learn_the_secret_from_a_proxy_that_speaks_no_http(make_cluster):
    async def serve(reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        writer.write(b"another protocol\r\n\r\n")
        await reader.read()
        writer.close()

    async with listening(serve) as address:
        proxy = f"http://{address}"
        cluster = make_cluster(count=1, n=1, r=1, w=1, outbound={"proxy": proxy, "proxy_secret": "me:hidden"})
        await cluster.start()
        async with DynafsClient(url := cluster.url("n1")) as client, browser_at(url) as browser:
            await client.apply_spec(Spec(providers={"a": ProviderSpec(issuer="https://id.invalid", client_id="c")}))
            told = await (await browser.post(f"{url}/v1/login/a")).text(), (await client.providers())[0].problem
    for text in told:
        assert "hidden" not in text
        assert "no valid HTTP response from outbound.proxy" in text


def test_loopback_and_listed_hosts_are_direct():
    settings = OutboundSettings(proxy="http://proxy.invalid:3128", no_proxy=(".Corp.invalid", "10.0.0.0/8", "fd00::1"))
    direct = ("localhost", "127.0.0.2", "[::1]", "corp.invalid", "a.corp.invalid:8443", "10.1.2.3", "[fd00::1]")
    assert not any(proxy_for(settings, f"https://{host}/") for host in direct)
    assert all(proxy_for(settings, f"https://{host}/") for host in ("mycorp.invalid", "192.0.2.1", "[fd00::2]"))


@pytest.mark.parametrize(
    "outbound",
    [
        {"proxy": "proxy.invalid:3128"}, {"proxy": "socks5://proxy.invalid"}, {"proxy": "http://me:hidden@p.invalid"},
        {"no_proxy": ("a.invalid",)}, {"proxy": "http://p.invalid", "no_proxy": ("*.a.invalid",)},
        {"proxy": "http://p.invalid", "proxy_secret": "hidden"},
    ],
)  # fmt: skip
def test_what_would_have_no_effect_is_refused(make_cluster, outbound):
    with pytest.raises(ConfigError, match="outbound") as caught:
        make_cluster(outbound=outbound).settings("n1")
    assert "hidden" not in str(caught.value)
