"""Planted bugs that show only after days or weeks; one for each checker of the quarter."""

from dynafs.background.garbage_collection.tombstones import TombstoneReaper
from dynafs.background.scrub.job import Scrubber
from dynafs.cluster.jobs.logbook import Entry, Logbook
from dynafs.core.files.lifecycle import LifecycleRule


def _new_entry(self, name):
    """Count every interval from the start of the process."""
    return Entry()


def _no_speedup(self, job, planned_bytes_per_s):
    """Keep the pace of a node that is always on."""
    return 1.0


async def _reap_nothing(self, keys):
    """Keep all tombstones."""
    return 0


def _due_at_once(self, modified_ms):
    """Ignore the days of a rule."""
    return modified_ms


SCHEDULE_PLANTS = {
    "schedules-forgotten": [(Logbook, "entry", _new_entry)],
    "late-scrub-keeps-its-pace": [(Scrubber, "_speedup", _no_speedup)],
    "tombstones-pile-up": [(TombstoneReaper, "reap", _reap_nothing)],
    "backups-expire-early": [(LifecycleRule, "expires_ms", _due_at_once)],
}
