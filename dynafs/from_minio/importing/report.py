"""What an import does not carry, and what differs afterwards. It can have a line for each object, so none is kept."""

import os
from collections.abc import Callable, Sequence

from dynafs.errors import StoreRefused
from dynafs.errors.counts import counted
from dynafs.from_minio.volume.model import NULL_ID

REPORT_FILE = "minio-import.txt"
SKIP_VARIABLE = "DYNAFS_MINIO_SKIP_REFUSED"
#: Begins the line of a refusal.
REFUSAL_MARK = "not imported: "
#: How many refusals a message names.
NAMED_MAX = 10
_GUIDE = "from-minio.md#what-is-refused in the manual"


class ImportRefused(StoreRefused):
    """The import cannot go on. MinIO's files are unchanged."""

    def __init__(self, message: str, details: Sequence[str] = ()) -> None:
        super().__init__(message)
        self.details = list(details)


def is_on(variable: str) -> bool:
    """Return whether an environment variable says yes."""
    return os.environ.get(variable, "").lower() in ("true", "on", "yes", "1")


def printable(text: str) -> str:
    """Return a text that stays on its line, whatever the names in it contain."""
    return text if text.isprintable() else repr(text)[1:-1]


def subject_of(name: object, version_id: str) -> str:
    """Return how the report names a version of an object."""
    return str(name) if version_id == NULL_ID else f"{name} (version {version_id})"


class Report:
    """Takes the findings of an import, and passes each on as a line."""

    def __init__(self, write: Callable[[str], object] = lambda _: None) -> None:
        self._write = write
        self.refusals: list[str] = []
        self.refused_count = 0
        self._noted: set[tuple[str, str]] = set()
        #: whether the operator has agreed to go without what is refused
        self.is_skipping = is_on(SKIP_VARIABLE)

    def say(self, text: str) -> None:
        """Add a line."""
        self._write(printable(text))

    def note(self, subject: str, text: str) -> None:
        """Add something that the operator should know, but that does not stop the import."""
        self.say(f"note: {subject}: {text}")

    def note_once(self, subject: str, text: str, example: str) -> None:
        """Add a note that can hold for any number of objects, with the first of them."""
        if (subject, text) not in self._noted:
            self._noted.add((subject, text))
            self.note(subject, f"{text} (for example of {example})")

    def leave_out(self, subject: str, reason: str) -> None:
        """Add something that a drive has, but that MinIO does not serve either."""
        self.say(f"left out: {subject}: {reason}")

    def refuse(self, subject: str, reason: str) -> None:
        """Add something that cannot be imported."""
        self.say(f"{REFUSAL_MARK}{subject}: {reason}")
        self.refused_count += 1
        if len(self.refusals) < NAMED_MAX:
            self.refusals.append(printable(f"{subject}: {reason}"))

    def check(self, listing: str) -> None:
        """Raise ImportRefused if something was refused, unless the operator has agreed to go without it.

        listing: how to see all refusals.
        """
        if not self.refused_count or self.is_skipping:
            return
        more = self.refused_count - len(self.refusals)
        details = [
            *self.refusals,
            *([f"and {more} more; {listing} lists all"] if more else []),
            f"MinIO's files are unchanged. The way on depends on the cause: see {_GUIDE}.",
            f"To import the rest, start again with {SKIP_VARIABLE}=true.",
        ]
        raise ImportRefused(f"{counted(self.refused_count, 'item')} of MinIO's volume cannot be imported:", details)
