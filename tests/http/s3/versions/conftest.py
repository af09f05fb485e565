"""The tests of a module share one node and its clients. Each has its own bucket."""

import pytest

from tests.support.s3.servers import shared_server
from tests.support.s3.versions import BUCKETS, fixture


@fixture(scope="module")
async def server(tmp_path_factory):
    async with shared_server(tmp_path_factory.mktemp("s3")) as server:
        yield server


@fixture(scope="module")
async def s3(server):
    return await server.client(rights={"*": ("admin",)}, parameter_validation=False)


@fixture(scope="module")
async def writer(server):
    return await server.client("writer", rights={"*": ("read", "write")})


@fixture(scope="module")
async def purger(server):
    return await server.client("purger", rights={"*": ("get", "purge")})


@fixture
async def bucket(s3):
    name = next(BUCKETS)
    await s3.create_bucket(Bucket=name)
    return name


@pytest.fixture
def file(bucket):
    return {"Bucket": bucket, "Key": "k"}
