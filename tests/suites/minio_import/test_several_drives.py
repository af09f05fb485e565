"""A store in several drives of the real MinIO. Each has a node, whose directory the import touches before it starts."""

import io
import shutil
import tarfile
import time
from datetime import UTC, datetime

from tests.support.minio_switch import OBJECTS, Switch, admin_of, objects_of, put
from tools.stress.migration.seeded.preparation import SETTLED_S

EXTRACT = {"snowball-auto-extract": "true"}


def old_archive(name):
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        entry = tarfile.TarInfo(name)
        entry.mtime = 1_600_000_000
        tar.addfile(entry)
    return archive.getvalue()


def has_all_disks(dynafs):
    return "machine.disk_unusable" not in dynafs.log.read_text()


def test_fresh_import_uses_every_drive_again(tmp_path):
    """A file from an archive keeps its date, so MinIO puts that version below one with a compliance lock."""
    switch = Switch(tmp_path, 2, is_in_place=True)
    file = {"Bucket": "locked", "Key": "kept"}
    lock = {"ObjectLockMode": "COMPLIANCE", "ObjectLockRetainUntilDate": datetime(2100, 1, 1, tzinfo=UTC)}
    with switch.minio() as minio:
        minio.s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
        minio.s3.put_object(**file, Body=b"kept", **lock)
        assert switch.run_import()[0] == 0
        minio.s3.put_object(Bucket="locked", Key="a.tar", Body=old_archive("kept"), Metadata=EXTRACT)
    with switch.dynafs() as dynafs:
        assert "import.afresh" in dynafs.log.read_text()
        assert [one["Size"] for one in dynafs.s3.list_object_versions(Bucket="locked")["Versions"]] == [4, 0]
        assert has_all_disks(dynafs)


def test_stored_origins_leave_every_drive_usable(tmp_path):
    switch = Switch(tmp_path, 2, is_in_place=True)
    with switch.minio() as minio:
        put(minio, OBJECTS)
        admin_of(minio).config_set("api", {"cors_allow_origin": "https://app.test"})
    with switch.dynafs() as dynafs:
        assert objects_of(dynafs) == OBJECTS
        assert has_all_disks(dynafs)


def test_objects_of_a_replaced_drive_are_copied_again(tmp_path):
    """The drives share a disk, so the store has one replica, while MinIO's parity still has everything."""
    switch = Switch(tmp_path, 2, is_in_place=True)
    objects = {f"docs/{number}": b"%d" % number for number in range(20)}
    with switch.minio() as minio:
        put(minio, objects)
        time.sleep(SETTLED_S)
        assert switch.run_import()[0] == 0
    store = switch.drives[1] / ".dynafs"
    shutil.rmtree(store)
    store.mkdir()
    assert switch.command("machine", "init-disk", store)[0] == 0
    with switch.dynafs() as dynafs:
        assert objects_of(dynafs) == objects
