"""Policies see the client's version of TLS, on both APIs and behind a proxy."""

import ssl

from aiohttp import ClientSession, TCPConnector

from dynafs.launch.dev_certificate import prepare_certificate
from tests.support.policy_documents import document, statement
from tests.support.ports import free_port
from tests.support.s3.servers import TOKEN

OLD, NEW = ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3
PROXIED, VERSION = {"X-Forwarded-Proto": "https"}, "X-Forwarded-TLS-Version"
POLICY = document(statement(), statement("Deny", Condition={"NumericLessThan": {"s3:TlsVersion": 1.3}}))


async def is_ok(request) -> bool:
    """Release the response: one whose body is late would warn of its connection in some later test."""
    async with request as response:
        return response.ok


async def test_tls_version(make_cluster, tmp_path) -> None:
    files, s3_address = prepare_certificate(tmp_path), f"127.0.0.1:{free_port()}"
    http = {"tls_certificate": str(files.certificate), "tls_key": str(files.key), "trusted_proxies": ("127.0.0.2",)}
    cluster = make_cluster(count=1, n=1, r=1, w=1, http={"token": TOKEN, **http}, s3={"listen": s3_address})
    await cluster.launch("n1")
    native, s3 = f"https://127.0.0.1:{cluster.http_ports['n1']}/v1", f"https://{s3_address}"

    def session(version, address="127.0.0.1", headers=None):
        context = ssl.create_default_context(cafile=files.authority)
        context.maximum_version = version
        return ClientSession(connector=TCPConnector(ssl=context, local_addr=(address, 0)), headers=headers)

    async with session(NEW, headers={"Authorization": f"Bearer {TOKEN}"}) as admin:
        assert await is_ok(admin.put(f"{native}/files/demo/a", data=b"a"))
        assert await is_ok(admin.put(f"{native}/buckets/demo/policy", json={"policy": POLICY}))
    for version, address, headers, is_allowed in (
        (NEW, "127.0.0.1", {}, True),
        (OLD, "127.0.0.1", {}, False),
        (OLD, "127.0.0.1", {**PROXIED, VERSION: "TLSv1.3"}, False),
        (OLD, "127.0.0.2", {**PROXIED, VERSION: "TLSv1.3"}, True),
        (NEW, "127.0.0.2", {**PROXIED, VERSION: "TLSv1.2"}, False),
        (NEW, "127.0.0.2", {**PROXIED, VERSION: "TLSv1.3, TLSv1"}, False),
        (NEW, "127.0.0.2", {**PROXIED, VERSION: "newest"}, False),
        (NEW, "127.0.0.2", PROXIED, False),
        (OLD, "127.0.0.2", {"X-Forwarded-Proto": "http"}, True),
    ):
        async with session(version, address, headers) as client:
            for url in (f"{native}/files/demo/a", f"{s3}/demo/a"):
                assert await is_ok(client.get(url)) is is_allowed, (url, version, address, headers)
