"""The code of released versions, from the history of this repository."""

from pathlib import Path

import pytest

from tools.checkout import UnknownRevision, checked_out


def release(commit: str, tmp_path: Path) -> Path:
    """Return a checkout of a release beside a test's folder, shared with later tests so that it is compiled once.
    Skips the test in a clone without that history."""
    folder = tmp_path.parent / commit
    try:
        return folder if folder.exists() else checked_out(commit, folder)
    except UnknownRevision as error:
        pytest.skip(f"needs the full git history: {error}")
