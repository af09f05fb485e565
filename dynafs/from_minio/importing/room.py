"""Whether an import fits on the disks of its store."""

import os
import shutil
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from dynafs.api.sizes import human_size
from dynafs.errors.counts import counted
from dynafs.from_minio.importing.report import ImportRefused
from dynafs.from_minio.importing.survey import Survey

#: What the index needs for a version, besides its contents.
RECORD_SIZE_BYTES = 1024
ELSEWHERE = "free some space or enlarge the disk, or import to another with `dynafs minio import DRIVE --to DIRECTORY`"


def full_disk_refusal() -> ImportRefused:
    """Return the error for a disk that has filled up during the import."""
    return ImportRefused("the disk is full; the next start resumes the import", [ELSEWHERE])


class Room(NamedTuple):
    """The disks of a store.

    copies: its replicas of each object.
    hard_mark: the share of a disk at which uploads fail.
    """

    stores: Sequence[Path]
    copies: int
    hard_mark: float

    def describe(self, survey: Survey) -> str:
        """Return in words what is needed and what is free. Raises OSError."""
        needed = f"{human_size(self._needed_bytes(survey))} for {counted(self.copies, 'replica')}"
        return f"the import needs {needed}, and {human_size(self._usable_bytes(survey))} can be used"

    def check(self, survey: Survey) -> None:
        """Raise ImportRefused if the objects that a survey has seen do not fit, uncompressed. Raises OSError."""
        if (missing_bytes := self._needed_bytes(survey) - self._usable_bytes(survey)) > 0:
            raise ImportRefused(
                f"{human_size(missing_bytes)} of space is missing: {self.describe(survey)}", [ELSEWHERE]
            )

    def _needed_bytes(self, survey: Survey) -> int:
        return self.copies * (survey.size_bytes + survey.version_count * RECORD_SIZE_BYTES)

    def _usable_bytes(self, survey: Survey) -> int:
        free = {}
        for store in self.stores:
            folder = next(one for one in (store, *store.absolute().parents) if os.path.lexists(one))
            usage = shutil.disk_usage(folder)
            free[folder.stat().st_dev] = max(int(usage.free - usage.total * (1 - self.hard_mark)), 0)
        if len(free) < self.copies or self.copies == 1:
            return sum(free.values())
        # A disk takes one replica of each object at most, however large it is.
        return sum(min(one, self._needed_bytes(survey) // self.copies) for one in free.values())
