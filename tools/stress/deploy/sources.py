"""The source trees that a run installs: their code, their files in configs/ and their guides."""

import shutil
from pathlib import Path
from typing import NamedTuple

from tools.checkout import ROOT, checked_out, git


class Sources(NamedTuple):
    """shared: the folder that hosts see, which has both trees. earlier: the tree that an upgrade starts from."""

    shared: Path
    tested: Path
    earlier: Path


def copy_sources(shared: Path, tested: str | None, earlier: str) -> Sources:
    """Extract two commits. tested: None for the working tree, with its changes. Raises UnknownRevision."""
    folder = shared / "tested"
    if tested:
        checked_out(tested, folder)
    else:
        for name in git("ls-files", "-z", "--cached", "--others", "--exclude-standard").split("\0"):
            if (ROOT / name).is_file():
                (folder / name).parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(ROOT / name, folder / name)
    return Sources(shared, folder, checked_out(earlier, shared / "earlier"))
