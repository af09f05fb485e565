"""Nothing that was released disappears."""

from pathlib import Path

import pytest

from dynafs.client.operating import OperatorCalls
from tools.reference.surface import surface
from tools.reference.surface_listing import listed, lost, surface_listing

pytestmark = pytest.mark.everyday


def test_everything_listed_still_exists() -> None:
    assert lost(listed(), surface()) == []


def test_regenerating_hides_neither_a_removal_nor_a_new_requirement(monkeypatch, tmp_path: Path) -> None:
    monkeypatch.delattr(OperatorCalls, "hints")
    monkeypatch.setattr(OperatorCalls.start_census, "__kwdefaults__", None)
    monkeypatch.setattr(OperatorCalls.job, "__defaults__", ("scrub",))
    regenerated = tmp_path / "surface.txt"
    regenerated.write_text(surface_listing())
    names = {entry.split()[1].rpartition(".")[2] for entry in lost(listed(regenerated), surface())}
    assert names == {"hints", "start_census"}
