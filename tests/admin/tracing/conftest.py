"""The cluster of the contract tests."""

from tests.support.contract.fixtures import deployment  # noqa: F401
