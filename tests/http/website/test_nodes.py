"""Sites on nodes with TLS, without a token, and beside an older member."""

from contextlib import closing

import pytest
from botocore.exceptions import ClientError

from dynafs.api.spec import BucketSpec, Spec
from dynafs.client import DynafsClient
from dynafs.core.files.website import Website
from dynafs.errors import ServerRefused
from dynafs.launch.node import Node
from tests.support.contract.policies import document, statement
from tests.support.ports import free_port
from tests.support.s3.servers import SINGLE, S3Cluster
from tests.support.waiting import until_equal
from tests.support.websites import DOCUMENTS, fetch

SITE = Website(index="index.html")


async def test_an_older_member_refuses_the_first_use(make_cluster):
    cluster, address = make_cluster(), f"127.0.0.1:{free_port()}"
    await cluster.launch("n1", s3={"listen": address})
    await cluster.launch("n2")
    cluster.nodes["n3"] = Node(cluster.settings("n3"), wire_version=6)
    await cluster.nodes["n3"].start()
    await cluster.wait_connected()
    with closing(S3Cluster(cluster, f"http://{address}", None)) as server:
        s3 = await server.client(rights={"*": ("admin",)}, retries={"max_attempts": 0})
        await s3.create_bucket(Bucket="blog")
        with pytest.raises(ClientError, match="upgrade n3 first"):
            await s3.put_object(Bucket="blog", Key="a", WebsiteRedirectLocation="/b")
        with pytest.raises(ClientError, match="upgrade n3 first"):
            await s3.put_bucket_website(Bucket="blog", WebsiteConfiguration=DOCUMENTS)
        assert "Contents" not in await s3.list_objects_v2(Bucket="blog")
    async with DynafsClient(cluster.url()) as client:
        with pytest.raises(ServerRefused, match="upgrade n3 first"):
            await client.apply_spec(Spec({"blog": BucketSpec(website=SITE)}))


async def test_neither_a_missing_token_nor_tls_on_other_ports_gives_visitors_rights(make_cluster):
    port = free_port()
    cluster = make_cluster(**SINGLE, website={"listen": f"127.0.0.1:{port}"})
    await cluster.start()
    secure = statement("Allow", "s3:GetObject", "blog/*", Bool={"aws:SecureTransport": "true"}) | {"Principal": "*"}
    async with DynafsClient(cluster.url()) as client:
        await client.apply_spec(Spec({"blog": BucketSpec(website=SITE, policy=document(secure))}))
        await client.put("blog", "index.html", b"home")
    await cluster.stop()
    await cluster.launch("n1", http={"tls_auto": True, "trusted_proxies": ("127.0.0.1",)})

    async def behind_tls():
        return (await fetch(port, "blog", headers={"X-Forwarded-Proto": "https"})).status

    await until_equal(200, behind_tls)
    assert (await fetch(port, "blog")).status == 403
