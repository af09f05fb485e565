"""Fixtures for the tests of lost and damaged disks."""

import pytest

from tests.support import patience


@pytest.fixture
def make_cluster(make_cluster, monkeypatch):
    """Give the nodes in this process the timeouts of a `PatientCluster`."""
    patience.install(monkeypatch.setattr)
    return lambda **changes: make_cluster(timeouts=patience.TIMEOUTS, **changes)
