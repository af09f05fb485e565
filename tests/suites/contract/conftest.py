"""What all APIs have in common. The tests of a module share one cluster, and keep apart by their buckets.

A module runs in the event loop of its nodes: `pytestmark = pytest.mark.asyncio(loop_scope="module")`.
"""

import pytest
import pytest_asyncio

from tests.support.contract.deployment import KINDS, Deployment
from tests.support.contract.fixtures import deployment

__all__ = ["deployment"]


@pytest.fixture(params=KINDS)
def kind(request: pytest.FixtureRequest) -> str:
    """Run the test once for each kind of bucket."""
    return request.param


@pytest_asyncio.fixture(loop_scope="module")
async def bucket(deployment: Deployment, kind: str) -> str:
    """Return the name of a new, empty bucket of each kind."""
    return await deployment.bucket(kind)
