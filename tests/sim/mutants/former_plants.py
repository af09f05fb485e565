"""Bugs around former members, see `rejoin.former_records` and `repair.rescue`."""

from dynafs.admin.survey.node_status import StatusSurvey
from dynafs.background.hinted_handoff.job import Handoff
from dynafs.background.rejoin import former_records
from dynafs.background.rejoin.former_records import FormerRecords
from dynafs.background.repair.rescue import RescueGuard
from dynafs.core.files import Record
from dynafs.core.files.history.upkeep import may_be_deleted

_check = FormerRecords.check


async def _do_nothing(self, *arguments):
    """Skip a check or a precaution."""


def _refuse_unused_names_only(version, owned, reaped_ms):
    """Take an old version if its name has any record."""
    return not owned.versions and may_be_deleted(version, owned, reaped_ms)


async def _judge_newest_only(self, key, incoming):
    """Let old siblings pass with a new version."""
    await _check(self, key, Record(incoming.context, incoming.versions[:1]))


def _expire_alone(self, hint, count):
    """Drop an old hint and its copy although no owner is in reach."""
    return True


async def _trust_own_ring(self):
    """Work with peers before asking them for the ring."""
    return [node for node in self._cluster.others if self._cluster.is_up(node)]


FORMER_PLANTS = {
    "sibling-revived": [(former_records, "may_be_deleted", _refuse_unused_names_only)],
    "sibling-rides-along": [(FormerRecords, "check", _judge_newest_only)],
    "file-outlives-its-bucket": [(FormerRecords, "_is_from_deleted_bucket", _do_nothing)],
    "newcomer-unaware-of-its-removal": [(StatusSurvey, "_send_ring", _do_nothing)],
    "old-machine-erases-its-files": [(RescueGuard, "keep", _do_nothing)],
    "replaced-disk-erases-its-files": [(RescueGuard, "keep_old_disk", _do_nothing)],
    "old-ring-trusted": [(RescueGuard, "checked_peers", _trust_own_ring)],
    "hint-expires-without-an-owner": [(Handoff, "_is_enough", _expire_alone)],
}
