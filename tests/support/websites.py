"""A node that serves websites, with a publisher and a visitor."""

from contextlib import asynccontextmanager, closing
from itertools import count
from typing import NamedTuple

from aiohttp import ClientSession
from yarl import URL

from dynafs.api.spec import BucketSpec, Spec
from dynafs.client import DynafsClient
from tests.support.encryption import ENCRYPTION
from tests.support.local_cluster import LocalCluster
from tests.support.ports import free_port
from tests.support.s3.servers import SINGLE, TOKEN, S3Cluster

#: Browsers map all names below localhost to loopback.
DOMAIN, CONSOLE = "sites.localhost", "console.store.localhost"
DOCUMENTS = {"IndexDocument": {"Suffix": "index.html"}, "ErrorDocument": {"Key": "404.html"}}
PAGES = {"index.html": "home", "docs/index.html": "docs", "404.html": "lost"}


class Seen(NamedTuple):
    status: int
    body: bytes
    headers: dict


async def fetch(port, host, path="/", method="GET", headers=None):
    url, headers = URL(f"http://127.0.0.1:{port}{path}", encoded=True), {"Host": host, **(headers or {})}
    async with ClientSession() as http, http.request(method, url, headers=headers, allow_redirects=False) as response:
        return Seen(response.status, await response.read(), response.headers)


class Sites:
    def __init__(self, cluster, port, s3, client):
        self.cluster, self.port, self.s3, self.client, self._numbers = cluster, port, s3, client, count()

    async def publish(self, files=PAGES, configuration=DOCUMENTS, bucket="", **spec):
        """Make a site, public unless `spec` says otherwise, and return its bucket."""
        bucket = bucket or f"site-{next(self._numbers)}"
        await self.client.apply_spec(Spec({bucket: BucketSpec(**{"public": ("get",), **spec})}))
        for key, body in files.items():
            await self.client.put(bucket, key, body if isinstance(body, bytes) else body.encode())
        await self.s3.put_bucket_website(Bucket=bucket, WebsiteConfiguration=configuration)
        return bucket

    async def fetch(self, bucket, path="/", method="GET", headers=None):
        return await fetch(self.port, f"{bucket}.{DOMAIN}:{self.port}", path, method, headers)

    async def shows(self, bucket, path="/", headers=None):
        """Return the status, and the location or the text; "built-in" for such a page."""
        status, body, fields = await self.fetch(bucket, path, headers=headers)
        return status, fields.get("Location") or ("built-in" if body.startswith(b"<!doctype") else body.decode())


@asynccontextmanager
async def serving_sites(path):
    port, s3_address = free_port(), f"127.0.0.1:{free_port()}"
    cluster = LocalCluster(
        path,
        **SINGLE,
        **ENCRYPTION,
        http={"token": TOKEN, "allowed_hosts": (CONSOLE,)},
        s3={"listen": s3_address},
        website={"listen": f"127.0.0.1:{port}", "domains": (DOMAIN,)},
    )
    await cluster.launch("n1")
    try:
        with closing(S3Cluster(cluster, f"http://{s3_address}", None)) as server:
            s3 = await server.client(rights={"*": ("admin",)}, signature_version="s3v4", parameter_validation=False)
            async with DynafsClient(cluster.url(), TOKEN) as client:
                yield Sites(cluster, port, s3, client)
    finally:
        await cluster.stop()
