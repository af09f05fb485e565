"""Nodes that encrypt, for tests of what is built on the native API."""

import os
from contextlib import asynccontextmanager

from dynafs.client import DynafsClient
from dynafs.core.files import FileName
from dynafs.objects.gateway import BodyInfo, Encryption, Write
from tests.support.local_cluster import LocalCluster

MASTER_KEY, CUSTOMER_KEY = os.urandom(32), b"thirty-two characters of a key.."
WITH_KEY, ENCRYPTED = {"master_key": MASTER_KEY.hex()}, {"X-Dynafs-Encryption": "SSE-S3"}


async def turn_on(client, **options):
    await client.turn_on_encryption(max(one.fingerprint for one in (await client.encryption()).nodes), **options)


@asynccontextmanager
async def encrypting(path):
    """Yield three nodes that encrypt all buckets; n3 has no key. plain/small and plain/large are from before."""
    cluster = LocalCluster(path)
    try:
        await cluster.launch("n1", "n2", encryption=WITH_KEY)
        await cluster.start("n3", encryption={"is_keyless": True})
        async with DynafsClient(cluster.url()) as client:
            await client.put("plain", "small", b"small")
            await client.put("plain", "large", b"large" * 900_000)
            await turn_on(client, for_all=True)
        yield cluster
    finally:
        await cluster.stop()


async def once(data):
    yield data


async def put_with_customer_key(cluster, bucket, path, data, key=CUSTOMER_KEY):
    write = Write(FileName(bucket, path), creates_bucket=True, encryption=Encryption(key))
    await cluster.nodes["n1"].services.gateway.put(write, BodyInfo(len(data), "text/plain"), once(data))
