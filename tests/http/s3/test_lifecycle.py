"""Rules that delete files: boto3 sets and reads them, and a real node applies them."""

from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from botocore.exceptions import ClientError

from dynafs.api.buckets import NewBucket
from dynafs.client import DynafsClient
from dynafs.core.files.lifecycle import Lifecycle, LifecycleRule
from dynafs.errors import ServerRefused
from tests.support.cli.in_process import dynafs
from tests.support.local_cluster import LocalCluster
from tests.support.s3.lifecycle import BEFORE, keys_after_deletion, put_rules

RULES: list[dict[str, Any]] = [
    {"ID": "logs", "Status": "Enabled", "Filter": {"Prefix": "logs/"}, "Expiration": {"Date": BEFORE}},
    {
        "ID": "old form", "Status": "Disabled", "Prefix": "", "Expiration": {"Days": 3},
        "AbortIncompleteMultipartUpload": {"DaysAfterInitiation": 2},
    },
    {
        "ID": "no effect", "Status": "Enabled", "Filter": {}, "Expiration": {"ExpiredObjectDeleteMarker": True},
        "NoncurrentVersionExpiration": {"NoncurrentDays": 1, "NewerNoncurrentVersions": 2},
    },
    {"ID": "off", "Status": "Enabled", "Filter": {}, "Expiration": {"ExpiredObjectDeleteMarker": False}},
]  # fmt: skip


async def test_rules_come_back_and_delete_files(own) -> None:
    """Files of other prefixes stay. Clients see when a file will be deleted."""
    server, client = own
    with pytest.raises(ClientError, match="NoSuchLifecycleConfiguration"):
        await client.get_bucket_lifecycle_configuration(Bucket="own")
    for key in ("logs/a", "kept"):
        assert "Expiration" not in await client.put_object(Bucket="own", Key=key, Body=b"x")
    await put_rules(client, *RULES)
    assert (await client.get_bucket_lifecycle_configuration(Bucket="own"))["Rules"] == RULES
    shown = 'expiry-date="Wed, 01 Jan 2020 00:00:00 GMT", rule-id="logs"'
    assert (await client.head_object(Bucket="own", Key="logs/a"))["Expiration"] == shown
    copied = await client.copy_object(Bucket="own", Key="logs/b", CopySource={"Bucket": "own", "Key": "kept"})
    assert copied["Expiration"] == shown
    assert "Expiration" not in await client.head_object(Bucket="own", Key="kept")
    server.cluster.nodes["n1"].services.lifecycle.job.run_now()
    assert await keys_after_deletion(client, "logs/a", "logs/b") == ["kept"]
    assert (await client.get_object(Bucket="own", Key="kept"))["Body"] == b"x"
    await client.delete_bucket_lifecycle(Bucket="own")
    with pytest.raises(ClientError, match="NoSuchLifecycleConfiguration"):
        await client.get_bucket_lifecycle_configuration(Bucket="own")


async def test_file_written_again_with_the_same_contents_outlives_the_run(own, monkeypatch) -> None:
    """The run has judged the earlier version, whose ETag is the same."""
    server, client = own
    for key in ("logs/a", "logs/b"):
        await client.put_object(Bucket="own", Key=key, Body=b"x")
    services = server.cluster.nodes["n1"].services
    delete_if = services.files.delete_if

    async def write_first(name, *arguments):
        if name.path == "logs/a":
            await client.put_object(Bucket="own", Key=name.path, Body=b"x")
        return await delete_if(name, *arguments)

    monkeypatch.setattr(services.files, "delete_if", write_first)
    await put_rules(client, RULES[0])
    services.lifecycle.job.run_now()
    assert await keys_after_deletion(client, "logs/b") == ["logs/a"]


async def test_uploads_show_when_they_end(own) -> None:
    """In whole days from their beginning."""
    _, client = own
    await put_rules(client, {**RULES[1], "Status": "Enabled"})
    before = datetime.now(UTC)
    found = await client.create_multipart_upload(Bucket="own", Key="large")
    assert found["AbortRuleId"] == "old%20form"
    # Midnight may pass during the request.
    assert 2 in {(found["AbortDate"] - begun).days for begun in (before, datetime.now(UTC))}
    listed = await client.list_parts(Bucket="own", Key="large", UploadId=found["UploadId"])
    assert listed["AbortDate"] == found["AbortDate"]


REFUSED: list[tuple[dict[str, Any], str]] = [
    ({"Transitions": [{"Days": 1, "StorageClass": "GLACIER"}]}, "NotImplemented.*Transition"),
    ({"NoncurrentVersionExpiration": {"NoncurrentDays": 0}}, "InvalidArgument.*NoncurrentDays"),
    ({"NoncurrentVersionExpiration": {"NewerNoncurrentVersions": 101}}, "InvalidArgument.*at most 100"),
    ({"NoncurrentVersionExpiration": {}}, "MalformedXML.*NoncurrentDays"),
    ({"Expiration": {"Days": 0}}, "InvalidArgument.*Days"),
    ({"Expiration": {"Date": BEFORE + timedelta(hours=1)}}, "InvalidArgument.*midnight"),
    ({"Status": "Suspended"}, "MalformedXML.*Status"),  # valid for versioning only
    ({"Prefix": "twice"}, "MalformedXML.*Filter"),
    ({"ID": "old form"}, "InvalidArgument.*two rules"),
    ({"ID": "x" * 256}, "InvalidArgument.*ID length"),
]


async def test_rules_that_cannot_be_kept_are_refused(own) -> None:
    """A rule that did less or more than it says would lose files."""
    for change, code in REFUSED:
        with pytest.raises(ClientError, match=code):
            await put_rules(own[1], {**RULES[0], **change}, RULES[1])


async def test_command_shows_and_changes_rules(cluster: LocalCluster) -> None:
    """One prefix at a time; the client sets all at once, but not for files that no condition can protect."""
    url = cluster.url()
    async with DynafsClient(url) as client:
        await client.make_bucket("photos")
        code, out, err = await dynafs("lifecycle", "photos", "--prefix", "tmp/", "--expire-days", "30", url=url)
        assert (code, out) == (0, "tmp/  deleted 30 days after their last write\n"), err
        expected = Lifecycle((LifecycleRule(id="rule-1", prefix="tmp/", expire_days=30),))
        assert (await client.bucket("photos")).lifecycle == expected
        code, out, _ = await dynafs("lifecycle", "photos", "--prefix", "tmp/", "--expire-days", "none", url=url)
        assert (code, out) == (0, "no rules: objects stay until they are deleted\n")
        assert (await dynafs("lifecycle", "photos", "--expire-days", "0", url=url))[0] == 2
        await client.make_bucket("loose", NewBucket(consistency="available"))
        with pytest.raises(ServerRefused, match="available bucket"):
            await client.set_lifecycle("loose", expected)
