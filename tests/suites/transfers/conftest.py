"""One node for each module, with small parts and no pauses between retries."""

from asyncio import to_thread
from contextlib import AsyncExitStack

import pytest
import pytest_asyncio
from fsspec.asyn import sync

from dynafs.api.buckets import NewBucket
from dynafs.client import DynafsClient
from dynafs.filesystem import DynafsFileSystem
from tests.suites.transfers.link import PART, open_link
from tests.suites.transfers.ways import Ways
from tests.support.encryption import ENCRYPTION, shorten_settings_cache


@pytest.fixture(scope="module")
def cluster_settings():
    return {"count": 1, "n": 1, "r": 1, "w": 1, **ENCRYPTION}


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def ways(_shared_cluster, tmp_path_factory):
    """The node has the buckets `plain` and `versioned`."""
    async with AsyncExitStack() as stack:
        patch = stack.enter_context(pytest.MonkeyPatch.context())
        patch.setattr("dynafs.cli.files.transfer.PART_SIZE_BYTES", PART)
        patch.setattr("dynafs.client.part_upload.PART_SIZE_BYTES", PART)
        patch.setattr("dynafs.client.requests.retries.PAUSES_S", (0, 0.1, 1, 4))
        patch.setattr("dynafs.cli.files.checksums.SETTLED_NS", 0)
        shorten_settings_cache(patch)
        for name in ("XDG_STATE_HOME", "XDG_CACHE_HOME"):
            patch.setenv(name, str(tmp_path_factory.mktemp("home")))
        link = await stack.enter_async_context(open_link(_shared_cluster.url()))
        client = await stack.enter_async_context(DynafsClient(link.url))
        direct = await stack.enter_async_context(DynafsClient(_shared_cluster.url()))
        for bucket in ("plain", "versioned"):
            await direct.make_bucket(bucket, NewBucket(chunk_size_bytes=PART))
        await direct.set_versioning("versioned", "enabled")
        fs = DynafsFileSystem(link.url, skip_instance_cache=True)
        stack.push_async_callback(to_thread, sync, fs.loop, fs.aclose)
        yield Ways(link, client, fs, direct, stack)
