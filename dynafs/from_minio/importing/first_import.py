"""What the import of release 1.1.0 has carried. It kept no ledger, so its choice of versions is made again."""

from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from dynafs.from_minio.importing.changes import changes_in, survey_as_imported
from dynafs.from_minio.importing.ledger import Ledger, carried
from dynafs.from_minio.importing.report import REFUSAL_MARK, REPORT_FILE, printable, subject_of
from dynafs.from_minio.importing.server_plan import Root
from dynafs.from_minio.importing.state import ImportState
from dynafs.from_minio.importing.survey import PlannedObject


def first_ledger(stores: Sequence[Path], state: ImportState, root: Root) -> tuple[Ledger, str]:
    """Return the carried versions, and the `changes_in` the volume. Raises ImportRefused.

    The ledger is empty if the volume has changed, or if the report no longer says what was skipped.
    """
    refusals = _refusals_in(stores)
    # A name can contain the separator of subject and reason.
    skipped = {line[:end] for line in refusals for end in range(len(line)) if line.startswith(": ", end)}
    ledger = Ledger()
    survey = survey_as_imported(state, root)
    for found in (one for one in survey.findings() if isinstance(one, PlannedObject)):
        for version in found.entry.versions:
            if not (skipped and _is_named(subject_of(found.name, version.id), skipped)):
                ledger.add(carried(found.entry.path, version))
    changes = changes_in(survey, state)
    return Ledger() if changes or len(refusals) < state.skipped_count else ledger, changes


def _is_named(subject: str, skipped: set[str]) -> bool:
    """A line is escaped as a whole, if any part of it needs that."""
    return not skipped.isdisjoint((subject, printable(f"{subject}\n").removesuffix("\\n")))


def _refusals_in(stores: Sequence[Path]) -> list[str]:
    for store in stores:
        with suppress(OSError, UnicodeError), (store / REPORT_FILE).open(encoding="utf-8") as file:
            return [line.removeprefix(REFUSAL_MARK) for line in file if line.startswith(REFUSAL_MARK)]
    return []
