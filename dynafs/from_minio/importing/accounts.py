"""Counts the versions and files of a volume. Each is in exactly one class."""

from collections import Counter
from collections.abc import Iterator
from enum import StrEnum

from dynafs.from_minio.volume import Entry, Stray


class Fate(StrEnum):
    """What the import does with a version or a file."""

    CARRIED = "carried"
    REFUSED = "refused"
    LEFT_OUT = "left out"
    LEFTOVER = "leftovers of MinIO"
    FOREIGN = "not MinIO's"
    UNPLACED = "on drives without a place"


class Accounts:
    """The number of versions and of files in each class. A file counts once for each drive, and follows its object."""

    def __init__(self) -> None:
        self.versions = Counter(dict.fromkeys((Fate.CARRIED, Fate.REFUSED, Fate.LEFT_OUT), 0))
        self.files = Counter(dict.fromkeys(Fate, 0))

    def add(self, entry: Entry, refused_count: int, times: int = 1) -> None:
        """Count an object of which some versions are refused. times: -1 takes that back."""
        self.versions[Fate.CARRIED] += times * (len(entry.versions) - refused_count)
        self.versions[Fate.REFUSED] += times * refused_count
        self.versions[Fate.LEFT_OUT] += times * len(entry.left_out)
        fate = Fate.REFUSED if refused_count or entry.obstacle else Fate.CARRIED if entry.versions else Fate.LEFT_OUT
        self.files[fate] += times * len(entry.files)

    def add_stray(self, stray: Stray) -> None:
        """Count a file that belongs to no object."""
        self.files[Fate.LEFTOVER if stray.is_leftover else Fate.FOREIGN] += stray.drive_count

    def lines(self) -> Iterator[str]:
        """Yield the counts for the report."""
        for what, counts in (("versions", self.versions), ("files", self.files)):
            classes = ", ".join(f"{count} {fate}" for fate, count in counts.items())
            yield f"{what} on the drives: {counts.total()}; {classes}"
