"""Fixtures of the tests of operations."""

import pytest

from tests.support.encryption import MASTER_KEY_BYTES


@pytest.fixture
def saved(tmp_path):
    """Return a function that makes the option for a saved copy of a key."""

    def option(key=MASTER_KEY_BYTES):
        (tmp_path / "saved").write_text(key.hex())
        return f"--saved-key {tmp_path / 'saved'}"

    return option
