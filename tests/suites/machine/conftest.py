"""Machines, and file systems that stand for their disks."""

import asyncio

import pytest

from tests.support.machines import Machine
from tests.support.storage.mounts import mounts

__all__ = ["mounts"]


@pytest.fixture
async def machines(tmp_path, mounts):
    made = []

    def make(name):
        made.append(Machine(tmp_path, name))
        return made[-1]

    yield make
    await asyncio.gather(*(one.stop() for one in made))


@pytest.fixture
def box(machines):
    return machines("box")
