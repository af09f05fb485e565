"""The check before an upload refuses the unreadable folders that fsspec would enter, and no others."""

import os
import tempfile
from contextlib import contextmanager
from pathlib import Path

import pytest

from dynafs.filesystem.local_folders import check_readable

pytestmark = pytest.mark.everyday


@contextmanager
def unreadable_folder():
    """Yield a folder in which a/b cannot be read. No node may run meanwhile, since the whole process changes user."""
    user = os.geteuid()
    with tempfile.TemporaryDirectory() as directory:
        root = Path(directory)
        (root / "a/b").mkdir(parents=True)
        for path, mode in (("", 0o755), ("a", 0o755), ("a/b", 0o000)):
            (root / path).chmod(mode)
        os.seteuid(user or 65534)  # root may read anything
        try:
            yield root
        finally:
            os.seteuid(user)


@pytest.mark.parametrize(("pattern", "depth"), [("", 3), ("*", 3), ("**/a/b*", 2)])
def test_unreadable_folder_is_refused_only_within_maxdepth(pattern, depth):
    with unreadable_folder() as source:
        check_readable(f"{source}/{pattern}", depth - 1)
        for maxdepth in (depth, None):
            with pytest.raises(PermissionError, match="a/b"):
                check_readable(f"{source}/{pattern}", maxdepth)
