"""Fixtures for tests of the S3 API: nodes, their buckets and clients."""

from collections.abc import Awaitable, Callable

import pytest

from tests.support.s3.servers import DOMAIN, S3Client, S3Cluster, own, start_s3

__all__ = ["own", "start_s3"]


@pytest.fixture
async def two_buckets(start_s3: Callable[..., Awaitable[S3Cluster]]) -> tuple[S3Cluster, S3Client]:
    """Return a server with virtual hosts, and a client. Buckets `aaa` and `bbb` have a file `k` with their name."""
    server = await start_s3(domains=(DOMAIN,))
    client = await server.client(rights={"*": ("admin",)})
    for bucket in ("aaa", "bbb"):
        await client.create_bucket(Bucket=bucket)
        await client.put_object(Bucket=bucket, Key="k", Body=bucket.encode())
    return server, client


@pytest.fixture
def no_refusal_delay(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let a test send many wrong signatures without waiting a second for each."""
    monkeypatch.setattr("dynafs.http.access.audit.WRONG_KEY_DELAY_S", 0)
