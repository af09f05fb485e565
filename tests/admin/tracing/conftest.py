"""The cluster of the contract tests."""

from tests.contract.conftest import deployment  # noqa: F401
