"""The dry run says what the start then does, and each way on from a refusal works as it is printed."""

import json
import re
import shutil
from pathlib import Path

import pytest

import dynafs
from tests.support.minio_switch import Switch, objects_of, put
from tests.support.minio_volumes import flip
from tests.support.written_switch import (
    FIRST,
    advised,
    advised_variable,
    command,
    disks_at,
    passed,
    refusal,
    running,
    written,
)
from tests.support.xl_volumes import LOCKING, TIME_S, VERSIONING, A, B, C
from tools.stress.migration.source import ROOT_PASSWORD, ROOT_USER

LOCKED = {"x-amz-object-lock-mode": "COMPLIANCE", "x-amz-object-lock-retain-until-date": "2099-01-01T00:00:00Z"}


def files_in(drives):
    return {path: (path.stat().st_mtime_ns, path.stat().st_size) for drive in drives for path in drive.rglob("*")}


def dry_run(drives, *words, **variables):
    before = files_in(drives)
    code, text = command("minio", "import", *drives, *words, "--dry-run", **variables)
    assert files_in(drives) == before
    assert "Traceback" not in text, text
    return code, text


def predicted_refusal(drives, **variables):
    """Return the error of a start, all of whose lines the dry run has shown before."""
    code, predicted = dry_run(drives, **variables)
    text = refusal(drives, **variables)
    assert (code, [line for line in text.splitlines() if line not in predicted]) == (1, []), predicted
    assert ".dynafs" not in text
    return text


def test_variables_are_refused_or_named_as_ignored(tmp_path):
    drives = written(tmp_path).drives
    audit = {"MINIO_AUDIT_WEBHOOK_ENDPOINT": "http://127.0.0.1:1/secret"}
    code, text = dry_run(drives, **audit)
    assert (code, "ignored: MINIO_AUDIT_WEBHOOK_ENDPOINT" in text, "/secret" in text) == (0, True, False), text
    assert "MINIO_KMS_SECRET_KEY" in predicted_refusal(drives, MINIO_KMS_SECRET_KEY="key:a2V5")
    code, text = dry_run(drives, DYNAFS_COPIES="2")
    assert (code, "--copies 2 needs 2 disks" in text) == (1, True), text


def test_prepared_store_needs_only_what_is_new(tmp_path):
    volume = written(tmp_path, 2)
    volume.make_bucket("kept", VersioningConfigXML=VERSIONING)
    for number, version_id in enumerate((A, B)):
        volume.put("kept/a", bytes(100_000), id=version_id, time_s=TIME_S + number)
    passed("minio", "import", *volume.drives)
    assert "copies 0 versions, and deletes 0 objects" in dry_run(volume.drives)[1]
    volume.put("kept/a", bytes(1024), id=C, time_s=TIME_S + 2)
    volume.remove("docs/a")
    code, text = dry_run(volume.drives)
    assert code == 0, text
    for words in ("copies 1 version, and deletes 1 object", "deleted or replaced: docs/a\n", "needs 2.0 KiB"):
        assert words in text


def test_free_space_of_several_disks_is_shown_whole(tmp_path):
    with disks_at([tmp_path / "d0", tmp_path / "d1"]):
        _, text = dry_run(written(tmp_path, 2).drives)
    assert re.search(r"for 2 replicas, and (1\.9|2\.0) GiB are free\n", text)
    assert "count as" not in text


def test_drives_on_one_disk_get_one_replica_and_a_reason(tmp_path):
    _, text = dry_run(written(tmp_path, 4).drives)
    assert "the 4 drives count as 1 disk, because they share a device or a file system" in text
    assert "for 1 replica" in text


def test_prepared_store_without_room_goes_on_elsewhere(tmp_path):
    drive = tmp_path / "d0"
    with disks_at([drive], "400m"):
        volume = written(tmp_path)
        passed("minio", "import", drive)
        volume.put("docs/c", bytes(1 << 20))
        (drive / "filler").write_bytes(bytes(shutil.disk_usage(drive).free - (2 << 20)))
        code, text = dry_run([drive])
        assert (code, "of space is missing" in text) == (1, True), text
        assert "--to DIRECTORY" in refusal([drive])
        passed("minio", "import", drive, "--to", tmp_path / "new")
    assert dry_run([drive], "--to", tmp_path / "new")[0] == 0
    with running([tmp_path / "new"]) as server:
        assert objects_of(server) == FIRST | {"docs/c": bytes(1 << 20)}


def test_prepared_store_of_another_volume_is_refused_and_set_aside(tmp_path):
    volume = written(tmp_path)
    passed("minio", "import", *volume.drives)
    file = volume.drives[0] / ".minio.sys/format.json"
    file.write_text(json.dumps(json.loads(file.read_text()) | {"id": "another"}))
    volume.remove("docs/a")
    text = predicted_refusal(volume.drives)
    assert "another deployment" in text
    assert dry_run(volume.drives, **advised_variable(text))[0] == 0
    moved = passed(*advised(text, "minio set-aside")[0])
    with running(volume.drives) as server:
        assert objects_of(server) == {"docs/b": b"second"}
    passed(*advised(moved, "storage export")[0][:-1], tmp_path / "out")
    assert (tmp_path / "out/docs/a").read_bytes() == b"first"


def test_damage_that_a_pass_has_found_is_predicted_until_it_is_repaired(tmp_path):
    volume = written(tmp_path)
    part = next(volume.drives[0].glob("docs/a/*/part.1"))
    flip(part, 34)
    assert command("minio", "import", *volume.drives)[0] == 2
    assert "docs/a" in predicted_refusal(volume.drives)
    flip(part, 34)
    assert dry_run(volume.drives)[0] == 0


def test_delete_without_a_trash_is_refused_until_a_run_has_made_it(tmp_path):
    volume = written(tmp_path)
    passed("minio", "import", *volume.drives)
    volume.remove("docs/a")
    off = {"DYNAFS_HEALING_TRASH_KEEP_S": "0"}
    assert "docs/a" in predicted_refusal(volume.drives, **off)
    passed("minio", "import", *volume.drives, **off)
    assert dry_run(volume.drives, **off)[0] == 0


def test_change_behind_a_compliance_lock_is_predicted_as_a_fresh_import(tmp_path):
    code, text = dry_run(with_lost_lock(tmp_path).drives)
    assert (code, bool(re.search("begins afresh.*vault/gone", text))) == (0, True), text


def with_lost_lock(folder, **variables):
    """Return a prepared volume from which a locked version has gone, so that its import must begin afresh."""
    volume = written(folder)
    volume.make_bucket("vault", VersioningConfigXML=VERSIONING, ObjectLockConfigXML=LOCKING)
    volume.put("vault/gone", b"locked", id=A, headers=LOCKED)
    passed("minio", "import", *volume.drives, **variables)
    volume.remove("vault/gone")
    volume.put("docs/b", b"later", time_s=TIME_S + 1)
    return volume


def test_store_with_the_only_sound_copy_is_set_aside_before_a_fresh_import(tmp_path):
    volume = with_lost_lock(tmp_path)
    flip(next(volume.drives[0].glob("docs/a/*/part.1")), 34)
    skipping = {"DYNAFS_MINIO_SKIP_REFUSED": "true"}
    text = refusal(volume.drives, **skipping)
    assert "only sound copy of docs/a" in text
    moved = passed(*advised(text, "minio set-aside")[0])
    with running(volume.drives, **skipping) as server:
        assert objects_of(server) == {"docs/b": b"later"}
    passed(*advised(moved, "storage export")[0][:-1], tmp_path / "out")
    assert (tmp_path / "out/docs/a").read_bytes() == b"first"


def test_fresh_import_with_an_index_device_goes_on_once_the_indexes_are_moved(tmp_path):
    (indexes := tmp_path / "indexes").mkdir()
    elsewhere = {"DYNAFS_STORAGE_INDEX_DIR": str(indexes)}
    volume = with_lost_lock(tmp_path, **elsewhere)
    code, predicted = dry_run(volume.drives, **elsewhere)
    text = refusal(volume.drives, **elsewhere)
    assert (code, [f"move its indexes out of {indexes}" in one for one in (predicted, text)]) == (1, [True, True])
    indexes.rename(tmp_path / "former-indexes")
    indexes.mkdir()
    passed(*advised(text, "minio set-aside")[0])
    with running(volume.drives, **elsewhere) as server:
        assert objects_of(server) == {"docs/a": b"first", "docs/b": b"later"}


def test_return_is_refused_only_once_clients_have_changed_a_setting(tmp_path):
    volume = written(tmp_path)
    with running(volume.drives):
        assert command("minio", "import", *volume.drives, "--dry-run")[0] == 0
        assert "dynafs is running" in command("minio", "set-aside", *volume.drives)[1]
    volume.put("docs/c", b"new")
    code, text = dry_run(volume.drives)
    assert (code, "copies 1 version" in text) == (0, True), text
    with running(volume.drives) as server:
        server.s3.create_bucket(Bucket="own")
    volume.put("docs/d", b"new")
    assert "Settings written in dynafs: bucket own\n" in predicted_refusal(volume.drives)


@pytest.mark.parametrize("has_client_written", [False, True])
def test_return_after_changed_users_and_settings_names_them(tmp_path, has_client_written):
    volume = written(tmp_path)
    with running(volume.drives) as server:
        put(server, {"docs/ours": b"ours"} if has_client_written else {})
    volume.set_settings("docs", QuotaConfigJSON=b'{"quota":9}')
    identity = json.dumps({"credentials": {"secretKey": "reader-secret"}}).encode()
    volume.put(".minio.sys/config/iam/users/reader/identity.json", identity, time_s=TIME_S + 60)
    assert "Settings written in MinIO: bucket docs, users/reader" in predicted_refusal(volume.drives)


def test_after_writes_on_both_sides_minios_data_goes_on_and_the_store_serves_from_aside(tmp_path):
    volume = written(tmp_path, 2)
    with running(volume.drives) as server:
        server.s3.put_object(Bucket="docs", Key="ours", Body=b"ours")
        server.s3.delete_object(Bucket="docs", Key="a")
    volume.put("docs/theirs", b"theirs")
    volume.remove("docs/b")
    text = predicted_refusal(volume.drives)
    for words in ("in dynafs: docs/a, docs/ours\n", "changed in MinIO: docs/theirs\n", "deleted in MinIO: docs/b\n"):
        assert words in text.replace("docs/ours, docs/a", "docs/a, docs/ours")
    assert "name all its drives" in command("minio", "set-aside", volume.drives[0])[1]
    moved = passed(*advised(text, "minio set-aside")[0])
    with running(volume.drives) as server:
        assert objects_of(server) == {"docs/a": b"first", "docs/theirs": b"theirs"}
    with running([*map(Path, advised(moved, "minio server")[0][2:])]) as server:
        assert objects_of(server) == {"docs/b": b"second", "docs/ours": b"ours"}


def test_copy_of_a_refused_store_serves(tmp_path):
    volume = written(tmp_path)
    with running(volume.drives) as server:
        server.s3.put_object(Bucket="docs", Key="ours", Body=b"ours")
    volume.put("docs/theirs", b"theirs")
    refusal(volume.drives)
    copy = shutil.copytree(volume.drives[0] / ".dynafs", tmp_path / "copy")
    with running([copy]) as server:
        assert objects_of(server) == FIRST | {"docs/ours": b"ours"}


@pytest.mark.parametrize("goes_on", ["dynafs", "minio"])
def test_keeping_both_as_the_manual_says(tmp_path, goes_on):
    switch = Switch(tmp_path, is_in_place=True)
    with switch.minio() as minio:
        minio.s3.create_bucket(Bucket="kept")
        minio.s3.put_bucket_versioning(Bucket="kept", VersioningConfiguration={"Status": "Enabled"})
        put(minio, {"docs/old": b"old", "kept/old": b"old"})
    ours = {"docs/ours": b"ours", "kept/ours": b"ours"}
    theirs = {"docs/theirs": b"theirs", "kept/theirs": b"theirs", "more/theirs": b"theirs"}
    with switch.dynafs() as server:
        put(server, ours)
    with switch.minio() as minio:
        put(minio, theirs)
        code, text = command("minio", "import", *switch.drives, "--dry-run")
        assert (code, "docs/ours" in text, "more/theirs" in text) == (1, True, True), text
    assert "from-minio.md#keep-both" in text
    manual = (Path(dynafs.__file__).parent / "docs/from-minio.md").read_text()
    keys = {"AWS_ACCESS_KEY_ID": ROOT_USER, "AWS_SECRET_ACCESS_KEY": ROOT_PASSWORD, "HOME": str(tmp_path)}
    everything = {"docs/old": b"old", "kept/old": b"old"} | ours | theirs
    with switch.dynafs(**advised_variable(text)) as server, switch.minio() as minio:
        source, target = (minio, server) if goes_on == "dynafs" else (server, minio)
        for options in re.findall(r"^    dynafs mirror \S+ \S+ (.*)", manual, re.MULTILINE):
            passed("mirror", source.url, target.url, *options.split(), **keys)
        assert objects_of(target) == everything
        assert len(target.s3.list_object_versions(Bucket="kept")["Versions"]) == 3
    if goes_on == "dynafs":
        with switch.dynafs() as server:
            assert objects_of(server) == everything
