"""The code of released versions, from the history of this repository."""

from pathlib import Path

import pytest

from tools.checkout import UnknownRevision, checked_out


def release(commit: str, parent: Path) -> Path:
    """Return a checkout of a release below a folder. Skips the test in a clone without that history."""
    try:
        return checked_out(commit, parent / commit)
    except UnknownRevision as error:
        pytest.skip(f"needs the full git history: {error}")
