"""The cluster of the contract tests."""

from tests.suites.contract.conftest import deployment  # noqa: F401
