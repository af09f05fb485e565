"""`tools/dev bench scale`: its fill is what nodes would have written, and its estimates are right and marked."""

import json
import subprocess
import sys

import pytest

from dynafs.config import StorageSettings
from dynafs.local.storage.index.listing_rows import build_listing_rows
from dynafs.local.storage.index.merkle import build_trees
from dynafs.local.storage.posix_disk import PosixDisk
from tools.bench.scale.__main__ import scale_table
from tools.bench.scale.fill import directory_in
from tools.bench.scale.watch import Sample, extrapolated
from tools.checkout import ROOT

FILES = 330


def derived_rows(index):
    return {family: dict(index.scan(family, b"")) for family in ("trees", "by_partition", "live", "node")}


async def assert_rebuild_changes_nothing(node):
    disk = PosixDisk(directory_in(node), StorageSettings())
    try:
        filled, batch = derived_rows(disk.index), disk.index.batch()
        batch.delete("node", b"trees")
        disk.index.apply(batch)
        build_trees(disk.index)
        build_listing_rows(disk.index, is_forced=True)
        assert derived_rows(disk.index) == filled
    finally:
        await disk.close()


@pytest.fixture
def figures(tmp_path):
    """Return the figures of a census, and leave the fill below `tmp_path`."""
    options = ["--objects", "copies", "--steps", "census", "--seconds", "1", "--limit-s", "100"]
    paths = ["--data", tmp_path, "--json", tmp_path / "figures.json"]
    subprocess.run([sys.executable, "-m", "tools.bench.scale", str(FILES), *options, *paths], cwd=ROOT, check=False)
    return json.loads((tmp_path / "figures.json").read_text())["scale"][str(FILES)]


async def test_census_and_rebuild_agree_with_the_fill(figures, tmp_path):
    assert (figures["census files"], figures["census lacking"]) == (FILES, 0)
    assert figures["census rows read"] >= FILES
    (kept,) = (tmp_path / "scale").iterdir()
    await assert_rebuild_changes_nothing(kept / "n3")


def test_wait_before_a_step_makes_progress_counts_once():
    samples = [Sample(10, 1, 0), Sample(11, 3, 0.125), Sample(14, 9, 0.5)]
    assert extrapolated(samples) == Sample(18, 17, 0.5)
    assert extrapolated(samples[:2]) == Sample(18, 17, 0.125)


def test_table_marks_estimates_and_bounds_and_leaves_unknown_rows_blank():
    walk = {"walk CPU s": 80, "walk share measured": 0.25}
    lines = scale_table({10: {**walk, "join s": 20, "join share measured": 0}}).splitlines()
    assert {"| walk CPU s | ~80.00 |", "| walk rows read |  |", "| join s | >20.00 |"} <= set(lines)
