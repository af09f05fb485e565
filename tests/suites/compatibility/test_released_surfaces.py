"""The listing of the public surface is complete. Importing every release is too slow for the everyday checks."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.releases import RELEASES, release
from tools.reference import surface as script
from tools.reference.surface_listing import listed


@pytest.mark.parametrize("commit", RELEASES)
def test_listing_has_the_whole_surface_of_a_release(commit: str, tmp_path: Path) -> None:
    """So deleting lines from the listing does not hide a removal either."""
    environment = {**os.environ, "PYTHONPATH": str(release(commit, tmp_path))}
    entries = subprocess.check_output([sys.executable, "-P", script.__file__], env=environment, text=True).splitlines()
    assert {entry.split()[0] for entry in entries} >= {"python", "command", "route", "setting", "metric"}
    assert set(entries) - listed() == set()
