"""Stars in the prefix and the suffix of rules and listeners."""

import json
from functools import partial

import pytest
import pytest_asyncio

from dynafs.client import NotificationRule
from dynafs.core.files.notifications import CREATED, SETTING
from dynafs.errors import ServerRefused
from tests.support.cli.in_process import dynafs
from tests.support.contract.events import put_rules, queue, status_of, take
from tests.support.contract.receiver import receiver
from tests.support.waiting import until_equal

pytestmark = pytest.mark.asyncio(loop_scope="module")


@pytest_asyncio.fixture(loop_scope="module")
async def hook(deployment):
    """Return a webhook. Its `name` is that of its target, and of a new bucket."""
    async with receiver() as found:
        found.name = await deployment.bucket()
        found.arn = (await deployment.admin.client.set_target(found.name, found.url)).arn
        yield found
        await deployment.admin.client.remove_target(found.name, force=True)


async def expect(deployment, hook, *, passed, sent):
    for path in (*passed, *sent):
        await deployment.admin.client.put(hook.name, path, b"")
    await until_equal({f"{hook.name}/{path}" for path in sent}, hook.keys)


async def test_a_star_in_a_rule_is_any_text(deployment, hook):
    rule = queue(hook.arn, ("prefix", "in/*/raw/"), ("suffix", "*.jpg"), Id="mine")
    await put_rules(deployment.admin, hook.name, rule)
    shown = await deployment.admin.s3.get_bucket_notification_configuration(Bucket=hook.name)
    assert shown["QueueConfigurations"] == [rule]
    passed = "in/raw/a.jpg", "in/a/raw/a.png", "x/in/a/raw/a.jpg"
    await expect(deployment, hook, passed=passed, sent=("in/a/raw/a.jpg", "in/a/b/raw/.jpg", "in/*/raw/*.jpg"))


async def test_rules_overlap_by_what_their_stars_match(deployment, hook):
    def rules(*prefixes):
        return [NotificationRule(target=hook.name, prefix=one) for one in prefixes]

    await deployment.admin.client.set_notifications(hook.name, rules("a/*/x", "b/*/x", r"\*"))
    with pytest.raises(ServerRefused, match="overlap"):
        await deployment.admin.client.set_notifications(hook.name, rules("a/*/x", "a/b/"))


async def command(deployment, *words, text=""):
    code, out, err = await dynafs(*words, "--token", deployment.admin.token, url=deployment.url, data=text.encode())
    assert code == 0, err
    return out + err


async def store_star(deployment, hook):
    """Store a rule as releases did."""
    stored = [{"events": [CREATED], "prefix": "", "suffix": "*.jpg", "target": hook.name, "id": ""}]
    await deployment.cluster.nodes["n1"].services.bucket_settings.change(hook.name, SETTING, json.dumps(stored))


async def test_the_command_that_added_a_stored_star_can_be_repeated(deployment, hook):
    await store_star(deployment, hook)
    shown = await command(deployment, "notify", "add", hook.name, hook.name, "--suffix", "*.jpg", "--events", "put")
    assert shown.count(".jpg") == 1
    await expect(deployment, hook, passed=["a.png"], sent=["a.jpg"])


async def test_a_stored_star_is_removed_as_it_was_added(deployment, hook):
    await store_star(deployment, hook)
    assert "no rules" in await command(deployment, "notify", "remove", hook.name, hook.name, "--suffix", "*.jpg")


async def test_a_stored_star_stays_a_star_until_the_rule_is_written_with_a_wildcard(deployment, hook):
    run = partial(command, deployment)
    await store_star(deployment, hook)
    assert r"\* matches only a star" in await run("notify", "add", f"{hook.name}/in/", hook.name, "--suffix", ".png")
    await expect(deployment, hook, passed=["a.jpg"], sent=["a*.jpg"])

    hook.accepted.clear()
    spec = f'buckets.{hook.name}.notifications = [{{ target = "{hook.name}", suffix = "*.jpg" }}]'
    assert "*.jpg" in await run("apply", "-f", "-", "--yes", text=spec)
    assert "*.jpg" not in await run("apply", "-f", "-", "--yes", text=spec)
    await expect(deployment, hook, passed=["b.png"], sent=["b.jpg"])


@pytest.mark.parametrize(
    ("prefix", "suffix", "passed", "sent"),
    [
        ("in/*", "", "out/a", "in/a"),
        ("*/raw/", "-*.jpg", "a/raw/1.jpg", "a/raw/b-1.jpg"),
        (r"a\*", "", "ab", "a*b"),
        ("a*b*b", "", "ab", "abb"),
        ("*a" * 400 + "b", "", "a" * 1000, "a" * 400 + "b"),
    ],
    ids=["end", "within", "escaped", "repeated", "many"],
)
async def test_a_star_of_a_listener_is_any_text(deployment, prefix, suffix, passed, sent):
    bucket, client = await deployment.bucket(), deployment.admin.client
    async with client.watch(bucket, prefix, suffix=suffix) as events:
        for path in (passed, sent):
            await client.put(bucket, path, b"")
        assert (await take(events, 1))[0].path == sent


async def test_a_star_does_not_widen_the_grant_of_a_folder(deployment):
    bucket = await deployment.bucket()
    user = await deployment.user({f"{bucket}/*/": ["read"]})
    assert await status_of(user.client.watch(bucket, "*/")) == 403
    async with user.client.watch(bucket, r"\*/*") as events:
        for path in ("other/a", "*/a"):
            await deployment.admin.client.put(bucket, path, b"")
        assert (await take(events, 1))[0].path == "*/a"
