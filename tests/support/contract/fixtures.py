"""The deployment that the tests of a module share."""

from collections.abc import AsyncIterator

import pytest
import pytest_asyncio

from tests.support.contract.deployment import Deployment, deploy


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def deployment(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Deployment]:
    """Return three running nodes."""
    with pytest.MonkeyPatch.context() as patch:
        patch.delenv("AWS_PROFILE", raising=False)
        patch.setattr("dynafs.local.observe.audit_file.FLUSH_INTERVAL_S", 0.02)
        async with deploy(tmp_path_factory.mktemp("contract")) as running:
            yield running
