"""Bugs in how background jobs treat noncurrent versions."""

from dynafs.expiry.versions import Candidate
from dynafs.files.history.changes import Guard, Purge
from dynafs.files.history.recount import Tally
from dynafs.healing import zombies
from dynafs.replica.references import ReferenceService

_due = Candidate.due


def _count_from_creation(self, rules):
    return _due(self._replace(replaced_ms=self.replaced_ms and self.version.modified_ms), rules)


def _purge_any_revision(self):
    return Purge(self.version.internal_id, guard=Guard.NONCURRENT)


UPKEEP_PLANTS = {
    "rows-not-looked-up": [(ReferenceService, "_has_row", lambda *_: False)],
    "marker-is-no-zombie": [(zombies, "is_reapable", lambda version: not version.is_file)],
    "rows-not-recounted": [(Tally, "correction", lambda _: None)],
    "days-counted-from-creation": [(Candidate, "due", _count_from_creation)],
    "once-promoted-version-expires": [(Candidate, "purge", property(_purge_any_revision))],
}
