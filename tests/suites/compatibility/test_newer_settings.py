"""The command and the spec files of 0.2.0, in a cluster with settings that they do not know."""

import pytest
from msgspec.structs import replace

from dynafs.api.spec import BucketSpec, Spec
from dynafs.client import DynafsClient
from dynafs.core.files.lifecycle import RULES_MAX, Lifecycle, LifecycleRule
from dynafs.errors import ServerRefused
from tests.support.cli.in_process import dynafs
from tests.support.contract.deployment import deploy
from tests.support.contract.receiver import receiver
from tests.support.releases import release, run_released
from tests.support.s3.servers import TOKEN

PRUNE = "apply", "-f", "-", "--prune", "--yes"
NEWER = """
targets.app.url = "URL"
providers.default = { issuer = "URL", client_id = "dynafs" }
roles.staff.grants = { demo = ["read"] }
buckets.tagged.lifecycle = [{ id = "rule-1", tags = { a = "1" }, expire_days = 1 }]

[buckets.demo]
public = ["get"]
file_acls = "on"
notifications = [{ target = "app" }]
lifecycle = [{ id = "big", size_bytes_over = 9, expire_days = 1 }, { id = "logs", prefix = "logs/", expire_days = 7 }]
"""


@pytest.fixture
async def node(tmp_path):
    async with deploy(tmp_path, 1) as site, receiver() as hook:
        await run(site.url, *PRUNE, text=NEWER.replace("URL", hook.url))
        yield site.url


@pytest.fixture
async def client(node):
    async with DynafsClient(node, TOKEN) as found:
        yield found


@pytest.fixture
def old(node, tmp_path):
    source = release("9cba1069", tmp_path)

    async def run_old(*words, text=""):
        return await run_released(source, *words, "--url", node, "--token", TOKEN, text=text)

    return run_old


async def run(node, *words, text=""):
    code, *texts = await dynafs(*words, "--token", TOKEN, url=node, data=text.encode())
    assert code == 0, texts
    return "".join(texts)


async def test_old_export_applies_without_a_change(node, client, old, tmp_path):
    before, exported = await client.export_spec(), await old("export")
    assert await old("export", "--secrets", tmp_path / "secrets") == exported
    assert ("logs/" in exported, "big" in exported) == (True, False)
    assert await old(*PRUNE, text=exported) == "no changes\n"
    assert "no changes" in await run(node, *PRUNE, text=exported)
    assert await client.export_spec() == before


async def test_old_command_prunes_only_what_it_knows(client, old):
    expected = await client.export_spec()
    demo = expected.buckets["demo"]
    expected.buckets["demo"] = replace(demo, lifecycle=demo.lifecycle[:1])
    await old(*PRUNE, text='[buckets.tagged]\n[buckets.demo]\npublic = ["get"]')
    assert await client.export_spec() == expected


async def test_old_command_edits_rules_beside_a_hidden_one_whose_id_it_takes(client, old):
    [hidden] = (await client.bucket("tagged")).lifecycle.rules
    kept = replace(hidden, id="rule-2")
    await old("lifecycle", "tagged", "--expire-days", "90")
    assert (await client.bucket("tagged")).lifecycle.rules == (LifecycleRule(id="rule-1", expire_days=90), kept)
    await old("lifecycle", "tagged", "--expire-days", "none")
    assert (await client.bucket("tagged")).lifecycle.rules == (kept,)


async def test_only_a_file_with_a_format_removes_newer_settings(node, client):
    before = await client.export_spec()
    text = """
    buckets.tagged.lifecycle = [{ id = "rule-1", expire_days = 1 }]  # from before it had a filter
    buckets.demo = { public = ["get"], lifecycle = [{ id = "logs", prefix = "logs/", expire_days = 7 }] }
    """
    shown = await run(node, *PRUNE, text=text)
    assert await client.export_spec() == before
    assert shown.count("format = 2") == 6
    assert "[spec]\nformat = 2" in await run(node, "export")

    await run(node, *PRUNE, text=f"{text}[spec]\nformat = 2")
    after = await client.export_spec()
    assert not any((after.targets, after.providers, after.roles, after.buckets["demo"].notifications))
    assert not any(Lifecycle(one.lifecycle).has_tag_or_size for one in after.buckets.values())
    await client.apply_spec(Spec({"demo": BucketSpec(file_acls="off")}))
    assert "[spec]" not in await run(node, "export")


async def test_hidden_rules_count_against_the_limit(client):
    rules = tuple(LifecycleRule(id=str(number), expire_days=1) for number in range(RULES_MAX))
    with pytest.raises(ServerRefused, match="counting those with tags"):
        await client.apply_spec(Spec({"tagged": BucketSpec(lifecycle=rules)}))
