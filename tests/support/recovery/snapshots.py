"""Copying, restoring and moving data directories."""

import shutil
from contextlib import nullcontext


def snapshot(cluster, node):
    """Copy a data directory; a running node is frozen meanwhile."""
    with cluster.frozen(node) if node in cluster.processes else nullcontext():
        shutil.copytree(cluster.data(node), cluster.path / f"{node}.copy", ignore=shutil.ignore_patterns("*.sock"))


def restore(cluster, node, *, is_block_level=False):
    """is_block_level: keep the inodes of the files at the top, so that only peers can notice."""
    data = cluster.data(node)
    for folder in (data / "index", data / "segments") if is_block_level else (data,):
        shutil.rmtree(folder)
    shutil.copytree(cluster.path / f"{node}.copy", data, dirs_exist_ok=True)


def move(data):
    """Replace a data directory by its copy, as `cp -a` to another machine does."""
    original = data.rename(data.with_suffix(".original"))
    shutil.copytree(original, data, ignore=shutil.ignore_patterns("*.sock", "ballast"))
