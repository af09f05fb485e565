"""A careless copy of a data directory does not end a true alarm."""

import shutil

from dynafs.background.garbage_collection import backstop
from tests.support.lost_nodes import run
from tests.support.recovery.lost_files import FILES, status, until_status
from tests.support.recovery.orphans import ALARM, ALONE, lose_records, started, states
from tests.support.waiting import until


def move_carelessly(data, *left_out):
    """Replace a data directory by a copy that does not preserve times, as `cp -r` makes."""
    original = data.rename(data.with_suffix(".original"))
    ignore = shutil.ignore_patterns("*.sock", "ballast", *left_out)
    shutil.copytree(original, data, ignore=ignore, copy_function=shutil.copy)


async def test_copy_with_new_file_times_still_holds_the_orphans_of_missing_records(make_cluster, monkeypatch):
    cluster = await started(make_cluster, **ALONE)
    await lose_records(cluster)
    await cluster.stop()
    move_carelessly(cluster.path / "n1")
    monkeypatch.setattr(backstop, "ORPHAN_GRACE_S", 0)
    await cluster.start()
    await run(cluster, "space reclaim")
    assert states(cluster, *FILES.values()) == {"present"}
    assert ALARM in await status(cluster)


async def test_copy_that_lacks_the_alarm_file_accepts_no_loss(make_cluster):
    cluster = await started(make_cluster, **ALONE)
    alarm = cluster.path / "n1/lost-writes"
    await cluster.stop()
    alarm.touch()
    await cluster.start()
    await cluster.stop()
    move_carelessly(alarm.parent, alarm.name)
    await cluster.start()
    await until(alarm.exists, 5)
    await until_status(cluster, "degraded", "lost confirmed writes")
    alarm.unlink()
    await until_status(cluster, "healthy")
