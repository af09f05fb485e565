"""Targets and notification rules, through S3, the native API, the command and spec files."""

import json

import pytest
import pytest_asyncio
from aiohttp import ClientSession

from dynafs.client import DynafsClient, NotificationRule
from dynafs.core.files.notifications import CHANGING, CREATED
from dynafs.errors import ServerRefused
from tests.support.cli.in_process import dynafs
from tests.support.contract.deployment import deploy
from tests.support.contract.events import put_rules, queue
from tests.support.contract.receiver import receiver, running_mc
from tests.support.local_cluster import LocalCluster
from tests.support.s3.servers import SINGLE, TOKEN, refusal
from tests.support.waiting import until, until_equal
from tools.bench.s3_requests import Signer

pytestmark = pytest.mark.asyncio(loop_scope="module")

SECRET = "never-to-be-shown"


@pytest_asyncio.fixture(loop_scope="module")
async def hook(deployment):
    """Return a webhook. Its `name` is that of its target, and of a new bucket."""
    async with receiver() as found:
        found.name = await deployment.bucket()
        found.arn = (await deployment.admin.client.set_target(found.name, found.url, SECRET)).arn
        yield found
        for target in await deployment.admin.client.targets():
            await deployment.admin.client.remove_target(target.name, force=True)


async def put_through_all(deployment, bucket, *patterns):
    for node in deployment.cluster.names:
        async with DynafsClient(deployment.cluster.url(node), TOKEN, is_ring_aware=False) as client:
            for pattern in patterns:
                await client.put(bucket, pattern.format(node), b"four")


async def test_a_rule_applies_at_all_nodes_at_once(deployment, hook):
    bucket, rule = hook.name, queue(hook.arn, ("prefix", "in/"), ("suffix", ".jpg"), Id="mine")
    owner = await deployment.user({bucket: ["admin"]})
    await put_through_all(deployment, bucket, "in/early.jpg")
    await put_rules(owner, bucket, rule)
    await put_through_all(deployment, bucket, "in/a.png", "a.jpg", "in/{}.jpg")
    assert (await owner.s3.get_bucket_notification_configuration(Bucket=bucket))["QueueConfigurations"] == [rule]
    await put_rules(owner, bucket)
    await put_through_all(deployment, bucket, "in/late.jpg")
    await until_equal({f"{bucket}/in/n{number}.jpg" for number in (1, 2, 3)}, hook.keys)
    request, body = hook.accepted[0]
    assert request.headers["Authorization"] == f"Bearer {SECRET}"
    assert body["Records"][0]["s3"]["configurationId"] == "mine"
    with pytest.raises(ServerRefused, match="operate"):
        await owner.client.set_target("own", hook.url)


async def test_bad_rules_change_nothing(deployment, hook):
    admin, bucket, arn = deployment.admin, hook.name, hook.arn
    await put_rules(admin, bucket, queue(arn))
    before = await admin.client.notifications(bucket)
    for queues in (
        [queue("arn:minio:sqs::missing:webhook")],
        [queue(hook.url)],
        [queue(arn, Events=["s3:Replication:*"])],
        [queue(arn, ("infix", "a"))],
        [queue(arn, ("prefix", "a"), ("Prefix", "b"))],
        [queue(arn, ("prefix", "a" * 1025))],
        [queue(arn, ("prefix", "a")), queue(arn, ("suffix", "b"))],
        [queue(arn, ("prefix", one), Id="same") for one in "ab"],
        [queue(arn, ("prefix", f"{number}/")) for number in range(51)],
        [queue(arn, ("prefix", f"{number:01000}")) for number in range(9)],
    ):
        assert await refusal(put_rules(admin, bucket, *queues)) == ("InvalidArgument", 400), queues
    assert await refusal(put_rules(admin, bucket, EventBridgeConfiguration={})) == ("NotImplemented", 501)
    assert await refusal(put_rules(admin, bucket, queue(arn, Events=[]))) == ("MalformedXML", 400)
    assert await refusal(put_rules(admin, "missing")) == ("NoSuchBucket", 404)
    signer = Signer(admin.key_id, admin.secret, is_presigned=True)
    url, _ = signer.sign("PUT", f"{deployment.s3_url}/{bucket}?notification")
    misspelled = b"<NotificationConfiguration><Queues/></NotificationConfiguration>"
    async with ClientSession() as http, http.put(url, data=misspelled) as response:
        assert "MalformedXML" in await response.text()
    async with admin.http.put(f"/v1/buckets/{bucket}/notifications", json={}, headers={"If-Match": '"old"'}) as stale:
        assert stale.status == 412
    assert await admin.client.notifications(bucket) == before


async def test_a_write_removes_the_mark_of_an_interrupted_change(deployment, hook, monkeypatch):
    settings = deployment.cluster.nodes["n1"].services.bucket_settings
    await deployment.admin.client.set_notifications(hook.name, [NotificationRule(target=hook.name)])
    await settings.change(hook.name, CHANGING, '"crashed"')
    monkeypatch.setattr("dynafs.objects.catalog.notifications.MARK_MS_MAX", -60_000)
    await put_through_all(deployment, hook.name, "{}")
    await until_equal(3, lambda: len(hook.keys()))
    assert CHANGING not in await settings.read(hook.name)


async def test_nothing_shows_a_secret(deployment, hook, monkeypatch):
    client, name, url, shown = deployment.admin.client, hook.name, f"{hook.url}?code={SECRET}", []
    monkeypatch.setattr("dynafs.objects.catalog.targets.TARGETS_MAX", 1)
    for problem, *given in (
        ("password", name, hook.url.replace("//", f"//me:{SECRET}@"), ""),
        ("http://HOST", name, SECRET, ""),
        ("SCHEME TOKEN", name, hook.url, f"{SECRET}\n"),
        ("again", name, url, None),
        ("letters", "a:b", url, ""),
        ("at most 1", "second", url, ""),
    ):
        with pytest.raises(ServerRefused, match=problem) as caught:
            await client.set_target(*given)
        shown += [caught.value.message, caught.value.evidence]
    status = await client.set_target(name, url, SECRET)
    shown += [await client.set_target(name, status.url), await client.test_target(name), await client.targets()]
    [(request, _)] = hook.accepted
    assert (request.query["code"], request.headers["Authorization"]) == (SECRET, f"Bearer {SECRET}")
    async with DynafsClient(deployment.url, TOKEN) as root:
        shown += [await root.export_spec(with_secrets=True), await deployment.audit_lines(name)]
    assert SECRET not in repr(shown)


async def test_commands(deployment, hook):
    async def run(line, code=0, data=None):
        found, *texts = await dynafs(*line.split(), "--token", TOKEN, url=deployment.url, data=data)
        assert found == code, texts
        return "".join(texts)

    async def shows_failure():
        text = await run("target list")
        return "1 event, since" in text and "status 500" in text

    await run(f"target set app {hook.url} --secret-stdin", data=b"Basic abc\n")
    assert "accepted" in await run("target test app")
    assert hook.accepted[0][0].headers["Authorization"] == "Basic abc"
    for _ in range(2):
        assert await run(f"notify add {hook.name}/in/ app --events put") == f"in/* -> app  {CREATED}\n"
    assert "no wildcard" in await run(f"notify add {hook.name}/out/ arn:minio:sqs::app:webhook --suffix ?.jpg")
    await run(f"notify remove {hook.name}/out/ arn:minio:sqs::app:webhook --suffix ?.jpg")
    assert hook.name in await run("target remove app", 1)
    hook.status = 500
    assert "status 500" in await run("target test app", 1)
    await deployment.admin.client.put(hook.name, "in/a", b"")
    await until(shows_failure, 30)
    await run(f"notify remove {hook.name} app", 1)
    await run(f"notify remove {hook.name}/in/ app")
    assert "no rules" in await run(f"notify list {hook.name}")
    assert "still wait" in await run("target remove app", 1)
    await run("target remove app --force")
    await run("target test app", 1)


async def test_mc_event(deployment, hook, tmp_path):
    async def mc(verb, *words):
        async with running_mc(deployment, tmp_path, "event", verb, f"d/{hook.name}", *words) as process:
            output, _ = await process.communicate()
            assert process.returncode == 0, output
            return [json.loads(line) for line in output.splitlines()]

    for _ in range(2):
        await mc("add", hook.arn, "--suffix", ".jpg", "--ignore-existing")
    await mc("add", hook.arn, "--suffix", ".png", "--event", "put")
    assert [(one["arn"], one["suffix"]) for one in await mc("ls")] == [(hook.arn, ".jpg"), (hook.arn, ".png")]
    await deployment.admin.client.put(hook.name, "a.png", b"")
    await until_equal({f"{hook.name}/a.png"}, hook.keys)
    await mc("rm", hook.arn, "--suffix", ".png", "--event", "put")
    assert len(await mc("ls")) == 1
    await mc("rm", "--force")
    assert await mc("ls") == []


async def test_spec_files(tmp_path, monkeypatch):
    monkeypatch.setenv("HOOK_TOKEN", SECRET)
    async with deploy(tmp_path) as deployment, receiver() as hook:

        async def run(*words, text="", code=0):
            found, *texts = await dynafs(*words, "--token", TOKEN, url=deployment.url, data=text.encode())
            assert found == code, texts
            assert SECRET not in "".join(texts)
            return "".join(texts)

        apply, prune = ("apply", "-f", "-"), ("apply", "-f", "-", "--prune", "--yes")
        rules = '[[buckets.photos.notifications]]\ntarget = "app"\nsuffix = ".jpg"\n'
        target = f'[targets.app]\nurl = "{hook.url}?code={SECRET}"\nsecret_env = "HOOK_TOKEN"\n'
        assert ":2: buckets.photos.notifications[0].target" in await run(*apply, text=rules, code=1)
        await run(*apply, text=rules + target)
        exported = await run("export")
        assert await run(*prune, text=exported) == "no changes\n"
        await deployment.admin.client.put("photos", "a.jpg", b"")
        await until_equal({"photos/a.jpg"}, hook.keys)
        assert "no such target" in await run(*prune, text=f"{rules}[spec]\nformat = 2", code=1)
        assert "only format = 2" in await run(*prune, text="[spec]\nformat = 3", code=2)
        assert "- targets.app" in await run(*prune, text="[spec]\nformat = 2\n[buckets.photos]")
        assert "real query" in await run(*apply, text=exported, code=1)
        assert "add secret_file" in await run(*apply, text=exported.replace("/...?(hidden)", ""), code=1)

        await run(*apply, text=target)
        await deployment.cluster.stop("n3")
        await until(lambda: not deployment.cluster.nodes["n1"].services.cluster.is_up("n3"))
        assert "n3" in await run(*apply, text=rules, code=1)
        assert "n3" in await run("notify", "add", "photos", "app", code=2)


async def test_a_secret_survives_a_change_of_the_cluster_secret(tmp_path):
    cluster, first, second, third = LocalCluster(tmp_path, **SINGLE), "1" * 32, "2" * 32, "3" * 32

    async def restart(**secrets):
        await cluster.stop()
        await cluster.start(cluster=secrets)
        return DynafsClient(cluster.url())

    async def stored():
        services = cluster.nodes["n1"].services
        return (await services.records.read(b".targets\0all", services.own_quorum)).newest.inline

    async with receiver() as hook:
        try:
            async with await restart(secret=first) as client:
                await client.set_target("app", hook.url, SECRET)
            sealed = await stored()
            assert SECRET.encode() not in sealed

            async def is_resealed():
                return await stored() != sealed

            await restart(secret=second, secret_previous=first)
            await until(is_resealed)
            async with await restart(secret=second) as client:
                await client.test_target("app")
            async with await restart(secret=third) as client:
                assert (await client.targets())[0].is_unreadable
                assert "another cluster secret" in (await client.test_target("app")).error
                assert not (await client.set_target("app", hook.url, SECRET)).is_unreadable
            assert [request.headers["Authorization"] for request, _ in hook.accepted] == [f"Bearer {SECRET}"]
        finally:
            await cluster.stop()
