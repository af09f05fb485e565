"""Bugs in the delete at the end of a move."""

from dynafs.cluster.coordinator.backdated_delete import BackdatedDeleter
from dynafs.core.causality.stamp import hybrid_time
from dynafs.objects.contents import moves
from dynafs.objects.contents.outcomes import MoveSource

_delete_copied = moves._delete_copied


async def _delete_equal(services, source, moved, copy, attributes):
    """Take any version with the same contents for the one that was copied."""
    record = await services.files.read(source.name, source.policy)
    await _delete_copied(services, source, MoveSource(record.files[0].upload_id, record.context), copy, attributes)


def _time_now(self, stamp):
    """Stamp the tombstone like any other."""
    return max(stamp.time + 1, hybrid_time(self._clock.wall_ms()))


MOVE_PLANTS = {
    "move-deletes-equal-contents": [(moves, "_delete_copied", _delete_equal)],
    "move-tombstone-not-backdated": [(BackdatedDeleter, "_time_after", _time_now)],
}
