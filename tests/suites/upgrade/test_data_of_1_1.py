"""What 1.1.0 added to the stored data, after an upgrade: versions that were imported with MinIO's ids."""

import json
import os
from datetime import UTC, datetime, timedelta

import pytest
from botocore.exceptions import ClientError

from tests.support.minio_volumes import minio_program
from tests.support.releases import release
from tools.stress.migration.answers import answers_of, differences
from tools.stress.migration.servers import dynafs_on, minio_on


def fill(s3):
    """Write a null version, later versions, a delete marker and a locked version. Return what names that one."""
    s3.create_bucket(Bucket="history")
    s3.put_object(Bucket="history", Key="a", Body=b"null")
    s3.put_bucket_versioning(Bucket="history", VersioningConfiguration={"Status": "Enabled"})
    for key, body in (("a", b"second"), ("a", os.urandom(200_000)), ("deleted", b"old")):
        s3.put_object(Bucket="history", Key=key, Body=body, Metadata={"team": "web"}, Tagging="kind=note")
    s3.delete_object(Bucket="history", Key="deleted")
    s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    lock = {"ObjectLockMode": "COMPLIANCE", "ObjectLockRetainUntilDate": datetime.now(UTC) + timedelta(days=1)}
    written = s3.put_object(Bucket="locked", Key="kept", Body=b"kept", **lock)
    return {"Bucket": "locked", "Key": "kept", "VersionId": written["VersionId"]}


def test_imported_versions_outlast_a_crash_and_the_upgrade(tmp_path):
    old = {"PYTHONPATH": str(release("df8fcf46", tmp_path)), "PYTHONSAFEPATH": "1"}
    drive = tmp_path / "drive"
    with minio_on(minio_program(), tmp_path, str(drive)) as minio:
        locked = fill(minio.s3)
        imported = answers_of(minio.s3)
    with dynafs_on(tmp_path, str(drive), **old) as server:
        assert differences(imported, answers_of(server.s3)) == []
        assert "1.1.0" in server.log.read_text()
        server.s3.put_object(Bucket="history", Key="a", Body=b"after the import")
        expected = answers_of(server.s3)
        server.kill()
    assert json.loads((drive / ".dynafs/dynafs.json").read_text())["format"] == 9

    with dynafs_on(tmp_path, str(drive)) as server:
        assert differences(expected, answers_of(server.s3)) == []
        with pytest.raises(ClientError, match="AccessDenied"):
            server.s3.delete_object(**locked)
        for version in expected["history/a"][:2]:
            server.s3.delete_object(Bucket="history", Key="a", VersionId=version["VersionId"])
        assert server.s3.get_object(Bucket="history", Key="a")["Body"].read() == b"second"
