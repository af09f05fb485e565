"""Requests as a TLS proxy forwards them: over plain HTTP, with the public host kept or in X-Forwarded-Host."""

import asyncio

import boto3
import pytest
from aiohttp import ClientSession, FormData
from botocore.config import Config
from yarl import URL

from tests.support.local_cluster import LocalCluster
from tests.support.ports import free_port

HOST, TOKEN, SECRET = "files.test:8443", "the-token", "s" * 20


@pytest.mark.parametrize("host_header", ["Host", "X-Forwarded-Host"])
async def test_cookies_links_and_signatures(tmp_path, host_header):
    s3_address = f"127.0.0.1:{free_port()}"
    cluster = LocalCluster(tmp_path, 1, 1, 1, 1, http={"token": TOKEN, "allow_plain": True}, s3={"listen": s3_address})
    signer = boto3.client(
        "s3",
        "us-east-1",
        endpoint_url=f"https://{HOST}",
        aws_access_key_id="app",
        aws_secret_access_key=SECRET,
        config=Config(signature_version="s3v4"),
    )
    await cluster.launch("n1")
    try:
        async with ClientSession(headers={host_header: HOST, "X-Forwarded-Proto": "https"}) as proxy:
            while not (await proxy.get(f"{cluster.url()}/readyz")).ok:
                await asyncio.sleep(0.01)
            api, login = f"{cluster.url()}/v1", {"id": "token", "secret": TOKEN}
            assert (await proxy.get(f"{api}/keys")).status == 401
            assert (await proxy.post(f"{api}/session", json=login, headers={"Origin": "https://x.test"})).status == 403
            response = await proxy.post(f"{api}/session", json=login, headers={"Origin": f"https://{HOST}"})
            assert response.status == 201
            cookie, *attributes = response.headers["Set-Cookie"].split("; ")
            assert "Secure" in attributes

            console = {"Cookie": cookie, "Origin": f"https://{HOST}", "X-Dynafs-Console": "1"}
            key = {"id": "app", "secret": SECRET, "grants": {"*": ["admin"]}}
            assert (await proxy.post(f"{api}/keys", json=key, headers=console)).status == 201
            assert (await proxy.put(f"{api}/files/docs/a", data=b"a", headers=console)).status == 201

            link = signer.generate_presigned_url("get_object", {"Bucket": "docs", "Key": "a"})
            response = await proxy.get(URL(link.replace(f"https://{HOST}", f"http://{s3_address}"), encoded=True))
            assert await response.read() == b"a"
            form = FormData(signer.generate_presigned_post("docs", "b")["fields"])
            form.add_field("file", b"b", filename="b")
            response = await proxy.post(f"http://{s3_address}/docs", data=form)
            assert response.headers["Location"] == f"https://{HOST}/docs/b"
    finally:
        await cluster.stop()
