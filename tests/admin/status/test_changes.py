"""What counts as a change of the cluster for those who watch it."""

from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from dynafs.admin.status import changes
from dynafs.admin.survey.node_health import Survey
from dynafs.admin.survey.node_status import NodeReport
from dynafs.core.wire.messages.ring import NodeStatus
from tests.support.waiting import WAIT_S_MAX

pytestmark = pytest.mark.everyday


async def test_node_that_learns_of_a_staged_change_is_a_change(monkeypatch):
    """Until then the console warns that it has another version of the ring."""
    monkeypatch.setattr(changes, "PERIOD_S", 0.01)
    reports = {"n1": NodeReport(NodeStatus(2, 1, 0, 0)), "n2": NodeReport(NodeStatus(1, 1, 0, 0))}
    subjects = changes.Changes(
        health=SimpleNamespace(take=AsyncMock(return_value=Survey(SimpleNamespace(version=2), reports, {}, {}))),
        newcomers=SimpleNamespace(waiting={}),
        jobs=None,
        activity=None,
        usage=None,
    )
    with subjects.watch("cluster", "") as watcher:
        assert await watcher.wait(WAIT_S_MAX)
        reports["n2"] = reports["n1"]
        assert await watcher.wait(WAIT_S_MAX)
