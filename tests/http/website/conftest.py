"""One node for each module."""

import pytest_asyncio

from tests.support.websites import serving_sites


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def sites(tmp_path_factory):
    async with serving_sites(tmp_path_factory.mktemp("sites")) as made:
        yield made
