"""Mistakes with real clients are undone byte for byte by the command, on three nodes with the default trash."""

import asyncio
import json
import re
import shlex
import subprocess
from datetime import date
from shutil import which

import pytest
import pytest_asyncio

from dynafs.core.files.lifecycle import Lifecycle, LifecycleRule
from dynafs.core.files.quota import Quota
from tests.support.cli.in_process import dynafs
from tests.support.cli.terminals import typed
from tests.support.contract.programs import contents, rclone
from tests.support.contract.write_requests import Attempt, s3_multipart
from tests.support.history import current, moment
from tests.support.s3.servers import refusal
from tests.support.waiting import until_equal

pytestmark = pytest.mark.asyncio(loop_scope="module")
FILES = {"docs/empty": b"", "docs/it's ü": b"small", "logs/1": b"log", "photos/large": bytes(range(251)) * 1500}


@pytest_asyncio.fixture(loop_scope="module")
async def bucket(deployment):
    """Return a bucket without versioning whose objects have metadata, headers and tags."""
    name = await deployment.bucket()
    for path, data in FILES.items():
        await deployment.admin.s3.put_object(
            Bucket=name, Key=path, Body=data, Metadata={"by": "ann"}, Tagging="kept=yes", CacheControl="max-age=1"
        )
    return name


@pytest.fixture
def run(deployment):
    async def run_line(line, code=0, token=deployment.admin.token):
        found, output, errors = await dynafs("--token", token, *shlex.split(line), url=deployment.url)
        assert found == code, output + errors
        return output if "--json" in line else errors + output

    return run_line


async def state(deployment, bucket):
    """Return all that an S3 client sees of the objects, except their dates."""
    s3, found = deployment.admin.s3, {}
    for row in (await s3.list_objects_v2(Bucket=bucket)).get("Contents", ()):
        read = await s3.get_object(Bucket=bucket, Key=row["Key"])
        tags = (await s3.get_object_tagging(Bucket=bucket, Key=row["Key"]))["TagSet"]
        found[row["Key"]] = tags, {name: read[name] for name in read.keys() - {"ResponseMetadata", "LastModified"}}
    return found


async def aws_rm(deployment, bucket, tmp_path, _):
    if (program := which("aws")) is None:
        pytest.skip("needs aws")
    environment = {
        "HOME": str(tmp_path),
        "LANG": "C.UTF-8",
        "AWS_ACCESS_KEY_ID": deployment.admin.key_id,
        "AWS_SECRET_ACCESS_KEY": deployment.admin.secret,
        "AWS_DEFAULT_REGION": "us-east-1",
        "AWS_EC2_METADATA_DISABLED": "true",
    }
    line = [program, "--endpoint-url", deployment.s3_url, "s3", "rm", "--recursive", f"s3://{bucket}"]
    await asyncio.to_thread(subprocess.run, line, env=environment, cwd=tmp_path, check=True, capture_output=True)


async def rclone_sync_from_nothing(deployment, bucket, tmp_path, _):
    await rclone("sync", tmp_path, f"remote:{bucket}", remote=deployment)


async def lifecycle_rule_without_its_prefix(deployment, bucket, _, __):
    client = deployment.admin.client
    rules = Lifecycle((LifecycleRule(id="logs", expire_on=date(2020, 1, 1)),))
    await client.set_lifecycle(bucket, rules)
    await client.start_lifecycle(bucket, rules)
    await until_equal(False, lambda: client.has_files(bucket))
    await client.set_lifecycle(bucket, Lifecycle(()))


async def move_over_a_folder(deployment, bucket, _, run):
    await deployment.admin.client.put(bucket, "drafts/it's ü", b"draft")
    await run(f"mv -r {bucket}/drafts {bucket}/docs")
    await run(f"mv {bucket}/logs/1 {bucket}/photos/large")


async def copy_onto_itself(deployment, bucket, _, __):
    for path in FILES:
        await deployment.admin.s3.copy_object(
            Bucket=bucket, Key=path, CopySource=f"{bucket}/{path}", MetadataDirective="REPLACE", ContentType="a/b"
        )


async def removed_tags(deployment, bucket, _, __):
    for path in FILES:
        await deployment.admin.s3.delete_object_tagging(Bucket=bucket, Key=path)


async def multipart_overwrite(deployment, bucket, _, __):
    await s3_multipart(Attempt(deployment, deployment.admin, "", bucket, "photos/large", b"other", {}))


async def purge_after_enabling_versions(deployment, bucket, _, run):
    await deployment.admin.client.set_versioning(bucket, "enabled")
    await deployment.admin.client.put(bucket, "logs/1", b"newer")
    await run(f"rm -r --all-versions --yes {bucket}")


async def overwrite_while_suspended(deployment, bucket, _, run):
    for status in "enabled", "suspended":
        await deployment.admin.client.set_versioning(bucket, status)
    await deployment.admin.client.put(bucket, "photos/large", b"other")
    await run(f"rm -r {bucket}/docs")


@pytest.mark.parametrize(
    "mistake",
    [
        aws_rm,
        rclone_sync_from_nothing,
        lifecycle_rule_without_its_prefix,
        move_over_a_folder,
        copy_onto_itself,
        removed_tags,
        multipart_overwrite,
        purge_after_enabling_versions,
        overwrite_while_suspended,
    ],
)
async def test_a_mistake_is_undone_and_so_is_the_restore(deployment, bucket, run, tmp_path, mistake):
    async def seen():
        found = await state(deployment, bucket)
        for _, fields in found.values():
            fields.pop("VersionId", None)
        return found

    before, then = await seen(), await moment()
    await mistake(deployment, bucket, tmp_path, run)
    damaged = await seen()
    assert damaged != before
    await run(f"get -r {bucket} {tmp_path}/past --at {then}")
    assert contents(tmp_path / "past") == FILES
    said = await run(f"restore {bucket} --at {then}")
    assert await seen() == before
    await run(re.search(r"to undo.*: +dynafs (.+)", said)[1])
    assert await seen() == damaged


async def test_a_restore_names_the_rule_that_would_delete_again(deployment, bucket, run):
    client = deployment.admin.client
    await client.set_lifecycle(bucket, Lifecycle((LifecycleRule(id="tidy", prefix="logs/", expire_days=1),)))
    await client.delete_many(bucket, list(FILES))
    assert "tidy" not in await run(f"restore {bucket}/docs --deleted-only")
    assert "the lifecycle rule 'tidy' is on" in await run(f"restore {bucket} --deleted-only")


async def test_a_restore_to_the_wrong_time_loses_nothing(deployment, run):
    client, bucket = deployment.admin.client, await deployment.bucket()
    too_early = await moment()
    await client.put(bucket, "a", b"good")
    right = await moment()
    await client.put(bucket, "a", b"bad")
    assert "note: " in await run(f"restore {bucket} --at {too_early}")
    assert await current(client, bucket) == {}
    await run(f"restore {bucket} --at {right}")
    assert await current(client, bucket) == {"a": b"good"}


@pytest.mark.parametrize("is_versioned", [False, True])
async def test_a_key_that_overwrites_everything_is_undone_while_another_goes_on(deployment, bucket, run, is_versioned):
    admin = deployment.admin.client
    if is_versioned:
        await admin.set_versioning(bucket, "enabled")
    rogue, worker = [await deployment.user({bucket: ["read", "write"]}) for _ in range(2)]
    name = (await admin.key(rogue.key_id)).name
    then = await moment()
    await worker.client.put(bucket, "docs/empty", b"work before")
    for path in [*FILES, *FILES, "ransom"]:
        await rogue.s3.put_object(Bucket=bucket, Key=path, Body=b"encrypted")
    await worker.client.put(bucket, "logs/1", b"work after")
    await worker.client.put(bucket, "logs/2", b"new work")

    preview = await run(f"restore {bucket} --at {then} --by-key {name} --dry-run", 1)
    assert "logs/1: others have changed it since" in preview
    assert "would be 3 restored, 1 deleted, 1 conflict" in preview
    await admin.revoke_key(rogue.key_id)
    damaged = await current(admin, bucket)
    said = await run(re.search(r"to apply.*: +dynafs (.+)", preview)[1], 1)
    work = {"docs/empty": b"work before", "logs/1": b"work after", "logs/2": b"new work"}
    assert await current(admin, bucket) == FILES | work
    assert "check it and the time" in await run(f"restore {bucket} --at {then} --by-key typo", 1)
    await worker.client.put(bucket, "logs/3", b"still more")
    await run(re.search(r"to undo.*: +dynafs (.+)", said)[1])
    assert await current(admin, bucket) == damaged | {"logs/3": b"still more"}


async def test_rm_and_sync_print_commands_that_undo_them(deployment, bucket, run, tmp_path):
    client = deployment.admin.client
    await client.delete(bucket, "docs/empty")
    await moment()
    undo = re.search(r"to undo.*: +dynafs (.+)", await run(f"rm -r {bucket}/docs"))[1]
    await client.put(bucket, "docs/later", b"later")
    listed = await run(f"ls -r --deleted {bucket}")
    assert re.fullmatch(rf"(.{{19}}  {deployment.admin.key_id} +\d B  docs/.+\n){{2}}", listed)
    await run(undo)
    expected = {path: data for path, data in FILES.items() if data} | {"docs/later": b"later"}
    assert await current(client, bucket) == expected
    (tmp_path / "later").write_bytes(b"synced")
    await run(re.search(r"to undo.*: +dynafs (.+)", await run(f"sync --delete {tmp_path} {bucket}/docs"))[1])
    assert await current(client, bucket) == expected

    writer = await deployment.user({bucket: ["read", "write"]})
    said = await run(f"rm -r {bucket}/logs", token=writer.token)
    preview = re.search(r"with admin in the bucket.*: +dynafs (.+)", said)[1]
    assert "admin" in await run(preview, 1, writer.token)
    assert "restore  logs/1" in await run(preview)
    await client.set_trash(bucket, 0)
    assert "undo" not in await run(f"rm -r {bucket}/photos")
    assert "its trash is off" in await run(f"restore {bucket} --deleted-only", 1)


async def test_one_version_in_the_trash_is_listed_read_and_restored(deployment, bucket, run, tmp_path):
    for data in b"second", b"third":
        await deployment.admin.client.put(bucket, "logs/1", data)
    listed = await run(f"ls --versions --deleted {bucket}/logs/")
    second, first = re.findall(rf"B  (\w+)  replaced .+ by {deployment.admin.key_id}\n", listed)
    assert "in the trash" in await run(f"stat {bucket}/logs/1 --version-id {first}")
    await run(f"get {bucket}/logs/1 {tmp_path}/1 --version-id {first}")
    said = await run(f"restore {bucket}/logs/1 --version-id {second}")
    assert ((tmp_path / "1").read_bytes(), await deployment.admin.client.get(bucket, "logs/1")) == (b"log", b"second")
    assert "not found" in await run(f"restore {bucket}/docs/empty --version-id {second}", 1)
    other = await deployment.user({bucket: ["read", "write"]})
    await other.client.put(bucket, "logs/1/in-a-folder", b"later")
    await run(re.search(r"to undo.*: +dynafs (.+)", said)[1])
    assert await current(deployment.admin.client, bucket) == FILES | {
        "logs/1": b"third",
        "logs/1/in-a-folder": b"later",
    }


async def test_what_the_trash_lacks_is_named_and_left_alone(deployment, bucket, run):
    client, then = deployment.admin.client, await moment()
    for path in FILES:
        await client.put(bucket, path, b"new")
    await client.empty_trash(bucket)
    said = await run(f"restore {bucket} --at {then}", 1)
    assert all(path in said for path in FILES)
    assert await current(client, bucket) == dict.fromkeys(FILES, b"new")


async def test_objects_with_siblings_are_named_and_left_alone(deployment, run):
    client, bucket = deployment.admin.client, await deployment.bucket("keep-both")
    for path in "single", "both":
        await client.put(bucket, path, b"old")
    then = await moment()
    await client.delete(bucket, "single")
    await client.put(bucket, "both", b"concurrent")
    assert "both: it has concurrent versions" in await run(f"restore {bucket} --at {then}", 1)
    assert [(one.path, one.siblings) async for one in client.list(bucket)] == [("both", 1), ("single", 0)]
    await run(f"rm {bucket}/both")
    assert "both: its version of that time is not kept, or cannot be" in await run(f"ls --deleted {bucket}", 1)


async def test_s3_shows_nothing_of_the_trash(deployment, bucket, run):
    admin, s3, then = deployment.admin.client, deployment.admin.s3, await moment()
    large = {"Bucket": bucket, "Key": "photos/large"}
    await admin.set_quota(bucket, Quota(files_max=len(FILES) + 1, size_bytes_max=3 * len(FILES["photos/large"])))
    answers = [await s3.put_object(**large, Body=FILES["photos/large"][::-1]) for _ in range(5)]
    answers += [await s3.delete_object(Bucket=bucket, Key=path) for path in FILES]
    answers += [await s3.list_object_versions(Bucket=bucket), await s3.get_bucket_versioning(Bucket=bucket)]
    assert {"VersionId", "DeleteMarker", "Versions", "DeleteMarkers", "Status"}.isdisjoint(set().union(*answers))
    trashed = [one.version_id async for one in admin.versions(bucket, "photos/large", trash=True)]
    assert len(trashed) == 6
    for version_id in trashed[0], "null":
        assert (await refusal(s3.get_object(**large, VersionId=version_id)))[1] in (400, 404)
        copy = s3.copy_object(Bucket=bucket, Key="copy", CopySource=large | {"VersionId": version_id})
        assert (await refusal(copy))[1] in (400, 404)
    await until_equal([{"name": f"{bucket}/", "files": 0, "size_bytes": 0}], lambda: usage(run, bucket))
    assert json.loads(await run(f"restore {bucket} --at {then} --dry-run --json"))["counts"]["restored"] == len(FILES)
    await s3.delete_bucket(Bucket=bucket)


async def usage(run, bucket):
    return [one for one in json.loads(await run("du --json")) if one["name"] == f"{bucket}/"]


async def test_questions_say_what_the_trash_keeps(deployment, bucket, monkeypatch):
    client = deployment.admin.client
    monkeypatch.setenv("DYNAFS_TOKEN", deployment.admin.token)
    for keep_s, endings in (
        (None, ["? The trash keeps them for up to 3d."] * 2),
        (0, [" permanently? The bucket has no versioning, and its trash is off or full.", "? This cannot be undone."]),
    ):
        await client.set_trash(bucket, keep_s)
        for option, ending in zip(("", "--all-versions"), endings, strict=True):
            assert f"'{bucket}'{ending} [y/N]" in (await typed(client, f"dynafs rm -r {bucket} {option}", "n"))[2]
