"""The fixtures for the suites that fsspec has for all filesystems."""

from collections.abc import Callable

import pytest
from fsspec.tests.abstract import AbstractFixtures


class Fixtures(AbstractFixtures):
    """What the suites need to know."""

    @pytest.fixture
    def fs(self, fs):
        return fs

    @pytest.fixture
    def fs_path(self, folder: str) -> str:
        return folder

    @pytest.fixture
    def fs_join(self) -> Callable[..., str]:
        return lambda *parts: "/".join(parts)

    @pytest.fixture
    def supports_empty_directories(self) -> bool:
        return False
