"""What all APIs have in common. The tests of a module share one cluster, and keep apart by their buckets.

A module runs in the event loop of its nodes: `pytestmark = pytest.mark.asyncio(loop_scope="module")`.
"""

from collections.abc import AsyncIterator

import pytest
import pytest_asyncio

from tests.suites.contract.deployment import KINDS, Deployment, deploy


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def deployment(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Deployment]:
    """Return three running nodes."""
    with pytest.MonkeyPatch.context() as patch:
        patch.delenv("AWS_PROFILE", raising=False)
        patch.setattr("dynafs.local.observe.audit_file.FLUSH_INTERVAL_S", 0.02)
        async with deploy(tmp_path_factory.mktemp("contract")) as running:
            yield running


@pytest.fixture(params=KINDS)
def kind(request: pytest.FixtureRequest) -> str:
    """Run the test once for each kind of bucket."""
    return request.param


@pytest_asyncio.fixture(loop_scope="module")
async def bucket(deployment: Deployment, kind: str) -> str:
    """Return the name of a new, empty bucket of each kind."""
    return await deployment.bucket(kind)
