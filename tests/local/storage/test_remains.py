"""An error of the file system must not pass for the absence of what stops garbage collection."""

import pytest

from dynafs.local.storage.directory import LOSS_FILE
from dynafs.local.storage.remains import Remains

pytestmark = pytest.mark.everyday


def displace_index(folder):
    (folder / "index").mkdir(parents=True)
    (folder / "index" / "CURRENT").touch()
    return str(folder)


def make_unreadable(path):
    """Unlike missing permissions, a link to an overlong name stops root too."""
    path.symlink_to("x" * 300)


def test_unreadable_folder_counts_as_unchecked_and_hides_no_other(tmp_path):
    displaced = displace_index(tmp_path / "aside-1")
    unreadable = tmp_path / "aside-2"
    make_unreadable(unreadable)
    remains = Remains(tmp_path, tmp_path)
    assert remains.unchecked_indexes() == [displaced, str(unreadable)]
    unreadable.unlink()
    assert remains.unchecked_indexes() == [displaced]


def test_failed_listing_counts_as_unchecked_until_one_succeeds(tmp_path):
    home = tmp_path / "home"
    make_unreadable(home)
    remains = Remains(tmp_path, home)
    assert remains.unchecked_indexes() == [f"{home}/aside-*"]
    home.unlink()
    displaced = displace_index(home / "aside-1")
    assert remains.unchecked_indexes() == [displaced]


def test_known_loss_stays_while_its_file_cannot_be_examined(tmp_path):
    path = tmp_path / LOSS_FILE
    path.touch()
    remains = Remains(tmp_path, tmp_path)
    assert remains.loss_file() == str(path)
    path.unlink()
    make_unreadable(path)
    assert remains.loss_file() == str(path)
    path.unlink()
    assert remains.loss_file() == ""
