"""What mc prints, and what Terraform's provider compares. The messages are those of the real MinIO."""

import asyncio
import os

import pytest

from tests.support.other_stores import installed_program
from tests.support.s3.minio_admin import message, refused
from tests.support.s3.servers import SECRET, refusal

URL = "http://127.0.0.1:9/a/b?c=d"


async def test_what_is_gone_has_the_whole_message(root):
    account = "The specified service account is not found"
    assert await message(root.get_service_account("gone")) == f"{account} (Specified service account does not exist)"
    assert await message(root.delete_service_account("gone")) == account
    assert await message(root.bucket_quota_get("gone")) == "The specified bucket does not exist"
    assert (
        await message(root.group_info("gone")) == "The specified group does not exist. (Specified group does not exist)"
    )
    assert "no target `gone`" in await message(root.send("GET", "get-config-kv", key="notify_webhook:gone"))
    assert "dynafs key" in await message(root.delete_service_account("alice"))


async def test_a_webhook_reads_back_as_it_was_set_also_while_it_is_off(server, root):
    services = server.cluster.nodes["n1"].services
    s3 = server.connect("admin", SECRET)
    rule = {"QueueArn": "arn:minio:sqs::app:webhook", "Events": ["s3:ObjectCreated:*"]}
    rules = {"Bucket": "own", "NotificationConfiguration": {"QueueConfigurations": [rule]}}
    values = {"endpoint": URL, "auth_token": SECRET, "queue_limit": "5", "queue_dir": "/q", "comment": '"two words"'}
    line = f'endpoint={URL} queue_limit=5 queue_dir=/q comment="two words"\n'
    await root.config_set("notify_webhook:app", values | {"enable": "off"})
    assert await root.config_get("notify_webhook:app") == f"notify_webhook:app enable=off {line}"
    assert await services.targets.find("app") is None
    assert (await refusal(s3.put_bucket_notification_configuration(**rules)))[1] == 400

    await root.config_set("notify_webhook:app", {"enable": "on"})
    assert await root.config_get("notify_webhook:app") == f"notify_webhook:app {line}"
    assert (await services.targets.find("app")).secret == SECRET
    await root.config_set("notify_webhook:app", {"enable": "off"})
    assert await root.config_get("notify_webhook") == f"notify_webhook:app enable=off {line}"
    await root.config_reset("notify_webhook", "app")
    assert await root.config_get("notify_webhook") == ""

    await root.config_set("notify_webhook:app", values)
    await s3.put_bucket_notification_configuration(**rules)
    assert (await refused(root.config_set("notify_webhook:app", {"enable": "off"})))[0] == 400


async def test_a_query_that_was_set_in_another_way_stays_hidden(server, root):
    await root.config_set("notify_webhook:app", {"endpoint": "http://127.0.0.1:9/first"})
    await server.cluster.nodes["n1"].services.targets.put("app", URL)
    for values in ({"queue_limit": "5"}, {"endpoint": "http://127.0.0.1:9/a/b?(hidden)"}, {"enable": "off"}):
        await root.config_set("notify_webhook:app", values)
        assert "endpoint=http://127.0.0.1:9/a/b?(hidden) " in await root.config_get("notify_webhook:app")


@pytest.mark.parametrize(
    ("words", "advice"),
    [
        ("admin trace root", "dynafs trace"),
        ("admin cluster iam export root", "dynafs export"),
        ("admin cluster bucket export root", "dynafs export"),
        ("admin scanner status root --json", "dynafs jobs"),
        ("admin logs root", "dynafs logs"),
        ("admin prometheus metrics root", "/metrics"),
    ],
)
async def test_mc_shows_what_to_use_instead(server, tmp_path, words, advice):
    program = installed_program("mc") or pytest.skip("mc is not installed; see testing.md")
    alias = server.url.replace("//", f"//admin:{SECRET}@")
    environment = {"PATH": os.environ["PATH"], "HOME": str(tmp_path), "MC_HOST_root": alias}
    process = await asyncio.create_subprocess_exec(
        program, *words.split(), env=environment, cwd=tmp_path, stdout=-1, stderr=asyncio.subprocess.STDOUT
    )
    output, _ = await process.communicate()
    assert (process.returncode, advice in output.decode(), list(tmp_path.glob("*.zip"))) == (1, True, []), output
