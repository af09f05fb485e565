"""A policy has one meaning, which is shown, and kept by every way of changing it."""

import json
import tomllib
from pathlib import Path

import pytest

from dynafs.api.teams import AccountChange
from dynafs.core.access.minio.marks import Mark
from tests.support.cli.specs import operator, store, workplace
from tests.support.policy_documents import document, key_document, statement
from tests.support.s3.minio_admin import Admin
from tests.support.s3.servers import SECRET, S3Client

__all__ = ["operator", "store", "workplace"]


#: Only under MinIO's rules does this Deny cover old versions.
STATEMENTS = [statement("Allow", "s3:*", "*"), statement("Deny", ["s3:GetObject", "s3:DeleteObject"], "human/*")]
FIRST = key_document(*STATEMENTS)
EDITED = key_document(*STATEMENTS, statement(resource="other/*"))
ONLY_MINIOS = key_document(*STATEMENTS, statement(action="s3:HeadBucket", resource="human"))
OTHER = {"amazon": "minio", "minio": "amazon"}


class Ways:
    """The ways to give the service account `robot` and the named policy `p` the text in `edited.json`."""

    def __init__(self, store, operator):
        self.store, self.operator = store, operator
        self.admin = Admin(f"http://{store.s3}", "boss")
        self.text = ""

    def write(self, text):
        self.text = text
        Path("edited.json").write_text(text)

    async def command(self):
        await self.store.run("account", "set", "robot", "--policy-file", "edited.json")
        await self.store.run("named-policy", "set", "p", "edited.json")

    async def key_policy_command(self):
        await self.store.run("key", "policy", "set", "robot", "edited.json")
        await self.store.run("named-policy", "set", "p", "edited.json")

    async def client(self):
        """The console sends the same requests."""
        await self.operator.change_account("robot", AccountChange(policy=self.text))
        await self.operator.set_named_policy("p", self.text)

    async def file(self):
        await self.store.apply(f"[keys.robot]\npolicy = '{self.text}'\n[policies.p]\npolicy = '{self.text}'")

    async def mc(self):
        change = {"newPolicy": json.loads(self.text)}
        await self.admin.send_sealed("POST", "update-service-account", change, accessKey="robot")
        await self.admin.policy_add("p", "edited.json")


@pytest.fixture
async def ways(store, operator):
    await operator.make_key("boss", key_id="boss", secret=SECRET, rights=["operate"])
    await operator.make_key("amazon", key_id="amazon", grants={"*": ["admin"]})
    await operator.make_key("minio", key_id="minio", policies=["readwrite"])
    await operator.make_key("holder", key_id="holder")
    await operator.make_bucket("human")
    return Ways(store, operator)


async def meaning(operator, key_id):
    """Return the rules by which a key's requests are really judged."""
    assert not (await operator.check_key(key_id, "s3:GetObject", "human", "a")).is_allowed
    return (
        "amazon" if (await operator.check_key(key_id, "s3:DeleteObjectVersion", "human", "a")).is_allowed else "minio"
    )


async def make_both(ways, operator, rules):
    """The parent of the account has the other rules."""
    account = f"parent = '{OTHER[rules]}'\nsecret_env = 'WEBSITE_SECRET'\npolicy = '{FIRST}'\npolicy_rules = '{rules}'"
    await ways.store.apply(f"[keys.robot]\n{account}")
    await operator.set_named_policy("p", FIRST, rules=rules)
    await operator.change_key_policies("holder", attach=["p"])


@pytest.mark.parametrize("rules", OTHER)
async def test_every_way_of_changing_a_policy_keeps_its_meaning(ways, operator, rules):
    await make_both(ways, operator, rules)
    for way in (ways.command, ways.key_policy_command, ways.client, ways.file, ways.mc):
        for text in (EDITED, ONLY_MINIOS) if rules == "minio" else (EDITED,):
            ways.write(text.replace('"Effect"', f'"Sid": "{way.__name__}", "Effect"', 1))
            await way()
            shown = await operator.account("robot"), await operator.named_policy("p")
            assert all(json.loads(one.policy) == json.loads(ways.text) for one in shown)
            assert [await meaning(operator, "robot"), await meaning(operator, "holder")] == [rules] * 2, way.__name__


@pytest.mark.parametrize("rules", OTHER)
async def test_first_policy_of_an_account_follows_its_parent(ways, store, operator, rules):
    ways.write(EDITED)
    await store.run("account", "create", "x", "--id", "robot", "--parent", rules, "--policy-file", "edited.json")
    assert await meaning(operator, "robot") == rules
    for way in (ways.command, ways.key_policy_command, ways.client, ways.file, ways.mc):
        await store.run("account", "set", "robot", "--no-policy")
        await way()
        assert await meaning(operator, "robot") == ("minio" if way == ways.mc else rules), way.__name__


@pytest.mark.parametrize("rules", OTHER)
async def test_meaning_is_shown_and_exported_and_changes_only_on_request(ways, store, operator, rules):
    await make_both(ways, operator, rules)
    assert f"policy rules  {rules}" in await store.run("account", "show", "robot")
    for words in (("key", "policy", "show", "robot"), ("named-policy", "show", "p")):
        assert ("MinIO's rules" in await store.run(*words)) == (rules == "minio")
        assert json.loads(await store.run(*words, "--json"))["rules"] == rules
    await store.run("export", "--output", "before.toml")
    exported = Path("before.toml").read_text()
    assert tomllib.loads(exported)["keys"]["robot"]["policy_rules"] == rules
    await store.run("account", "set", "robot", "--rules", OTHER[rules])
    assert await meaning(operator, "robot") == OTHER[rules]
    await store.apply(exported)
    assert await meaning(operator, "robot") == rules


async def test_text_that_its_rules_refuse_is_named_with_its_line_and_changes_nothing(ways, store, operator):
    await make_both(ways, operator, "amazon")
    for text, place in ((ONLY_MINIOS, "edited.json:1:"), ("", "empty")):
        ways.write(text)
        for words in (("account", "set", "robot", "--policy-file"), ("key", "policy", "set", "robot")):
            assert place in await store.run(*words, "edited.json", code=2)
    assert (await operator.account("robot")).policy == FIRST


async def test_mark_of_a_bucket_is_shown_and_kept(ways, store, operator):
    assert await operator.bucket_policy_rules("human") == "amazon"
    await store.nodes.nodes["n1"].services.bucket_policies.set_mark("human", Mark("minio"))
    text = document(statement(resource="human/*"))
    ways.write(text)
    await operator.make_key("s3", key_id="owner", secret=SECRET, grants={"human": ["admin"]})
    s3 = S3Client(f"http://{store.s3}", "owner", SECRET)
    for way in (
        lambda: store.run("policy", "set", "human", "edited.json"),
        lambda: operator.set_bucket_policy("human", text),
        lambda: store.apply(f"[buckets.human]\npolicy = '{text}'"),
        lambda: s3.put_bucket_policy(Bucket="human", Policy=text),
    ):
        await operator.remove_bucket_policy("human")
        await way()
        assert (await operator.check_key("anonymous", "s3:GetObjectVersion", "human", "a")).is_allowed
        assert "MinIO's rules" in await store.run("policy", "show", "human")
    s3.boto.close()
