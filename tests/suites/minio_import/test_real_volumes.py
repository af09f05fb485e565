"""The import of volumes that the real MinIO has written. `tools/dev stress minio` has more layouts and releases."""

import shutil
import subprocess
import time
from base64 import b64encode
from datetime import UTC, datetime

import pytest
from botocore.exceptions import ClientError

from dynafs.from_minio.importing.report import SKIP_VARIABLE
from dynafs.from_minio.importing.state import ImportState, begin_state
from dynafs.from_minio.importing.versions import RANDOM_VARIABLE
from tests.support.minio_volumes import copied_volume, flip, minio_program, stopped_long_ago
from tools.stress.migration.answers import answers_of, differences
from tools.stress.migration.servers import DYNAFS, ServerEnded, dynafs_on, files_of_minio, minio_on

pytestmark = pytest.mark.xdist_group("minio-volumes")
SKIP = {SKIP_VARIABLE: "true"}


def refusal(work, *drives):
    with pytest.raises(ServerEnded) as caught, dynafs_on(work, *map(str, drives)):
        pass
    assert caught.value.code == 2
    return " ".join(str(caught.value).split())


def test_swap_there_and_back_keeps_every_answer_and_reports_a_delete(tmp_path_factory, tmp_path):
    (drive,), expected = copied_volume(tmp_path_factory, "compressed", tmp_path)
    before = files_of_minio(drive)
    with dynafs_on(tmp_path, str(drive)) as dynafs:
        assert differences(expected, answers_of(dynafs.s3)) == []
    assert files_of_minio(drive) == before
    with minio_on(minio_program(), tmp_path, str(drive)) as minio:
        assert differences(expected, answers_of(minio.s3)) == []
        with dynafs_on(tmp_path, str(drive)):
            pass
        # Deep in a bucket, while MinIO runs on: only its own folder shows this.
        minio.s3.delete_object(Bucket="plain", Key="sizes/31.bin")
    with dynafs_on(tmp_path, str(drive)) as dynafs:
        assert differences(expected, answers_of(dynafs.s3)) == []
    assert "note: plain/sizes/31.bin" in (drive / ".dynafs/minio-import.txt").read_text()


def test_killed_import_of_four_drives_resumes_to_the_same_answers(tmp_path_factory, tmp_path, rng):
    drives, expected = copied_volume(tmp_path_factory, "four drives, compressed", tmp_path)
    with dynafs_on(tmp_path, *map(str, drives), is_awaited=False) as dynafs:
        dynafs.wait_for("import.progress")
        time.sleep(rng.uniform(0.2, 1))
        dynafs.kill()
    with dynafs_on(tmp_path, *map(str, drives)) as dynafs:
        assert differences(expected, answers_of(dynafs.s3)) == []


def test_machine_exits_with_the_reason_when_bytes_do_not_verify(tmp_path_factory, tmp_path):
    drives = copied_volume(tmp_path_factory, "two drives", tmp_path)[0]
    for drive in drives:
        flip(next((drive / "plain/sizes/200000.bin").glob("*/part.1")), 500)
    assert "plain/sizes/200000.bin: only 0 of the 1 shards" in refusal(tmp_path, *drives)


def test_older_version_does_not_stand_in_for_a_skipped_one(tmp_path_factory, tmp_path):
    (drive,), expected = copied_volume(tmp_path_factory, "compressed", tmp_path)
    newest, older = expected["versions/null-first"]
    flip(next((drive / "versions/null-first").glob("*/part.1")), 500)
    assert f"versions/null-first (version {newest['VersionId']})" in refusal(tmp_path, drive)
    with dynafs_on(tmp_path, str(drive), **SKIP) as dynafs:
        file = {"Bucket": "versions", "Key": "null-first"}
        with pytest.raises(ClientError, match="NoSuchKey"):
            dynafs.s3.get_object(**file)
        assert dynafs.s3.head_object(**file, VersionId="null")["ETag"] == older["ETag"]
        found = answers_of(dynafs.s3)
    assert [one.partition(":")[0] for one in differences(expected, found)] == ["versions/null-first"]


def test_encrypted_objects_and_users_are_named(tmp_path):
    drive = tmp_path / "drive"
    key = f"main:{b64encode(bytes(32)).decode()}"
    with minio_on(minio_program(), tmp_path, str(drive), MINIO_KMS_SECRET_KEY=key) as minio:
        minio.s3.create_bucket(Bucket="docs")
        minio.s3.put_object(Bucket="docs", Key="open", Body=b"open")
        minio.s3.put_object(Bucket="docs", Key="sealed", Body=b"sealed", ServerSideEncryption="AES256")
    message = refusal(tmp_path, drive)
    assert "docs/sealed: it is encrypted" in message
    assert "config.json is encrypted" in message
    with dynafs_on(tmp_path, str(drive), **SKIP) as dynafs:
        assert [one["Key"] for one in dynafs.s3.list_objects_v2(Bucket="docs")["Contents"]] == ["open"]


def test_random_etags_are_kept_and_the_hashes_of_the_blocks_verify_the_contents(tmp_path):
    drive = tmp_path / "drive"
    with minio_on(minio_program(), tmp_path, str(drive), "--no-compat") as minio:
        minio.s3.create_bucket(Bucket="docs")
        etags = [minio.s3.put_object(Bucket="docs", Key=key, Body=bytes(200_000))["ETag"] for key in ("a", "b")]
    assert etags[0] != etags[1]
    flip(next((drive / "docs/b").glob("*/part.1")), 500)
    assert "1 item of MinIO's volume cannot be imported: docs/b" in refusal(tmp_path, drive)
    with dynafs_on(tmp_path, str(drive), **SKIP) as dynafs:
        found = dynafs.s3.get_object(Bucket="docs", Key="a")
        assert (found["ETag"], found["Body"].read()) == (etags[0], bytes(200_000))


def test_swapped_files_are_refused_although_their_hashes_match(tmp_path):
    drive = tmp_path / "drive"
    with minio_on(minio_program(), tmp_path, str(drive)) as minio:
        minio.s3.create_bucket(Bucket="docs")
        for key in ("a", "b"):
            minio.s3.put_object(Bucket="docs", Key=key, Body=key.encode() * 200_000)
    shutil.copy(*(next((drive / "docs" / key).glob("*/part.1")) for key in ("a", "b")))
    assert "docs/b: its contents match MinIO's hashes, but not its ETag" in refusal(tmp_path, drive)
    with dynafs_on(tmp_path, str(drive), **{RANDOM_VARIABLE: "true"}) as dynafs:
        assert dynafs.s3.get_object(Bucket="docs", Key="b")["Body"].read() == b"a" * 200_000


def test_point_in_time_before_the_import_has_the_objects_of_that_time(tmp_path):
    drive = tmp_path / "drive"
    with minio_on(minio_program(), tmp_path, str(drive)) as minio:
        minio.s3.create_bucket(Bucket="docs", ObjectLockEnabledForBucket=True)
        minio.s3.put_object(Bucket="docs", Key="earlier")
        then = datetime.now(UTC).isoformat()
        time.sleep(0.01)
        minio.s3.put_object(Bucket="docs", Key="later")
    with dynafs_on(tmp_path, str(drive)):
        words = [*DYNAFS, "--data", drive, "ls", "docs", "--at", then]
        done = subprocess.run(words, capture_output=True, text=True, check=True)
    assert ("earlier" in done.stdout, "later" in done.stdout, len(done.stderr.splitlines())) == (True, False, 1)


def test_drive_without_a_place_is_neither_imported_nor_removed(tmp_path_factory, tmp_path):
    drives = copied_volume(tmp_path_factory, "two drives", tmp_path)[0]
    other = shutil.copytree(drives[0], drives[0].with_name("other"))
    (other / ".minio.sys/format.json").write_text("{")
    assert "no erasure set lacks a drive" in refusal(tmp_path, *drives, other)
    shutil.rmtree(other / ".minio.sys")
    stopped_long_ago(drives)
    with dynafs_on(tmp_path, *map(str, (*drives, other))):
        words = [*DYNAFS, "minio", "remove", "--data", drives[0], "--yes"]
        done = subprocess.run(words, capture_output=True, text=True, check=False)
    assert (done.returncode, "has not read" in done.stdout, (other / "plain").exists()) == (1, True, True)


def test_start_that_was_killed_between_two_drives_gives_each_the_state(tmp_path_factory, tmp_path):
    drives = copied_volume(tmp_path_factory, "two drives", tmp_path)[0]
    begin_state([drives[0] / ".dynafs"], ImportState(phase="importing", is_in_place=True))
    with dynafs_on(tmp_path, *map(str, drives)):
        assert subprocess.run([*DYNAFS, "--data", drives[1], "ls", "plain"], capture_output=True, check=True).stdout
