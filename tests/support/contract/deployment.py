"""A cluster in this process with both APIs, access keys and an audit log, and the clients of its users."""

import asyncio
import itertools
import json
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path
from typing import NamedTuple

from aiohttp import ClientSession

from dynafs.api.buckets import NewBucket
from dynafs.client import DynafsClient
from tests.support.local_cluster import LocalCluster
from tests.support.ports import free_port
from tests.support.s3.servers import TOKEN, S3Client

#: The smallest there is, so that small files have several chunks.
CHUNK_SIZE_BYTES = 64 << 10
KINDS = {
    "strong": {},
    "available": {"consistency": "available"},
    "keep-both": {"consistency": "available", "conflict": "keep-both"},
}


class User(NamedTuple):
    """An access key and its clients. http: sends the key, and takes paths of the native API."""

    key_id: str
    secret: str
    client: DynafsClient
    http: ClientSession
    s3: S3Client

    @property
    def token(self) -> str:
        return f"{self.key_id}.{self.secret}"


class Deployment:
    """Every request goes to n1, so one audit log has them all. admin: may do anything in every bucket, and set
    quotas."""

    admin: User

    def __init__(self, cluster: LocalCluster, s3_url: str, opened: AsyncExitStack) -> None:
        self.cluster, self.url, self.s3_url = cluster, cluster.url(), s3_url
        self._opened, self._numbers = opened, itertools.count()

    async def user(self, grants: dict[str, list[str]], rights: tuple[str, ...] = (), policy: str = "") -> User:
        """Create an access key. grants: {bucket: rights in it}. rights: in the cluster."""
        async with DynafsClient(self.url, TOKEN, is_ring_aware=False) as owner:
            made = await owner.make_key(f"user-{next(self._numbers)}", grants=grants, rights=rights, policy=policy)
        token, enter = f"{made.key.id}.{made.secret}", self._opened.enter_async_context
        client = await enter(DynafsClient(self.url, token, is_ring_aware=False))
        http = await enter(ClientSession(self.url, headers={"Authorization": f"Bearer {token}"}))
        s3 = S3Client(self.s3_url, made.key.id, made.secret, signature_version="s3v4")
        self._opened.callback(s3.boto.close)
        return User(made.key.id, made.secret, client, http, s3)

    async def bucket(self, kind: str = "strong", chunk_size_bytes: int = CHUNK_SIZE_BYTES) -> str:
        """Create an empty bucket of one of the KINDS; return its name."""
        name = f"{kind}-{next(self._numbers)}"
        await self.admin.client.make_bucket(name, NewBucket(chunk_size_bytes=chunk_size_bytes, **KINDS[kind]))
        return name

    async def versioned_bucket(self) -> str:
        """Create an empty bucket with versioning; return its name."""
        name = await self.bucket()
        await self.admin.client.set_versioning(name, "enabled")
        return name

    async def audit_lines(self, bucket: str) -> list[dict]:
        """Return the audit log's lines about a bucket, for all requests answered so far."""
        # The log is written in the background, in order: once a later request is there, the earlier ones are.
        marker, path = await self.bucket(), self.cluster.path / "n1/audit.log"
        while not path.exists() or marker not in (text := path.read_text()) or not text.endswith("\n"):
            await asyncio.sleep(0.01)
        lines = map(json.loads, text.splitlines())
        return [line for line in lines if bucket in (line.get("bucket"), *line["path"].split("/"))]


@asynccontextmanager
async def deploy(path: Path, count: int = 3, healing: dict | None = None, **http: object) -> AsyncIterator[Deployment]:
    """Run a cluster of `count` nodes during the block. healing, http: further settings."""
    majority, s3_address = count // 2 + 1, f"127.0.0.1:{free_port()}"
    cluster = LocalCluster(
        path, count, count, majority, majority, http={"token": TOKEN, **http}, timeouts={"request_s": 20}
    )
    if healing:
        cluster.changes["healing"] = healing
    async with AsyncExitStack() as opened:
        opened.push_async_callback(cluster.stop)
        await cluster.launch("n1", s3={"listen": s3_address})
        await cluster.launch(*cluster.names[1:])
        for name in cluster.names:
            await _wait_until_connected(cluster.url(name))
        deployment = Deployment(cluster, f"http://{s3_address}", opened)
        deployment.admin = await deployment.user({"*": ["admin"]}, ("operate",))
        yield deployment


async def _wait_until_connected(url: str) -> None:
    async with ClientSession(url, headers={"Authorization": f"Bearer {TOKEN}"}) as http:
        while True:
            seen = await (await http.get("/v1/cluster")).json()
            if all(seen["is_up"].values()) and seen["is_refilled"]:
                return
