"""When MinIO's volume loses its objects to an accident, the store may have the only copy. Catching up must keep it."""

import shutil
from contextlib import suppress

import pytest

from tests.support.minio_switch import OBJECTS, Switch, objects_of, put
from tools.stress.migration.seeded.files import backdate_last_writes
from tools.stress.migration.servers import ServerEnded


def wipe(drive, *, keeping=()):
    for path in drive.iterdir():
        if path.name not in (".dynafs", *keeping):
            shutil.rmtree(path)


def unmount(switch):
    for drive in switch.drives:
        wipe(drive)


def remove_buckets_by_hand(switch):
    for drive in switch.drives:
        wipe(drive, keeping=[".minio.sys"])


def empty_buckets_by_hand(switch):
    for bucket in (drive / name for drive in switch.drives for name in ("docs", "photos")):
        wipe(bucket)


def format_anew(switch):
    unmount(switch)
    with switch.minio() as minio:
        minio.s3.create_bucket(Bucket="docs")


def delete_all_with_minio(switch):
    with switch.minio() as minio:
        for bucket, _, key in (path.partition("/") for path in OBJECTS):
            minio.s3.delete_object(Bucket=bucket, Key=key)
        minio.s3.delete_bucket(Bucket="photos")


def unmount_three_drives(switch):
    for drive in switch.drives[1:]:
        wipe(drive)


def empty_three_drives_by_hand(switch):
    for drive in switch.drives[1:]:
        wipe(drive, keeping=[".minio.sys"])


def prepared(switch):
    with switch.minio() as minio:
        put(minio, OBJECTS)
        code, text = switch.run_import()
    assert (code, "prepared" in text) == (0, True), text
    return switch


def served(switch):
    with prepared(switch).dynafs() as dynafs:
        assert objects_of(dynafs) == OBJECTS
    return switch


def try_to_catch_up(switch):
    """Either command may refuse, but neither may serve a store that lacks something."""
    if switch.data not in switch.drives:  # only a store elsewhere waits for an idle MinIO
        backdate_last_writes(switch.work)
    code, text = switch.run_import()
    assert code in (0, 2), text
    assert "Traceback" not in text
    with suppress(ServerEnded), switch.dynafs() as dynafs:
        assert objects_of(dynafs) == OBJECTS


def exported(switch):
    """Return what the stopped store has. A start could import it again, and so hide a loss."""
    target = switch.work / "exported"
    code, text = switch.command("storage", "export", switch.data, "--to", target)
    assert code == 0, text
    return {path: (target / path).read_bytes() for path in OBJECTS if (target / path).exists()}


@pytest.mark.parametrize(
    ("accident", "drive_count", "is_in_place"),
    [
        (unmount, 1, True),
        (unmount, 1, False),
        (remove_buckets_by_hand, 1, True),
        (format_anew, 1, True),
        (format_anew, 1, False),
        (unmount_three_drives, 4, False),
        (empty_three_drives_by_hand, 4, False),
    ],
)
@pytest.mark.parametrize("store", [prepared, served])
def test_accident_to_the_volume_deletes_nothing(tmp_path, store, accident, drive_count, is_in_place):
    switch = store(Switch(tmp_path, drive_count, is_in_place=is_in_place))
    accident(switch)
    try_to_catch_up(switch)
    assert exported(switch) == OBJECTS


@pytest.mark.parametrize("emptying", [delete_all_with_minio, empty_buckets_by_hand])
def test_emptied_volume_deletes_nothing_in_a_store_that_has_served(tmp_path, emptying):
    switch = served(Switch(tmp_path, is_in_place=True))
    emptying(switch)
    try_to_catch_up(switch)
    assert exported(switch) == OBJECTS


def test_buckets_emptied_by_hand_after_minios_last_write_delete_nothing_before_the_first_start(tmp_path):
    switch = prepared(Switch(tmp_path, is_in_place=True))
    assert switch.run_import()[0] == 0
    empty_buckets_by_hand(switch)
    try_to_catch_up(switch)
    assert exported(switch) == OBJECTS


def test_prepared_store_follows_what_clients_have_deleted_with_minio(tmp_path):
    switch = prepared(Switch(tmp_path, is_in_place=True))
    delete_all_with_minio(switch)
    with switch.dynafs() as dynafs:
        assert objects_of(dynafs) == {}


def test_volume_that_a_removal_has_thinned_out_deletes_nothing(tmp_path):
    """A stranger's file makes the removal keep .minio.sys, so MinIO still runs there, with the same id."""
    switch = prepared(Switch(tmp_path, is_in_place=True))
    (switch.drives[0] / "docs/notes.txt").write_text("not MinIO's")
    backdate_last_writes(switch.work)
    with switch.dynafs():
        code, text = switch.command("minio", "remove", "--data", switch.data, "--yes", "--keep-skipped")
        assert code == 0, text
    with switch.minio() as minio:
        assert objects_of(minio) == {}
        assert switch.run_import()[0] in (0, 2)
    try_to_catch_up(switch)
    assert exported(switch) == OBJECTS
