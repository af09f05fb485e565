"""Encryption waits for the end of an upgrade: an older node would return blocks as contents."""

import pytest
from botocore.exceptions import ClientError

from dynafs.client import DynafsClient
from tests.support.encryption import MASTER_KEY
from tests.support.lost_nodes import run, wait_for
from tests.support.processes import PatientCluster
from tests.support.releases import release
from tests.support.s3.servers import S3Client

OWN = {"Bucket": "demo", "Key": "own", "SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}


async def test_first_use_is_refused_until_the_last_member_is_upgraded(tmp_path):
    nodes, key = PatientCluster(tmp_path / "cluster", 2, has_s3=True), tmp_path / "master.key"
    key.touch(0o600)
    key.write_text(MASTER_KEY)

    async def launch_with_key(name):
        with nodes.configs[name].open("a") as file:
            file.write(f'\n[encryption]\nmaster_key_file = "{key}"\n')
        await nodes.launch(name)
        await nodes.wait_ready()

    try:
        await nodes.launch("n1", source=release("5d4f5cd9", tmp_path))
        await launch_with_key("n2")
        async with DynafsClient(nodes.url("n2")) as client:
            await client.put("demo", "plain", b"plain")
            made = await client.make_key("s3", grants={"demo": ("admin",)})
        s3 = S3Client(nodes.s3_url("n2"), made.key.id, made.secret, retries={"max_attempts": 0})
        assert "upgrade n1 first" in await run(nodes, f"encryption on --saved-key {key}", "n2", code=2)
        for start in (s3.put_object, s3.create_multipart_upload):
            with pytest.raises(ClientError, match="upgrade n1 first"):
                await start(**OWN)
            with pytest.raises(ClientError, match="dynafs encryption on"):
                await start(Bucket="demo", Key="f", ServerSideEncryption="AES256")
        assert (await s3.list_objects_v2(Bucket="demo"))["KeyCount"] == 1

        await nodes.stop("n1")
        await launch_with_key("n1")
        await wait_for(nodes, f"encryption on --saved-key {key}", "encryption is on", "n2")
        await s3.put_object(**OWN, Body=b"contents")
        assert (await s3.get_object(**OWN))["Body"] == b"contents"
        await s3.close()
    finally:
        await nodes.stop()
