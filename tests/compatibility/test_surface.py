"""Nothing that was released disappears."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from dynafs.client.operating import OperatorCalls
from tests.support.releases import RELEASES, release
from tools.reference import surface as script
from tools.reference.surface import surface
from tools.reference.surface_listing import listed, lost, surface_listing


def test_everything_listed_still_exists() -> None:
    assert lost(listed(), surface()) == []


@pytest.mark.parametrize("commit", RELEASES)
def test_listing_has_the_whole_surface_of_a_release(commit: str, tmp_path: Path) -> None:
    """So deleting lines from the listing does not hide a removal either."""
    environment = {**os.environ, "PYTHONPATH": str(release(commit, tmp_path))}
    entries = subprocess.check_output([sys.executable, "-P", script.__file__], env=environment, text=True).splitlines()
    assert {entry.split()[0] for entry in entries} >= {"python", "command", "route", "setting", "metric"}
    assert set(entries) - listed() == set()


def test_regenerating_hides_neither_a_removal_nor_a_new_requirement(monkeypatch, tmp_path: Path) -> None:
    monkeypatch.delattr(OperatorCalls, "hints")
    monkeypatch.setattr(OperatorCalls.start_census, "__kwdefaults__", None)
    monkeypatch.setattr(OperatorCalls.job, "__defaults__", ("scrub",))
    regenerated = tmp_path / "surface.txt"
    regenerated.write_text(surface_listing())
    names = {entry.split()[1].rpartition(".")[2] for entry in lost(listed(regenerated), surface())}
    assert names == {"hints", "start_census"}
