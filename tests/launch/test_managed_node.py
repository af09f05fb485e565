"""Real processes of `dynafs serve --data`, as a person and as the image start them."""

import asyncio
import json
import re
import subprocess
import sys
from contextlib import closing

import boto3
from aiohttp import ClientSession

from tests.support.cli.in_process import dynafs
from tests.support.commands import ROOT
from tests.support.managed_node import port_variables, serving
from tests.support.stored_files import command


async def run(data, *arguments):
    code, out, err = await dynafs("--data", data, *arguments)
    assert code == 0, err
    return out


def s3_client(url, key_id, secret):
    return closing(
        boto3.client("s3", "us-east-1", endpoint_url=url, aws_access_key_id=key_id, aws_secret_access_key=secret)
    )


async def test_one_command_gives_a_private_node_that_can_be_operated(tmp_path):
    data, log = tmp_path / "my data", tmp_path / "log"
    async with serving(log, "serve", "--data", data, **port_variables(), DYNAFS_BUCKETS="photos,old"):
        shown = json.loads(await run(data, "credentials", "--json"))
        key = shown["AWS_ACCESS_KEY_ID"], shown["AWS_SECRET_ACCESS_KEY"]
        with s3_client(shown["AWS_ENDPOINT_URL"], *key) as s3:
            s3.put_object(Bucket="photos", Key="lake", Body=b"water")
            s3.delete_bucket(Bucket="old")
        async with ClientSession() as session:
            assert (await session.get(f"{shown['DYNAFS_URL']}/v1/files/photos/lake")).status == 401
            assert (await session.get(f"{shown['AWS_ENDPOINT_URL']}/photos/lake")).status == 403
            login = {"id": "token", "secret": shown["DYNAFS_TOKEN"]}
            assert (await session.post(f"{shown['DYNAFS_URL']}/v1/session", json=login)).status == 201
        # The directory's token is never sent to a URL from elsewhere.
        assert "DYNAFS_TOKEN" in (await dynafs("--data", data, "ls", "--url", shown["DYNAFS_URL"]))[2]
        assert "42" in (await dynafs("attach", "--data", data, data=b"6 * 7\n"))[1]
        assert "in use by another process" in (await dynafs("serve", "--data", data))[2]

        await run(data, "key", "revoke", key[0], "--yes")
        await run(data, "cluster", "restart", "--rolling", "--yes")
        while log.read_text().count("node.login") < 2:
            await asyncio.sleep(0.02)
        assert json.loads(await run(data, "credentials", "--json")) == shown
        assert "lake" in await run(data, "ls", "photos")
        assert "old" not in await run(data, "ls")
        assert "first key" not in await run(data, "key", "list")
    assert f"dynafs credentials --data '{data}'" in log.read_text()
    secrets = [key[1], shown["DYNAFS_TOKEN"], (data / "managed/cluster-secret").read_text().strip()]
    assert [secret for secret in secrets if secret in log.read_text()] == []
    assert [path for path in (data, *data.rglob("*")) if path.stat().st_mode & 0o077] == []
    assert (await command("storage", "rebuild-index", "--data", data))[0] == 0


async def test_image_starts_with_credentials_and_buckets_from_its_environment(tmp_path):
    dockerfile = (ROOT / "Dockerfile").read_text().rpartition("\nFROM ")[2]
    data, secret = tmp_path / "volume", "a-secret-from-a-file"
    health_check, arguments = map(json.loads, re.findall(r"CMD (.*)", dockerfile.replace("\\\n", "")))
    variables = dict(one.split("=") for one in re.search(r"^ENV (.*)", dockerfile, re.MULTILINE)[1].split())
    assert variables == {"DYNAFS_DATA": "/data", "DYNAFS_LISTEN": "::"}
    (tmp_path / "secret").touch(0o600)
    (tmp_path / "secret").write_text(f"{secret}\n")
    variables |= port_variables() | {
        "DYNAFS_DATA": str(data),
        "DYNAFS_LISTEN": "127.0.0.1",
        "DYNAFS_BUCKETS": "first, second",
        "DYNAFS_ACCESS_KEY_ID": "app",
        "DYNAFS_SECRET_ACCESS_KEY_FILE": str(tmp_path / "secret"),
    }
    async with serving(tmp_path / "log", *arguments, event="node.started", **variables), ClientSession() as session:
        url = f"http://{variables['DYNAFS_HTTP_LISTEN']}"
        while not (await session.get(f"{url}/readyz")).ok:
            await asyncio.sleep(0.005)
        assert (await session.get(f"{url}/v1/keys", headers={"Authorization": f"Bearer app.{secret}"})).ok
        subprocess.run([sys.executable, *health_check[1:]], env=variables, check=True)
        with s3_client(f"http://{variables['DYNAFS_S3_LISTEN']}", "app", secret) as s3:
            assert [bucket["Name"] for bucket in s3.list_buckets()["Buckets"]] == ["first", "second"]
        assert (await run(data, "key", "list")).count("first key") == 1
    assert [path for path in (data / "managed").iterdir() if secret in path.read_text()] == []
