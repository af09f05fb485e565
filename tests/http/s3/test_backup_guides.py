"""The guides to backups, versions and lifecycle rules, run in a shell against `dynafs serve`."""

import asyncio
import json
import os
import re
import sys
from pathlib import Path
from shutil import which

import pytest

from tests.support.cli.in_process import dynafs
from tests.support.commands import FORK_SERVER, ROOT
from tests.support.managed_node import port_variables, serving
from tests.support.missing import skip_unless_ci
from tests.support.s3.servers import S3Client, refusal
from tools.stress.clients import shell
from tools.stress.clients.recipes import RECIPES, recipe


def blocks(page):
    return re.findall(r"^```sh\n(.+?)^```", (ROOT / "dynafs/docs" / page).read_text(), re.DOTALL | re.MULTILINE)


@pytest.fixture
async def login(tmp_path):
    """Return the variables of `dynafs credentials` for a new node."""
    data = tmp_path / "data"
    async with serving(tmp_path / "log", "serve", "--data", data, **port_variables()):
        yield json.loads((await dynafs("credentials", "--data", data, "--json"))[1])


@pytest.fixture
def bash(login, tmp_path):
    (tmp_path / "photos").mkdir()
    (tmp_path / "photos/cat.jpg").write_bytes(os.urandom(100_000))
    function, descriptor = FORK_SERVER.shell_function()
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    environment = {"PATH": path, "HOME": str(tmp_path), "PYTHONPATH": str(ROOT), "LANG": "C.UTF-8", **login}

    async def run(*commands):
        process = await asyncio.create_subprocess_exec(
            "bash",
            "-euc",
            function + "\n".join(commands),
            cwd=tmp_path,
            env=environment,
            pass_fds=[descriptor],
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.STDOUT,
        )
        output = (await process.communicate())[0].decode()
        assert process.returncode == 0, output
        return output

    return run


@pytest.fixture
def _restic():
    if which("restic") is None:
        skip_unless_ci("no restic on this machine; install Debian's package restic")


async def check_cannot_destroy(url, key_id, secret):
    """Try all ways that S3 has to remove versions of the bucket `backup`, or to have them removed."""
    s3, bucket = S3Client(url, key_id, secret), {"Bucket": "backup"}
    first = (await s3.list_object_versions(**bucket))["Versions"][0]
    version, bypass = {"Key": first["Key"], "VersionId": first["VersionId"]}, {"BypassGovernanceRetention": True}
    rule = {"Status": "Enabled", "Filter": {}, "NoncurrentVersionExpiration": {"NoncurrentDays": 1}}
    for request in (
        s3.delete_object(**bucket, **version, **bypass),
        s3.put_object_retention(**bucket, **version, **bypass, Retention={}),
        s3.put_object_lock_configuration(**bucket, ObjectLockConfiguration={"ObjectLockEnabled": "Enabled"}),
        s3.put_bucket_lifecycle_configuration(**bucket, LifecycleConfiguration={"Rules": [rule]}),
        s3.put_bucket_versioning(**bucket, VersioningConfiguration={"Status": "Suspended"}),
        s3.delete_bucket_policy(**bucket),
        s3.delete_bucket(**bucket),
    ):
        assert await refusal(request) == ("AccessDenied", 403)
    assert "Deleted" not in await s3.delete_objects(**bucket, **bypass, Delete={"Objects": [version]})
    s3.boto.close()


@pytest.mark.usefixtures("_restic")
async def test_backup_survives_its_stolen_key(bash, login, tmp_path):
    lock, back_up, attack, recover = blocks("safe-backups.md")
    attack = attack.replace(" rm -r ", " rm -r --yes ")
    find_time = "dynafs ls -r --versions backup"
    output = await bash(lock, back_up, attack, find_time, "declare -p good stolen ${!RESTIC_*} > variables")
    assert (output.splitlines().count("refused"), "the repository looks destroyed\n" in output) == (2, True)
    assert "warning: restic" not in output
    key = re.search(r'stolen="(.+?)\.(.+)"', (tmp_path / "variables").read_text())
    await check_cannot_destroy(login["AWS_ENDPOINT_URL"], *key.groups())
    await bash(". ./variables", recover, "diff -r photos restored/photos")


@pytest.mark.usefixtures("_restic")
async def test_key_of_the_restic_page_cannot_destroy_a_locked_backup(bash, login):
    set_up, *use = shell.blocks("restic", "sh")
    lock = "dynafs versioning backup on", "dynafs object-lock backup on --governance 30d --yes"
    output = await bash(set_up, *lock, *use, "echo $AWS_ACCESS_KEY_ID $AWS_SECRET_ACCESS_KEY")
    await check_cannot_destroy(login["AWS_ENDPOINT_URL"], *output.split()[-2:])


async def test_quota_of_the_guide_stops_incomplete_uploads_and_empty_objects(bash, login):
    lock = blocks("safe-backups.md")[0].replace("500GiB", "1KiB").replace("--files 1000000", "--files 1")
    output = await bash(lock, ". ./restic.env", "echo $AWS_ACCESS_KEY_ID $AWS_SECRET_ACCESS_KEY")
    s3 = S3Client(login["AWS_ENDPOINT_URL"], *output.split()[-2:])
    junk = {"Bucket": "backup", "Key": "junk"}
    upload = await s3.create_multipart_upload(**junk)
    of_part, _ = await refusal(s3.upload_part(**junk, UploadId=upload["UploadId"], PartNumber=1, Body=bytes(2048)))
    await s3.put_object(**junk)
    of_version, _ = await refusal(s3.put_object(**junk))
    s3.boto.close()
    assert (of_part, of_version) == ("QuotaExceeded", "QuotaExceeded")


async def test_undo_and_lifecycle_work_in_a_script(bash):
    output = await bash(*blocks("undo.md"), *blocks("lifecycle.md"))
    for text in "1 restored, 0 deleted\ngood\n", "legal hold", "daily/  deleted 30 days after", "beyond the newest 3":
        assert text in output


@pytest.mark.parametrize("name", RECIPES)
def test_client_page_makes_a_key_that_cannot_remove_versions(name):
    """Only the provider for Terraform has the job of managing buckets."""
    granted = {one for rights in re.findall(r"--allow \S+=([a-z,]+)", recipe(name)) for one in rights.split(",")}
    assert granted
    assert granted <= ({"create"} if name == "terraform-aws" else {"get", "list", "read", "write"})
