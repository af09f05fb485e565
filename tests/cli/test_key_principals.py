"""A key's policy may have a principal that includes the key, as files written for MinIO do."""

import json
from pathlib import Path

import pytest

from dynafs.core.access.records import UserRecord
from dynafs.errors import PolicyInvalid, ServerRefused
from tests.support.cli.in_process import dynafs
from tests.support.cli.specs import SECRET, operator, store, workplace
from tests.support.policy_documents import document, key_document, statement

__all__ = ["operator", "store", "workplace"]
KEY = UserRecord(id="builder")
STORED = json.loads(key_document(statement()))


def naming(principal, **more):
    return document(statement(Principal=principal, **more))


@pytest.mark.parametrize(
    "principal", ["builder", "*", ["other", "builder"], {"AWS": ["*"]}, {"AWS": "arn:aws:iam:::user/builder"}], ids=str
)
def test_own_principal_is_dropped(principal):
    assert json.loads(KEY.with_policy(naming(principal)).policy) == STORED


def test_other_principals_and_mistakes_are_refused():
    others = ("other", "", "build*", {}, [], 1, {"Service": "builder"}, {"AWS": "arn:aws:iam::12:user/builder"})
    repeated = naming("builder").replace('"Effect"', '"Effect": "Deny", "Effect"')
    for text in (*map(naming, others), naming("builder", NotPrincipal="builder"), repeated):
        with pytest.raises(PolicyInvalid):
            KEY.with_policy(text)


def test_policy_near_the_size_limit_still_fits():
    many = [statement(resource="demo/" + "a" * 85)] * 100
    assert json.loads(KEY.with_policy(document(*many)).policy) == json.loads(key_document(*many))


async def test_command_and_api_know_the_key_by_each_name(store, operator):
    new = {"name": "builder", "id": "the-id", "username": "the-user", "policy": naming("the-user")}
    await operator.json("POST", "/v1/keys", dict, data=json.dumps(new).encode(), statuses=(201,))
    for name in ("builder", "the-id", "the-user"):
        await operator.remove_key_policy("the-id")
        Path("own.json").write_text(naming(name))
        assert (await dynafs("key", "policy", "validate", "own.json"))[0] == 0
        await store.run("key", "policy", "set", "builder", "own.json")
        assert json.loads(await operator.key_policy("the-id")) == STORED
    foreign = naming("other", effect="Deny")
    Path("other.json").write_text(foreign)
    assert "other.json:1:" in await store.run("key", "policy", "set", "builder", "other.json", code=2)
    with pytest.raises(ServerRefused, match="does not include"):
        await operator.set_key_policy("the-id", foreign)
    assert json.loads(await operator.key_policy("the-id")) == STORED


async def test_apply_knows_the_names_that_it_gives(store, operator, monkeypatch):
    monkeypatch.setenv("OWN_SECRET", SECRET)
    Path("own.json").write_text(naming("builder"))
    entry = '[keys.{0}]\n{0} = "{1}"\nsecret_env = "OWN_SECRET"\npolicy_file = "own.json"\n'
    Path("spec.toml").write_text(entry.format("name", "builder") + entry.format("username", "other"))
    assert "does not include" in await store.run("apply", "-f", "spec.toml", code=1)
    assert not await operator.keys()
    Path("spec.toml").write_text(entry.format("name", "builder") + entry.format("username", "builder"))
    await store.run("apply", "-f", "spec.toml")
    assert [json.loads(key.policy) for key in await operator.keys()] == [STORED, STORED]
    assert json.loads(await store.run("apply", "-f", "spec.toml", "--json"))["changes"] == []


async def test_byte_order_mark_of_a_policy_is_neither_stored_nor_shown(store, operator):
    await operator.put("demo", "f", b"x")
    key_id = (await operator.make_key("builder")).key.id
    own = key_document(statement())
    for target, text in (("/v1/buckets/demo/policy", naming({"AWS": [key_id]})), (f"/v1/keys/{key_id}/policy", own)):
        shown = await operator.json("PUT", target, dict, data=json.dumps({"policy": f"\ufeff{text}"}).encode())
        assert shown["policy"] == (await operator.json("GET", target, dict))["policy"] == text
    for rules in ("amazon", "minio"):
        await operator.set_named_policy(rules, f"\ufeff{own}", rules=rules)
        assert (await operator.named_policy(rules)).policy == own
