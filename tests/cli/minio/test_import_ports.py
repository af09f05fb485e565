"""`dynafs minio import` binds its ports some time after it has chosen them."""

import os

import pytest

from dynafs.cli.minio.server.network import free_address

pytestmark = pytest.mark.everyday


def test_imports_that_start_together_choose_different_ports(monkeypatch):
    addresses = set()
    for pid in range(500, 504):
        monkeypatch.setattr(os, "getpid", pid.__int__)
        addresses.add(free_address())
    assert len(addresses) > 2
