"""What a loss leaves in a data directory for the operator, who deletes it when the matter is settled."""

from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from dynafs.config.path_checks import exists
from dynafs.storage.directory import ASIDE_PREFIX, LOSS_FILE, sync_directory
from dynafs.storage.held_index import HELD_INDEX
from dynafs.storage.index_asides import is_displaced_index, is_unchecked
from dynafs.storage.listing import files_in


class Remains:
    """Those of one node. A directory that cannot be used is a problem of its own, so nothing here raises."""

    def __init__(self, data: Path, index_home: Path) -> None:
        self._homes = dict.fromkeys((data.absolute(), index_home.absolute()))
        self._loss = data.absolute() / LOSS_FILE
        self._has_loss_file = False
        self._index_home = index_home.absolute()
        #: None until a listing has succeeded. One is enough, because only a start displaces an index.
        self._unchecked = self._list_displaced()

    def _list_displaced(self) -> list[Path] | None:
        """Return the folders that may have a displaced index, the oldest first; None if the listing fails."""
        try:
            asides = files_in(self._index_home, ASIDE_PREFIX)
        except OSError:
            return None
        return sorted(aside for aside in asides if _may_be(is_displaced_index, aside))

    def note_loss(self) -> None:
        """Record that confirmed writes are gone, of which no other node had a replica."""
        with suppress(OSError):
            self._loss.touch(0o600)
            sync_directory(self._loss.parent)

    def loss_file(self) -> str:
        """Return the path of `lost-writes`, empty if it does not exist. After an error, the last answer stands."""
        with suppress(OSError):
            self._has_loss_file = exists(self._loss)
        return str(self._loss) if self._has_loss_file else ""

    def unchecked_indexes(self) -> list[str]:
        """Return the folders of the displaced indexes that may have records which the node lacks, the oldest first.

        Garbage collection relies on an empty result. So a folder that cannot be examined is included, and a pattern
        stands for all folders while they cannot be listed.
        """
        if self._unchecked is None:
            self._unchecked = self._list_displaced()
        if self._unchecked is None:
            return [str(self._index_home / f"{ASIDE_PREFIX}*")]
        self._unchecked = [aside for aside in self._unchecked if _may_be(is_unchecked, aside)]
        return list(map(str, self._unchecked))

    def folders(self) -> list[str]:
        """Return the paths of what has been set aside."""
        with suppress(OSError):
            found = (one for home in self._homes for one in home.glob(f"{ASIDE_PREFIX}*"))
            return sorted(str(one) for one in found if one.name != HELD_INDEX)
        return []


def _may_be(check: Callable[[Path], bool], aside: Path) -> bool:
    """Return the result of a check, or True if the file system cannot tell."""
    try:
        return check(aside)
    except OSError:
        return True
