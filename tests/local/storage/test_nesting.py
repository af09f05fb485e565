"""A directory that cannot be searched for other nodes is not called erasable."""

import os
import subprocess
import sys

import pytest

from dynafs.local.storage.directory import DataDirectory
from dynafs.local.storage.nesting import why_not_erasable

SEARCH = """
import pathlib, sys
from dynafs.local.storage.nesting import why_not_erasable
print(why_not_erasable(pathlib.Path(sys.argv[1]), pathlib.Path(sys.argv[1]), "a", ()), end="")
"""


def node_in(path, name):
    DataDirectory(path, "test", name, "00000000").close()
    return path


@pytest.mark.parametrize("name", ["private", "lost+found"])
def test_an_unreadable_folder_counts_unless_the_file_system_has_made_it(tmp_path, name):
    (node_in(tmp_path, "a") / name).mkdir(mode=0)
    unprivileged = ["setpriv", "--bounding-set=-all"] if os.geteuid() == 0 else []
    reason = subprocess.check_output([*unprivileged, sys.executable, "-c", SEARCH, tmp_path], text=True)
    (tmp_path / name).rmdir()
    assert str(tmp_path / name) in reason if name == "private" else not reason


@pytest.mark.parametrize(("folder", "name"), [("2", "a"), ("node-3", "c"), ("node-2/x", "c"), ("segments/x", "b")])
def test_a_familiar_name_or_folder_hides_no_node(tmp_path, folder, name):
    node_in(node_in(tmp_path, "a") / "node-2", "b")
    assert not why_not_erasable(tmp_path, tmp_path, "a", ["b"])
    inner = node_in(tmp_path / folder, name)
    assert f"node {name} in {inner}" in why_not_erasable(tmp_path, tmp_path, "a", ["b"])
    (inner / "dynafs.json").write_text("damaged")
    assert f"another node in {inner}" in why_not_erasable(tmp_path, tmp_path, "a", ["b"])


def test_a_path_that_now_leads_to_another_node_is_not_erasable(tmp_path):
    assert "no longer its data directory" in why_not_erasable(node_in(tmp_path, "b"), tmp_path, "a", ())
