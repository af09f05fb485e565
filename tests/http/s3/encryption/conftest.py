"""The tests of a module share one cluster with encryption turned on."""

import pytest
import pytest_asyncio

from tests.support.local_cluster import LocalCluster
from tests.support.s3.encryption import encrypting
from tests.support.s3.servers import SINGLE


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def shared(tmp_path_factory):
    cluster = LocalCluster(tmp_path_factory.mktemp("sse"), **SINGLE, http={"trusted_proxies": ("127.0.0.1",)})
    async with encrypting(cluster) as running:
        yield running


@pytest.fixture
def server(shared):
    return shared[0]


@pytest.fixture
def s3(shared):
    return shared[1]


@pytest_asyncio.fixture(loop_scope="module")
async def file(s3, own_bucket):
    """Return the name of a file in a new bucket."""
    await s3.create_bucket(Bucket=own_bucket)
    return {"Bucket": own_bucket, "Key": "k"}
