"""Finds what a loss of data has left in a node's directories: the file `lost-writes`, and `aside-*` folders.

The file says that acknowledged writes may be gone. A folder may contain a "displaced" index, one that was replaced by
another and may have records that the node now lacks (`index_asides`). Either stops garbage collection, until the node
or its operator has settled the matter.
"""

from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from dynafs.config.path_checks import exists
from dynafs.local.storage.directory import ASIDE_PREFIX, LOSS_FILE
from dynafs.local.storage.held_index import HELD_INDEX
from dynafs.local.storage.index_asides import is_displaced_index, is_unchecked
from dynafs.local.storage.listing import files_in


class Remains:
    """Looks for one node's remains. Nothing here raises, since an unusable directory is reported elsewhere."""

    def __init__(self, data: Path, index_home: Path) -> None:
        self._homes = dict.fromkeys((data.absolute(), index_home.absolute()))
        self.loss_path = data.absolute() / LOSS_FILE
        self._has_loss_file = False
        self.index_home = index_home.absolute()
        #: None until a listing has succeeded. One is enough, because only a start displaces an index.
        self._unchecked = self._list_displaced()

    def _list_displaced(self) -> list[Path] | None:
        """Return the folders that may have a displaced index, the oldest first; None if the listing fails."""
        try:
            asides = files_in(self.index_home, ASIDE_PREFIX)
        except OSError:
            return None
        return sorted(aside for aside in asides if _may_be(is_displaced_index, aside))

    def loss_file(self) -> str:
        """Return the path of `lost-writes`, empty if it does not exist. After an error, the last answer stands."""
        with suppress(OSError):
            self._has_loss_file = exists(self.loss_path)
        return str(self.loss_path) if self._has_loss_file else ""

    def unchecked_indexes(self) -> list[str]:
        """Return the folders of the displaced indexes that may have records which the node lacks, the oldest first.

        Garbage collection relies on an empty result. So a folder that cannot be examined is included, and a pattern
        stands for all folders while they cannot be listed.
        """
        if self._unchecked is None:
            self._unchecked = self._list_displaced()
        if self._unchecked is None:
            return [str(self.index_home / f"{ASIDE_PREFIX}*")]
        self._unchecked = [aside for aside in self._unchecked if _may_be(is_unchecked, aside)]
        return list(map(str, self._unchecked))

    def folders(self) -> list[str]:
        """Return the paths of what has been set aside."""
        with suppress(OSError):
            asides = (aside for home in self._homes for aside in home.glob(f"{ASIDE_PREFIX}*"))
            return sorted(str(aside) for aside in asides if aside.name != HELD_INDEX)
        return []


def _may_be(check: Callable[[Path], bool], aside: Path) -> bool:
    """Return the result of a check, or True if the file system cannot tell."""
    try:
        return check(aside)
    except OSError:
        return True
