"""Nothing that a user stores breaks an operator's command, and `apply` succeeds only if it has done everything."""

import json
import tomllib
from pathlib import Path

import pytest
from msgspec.structs import replace

from dynafs.api.keys import KeyGrant
from dynafs.core.access.key import ROOT_KEY
from dynafs.objects.teams.accounts import AccountTerms
from tests.support.cli.specs import SECRET, Store, operator, store, workplace
from tests.support.policy_documents import key_document, statement
from tests.support.s3.minio_admin import Admin

__all__ = ["operator", "store", "workplace"]

ALICE = '[keys.alice]\nsecret_env = "WEBSITE_SECRET"\nself_service = true\n'
EXPORT = "export", "-o", "saved.toml", "--secrets", "secrets"


@pytest.fixture
async def services(store):
    await store.apply(ALICE)
    return store.nodes.nodes["n1"].services


async def restored_secrets(tmp_path):
    """Apply the export to an empty store, and return its secrets by id."""
    other = Store(tmp_path / "other")
    await other.nodes.launch("n1")
    try:
        await other.run("apply", "-f", "saved.toml")
        spec = await other.nodes.nodes["n1"].services.provisioner.export(with_secrets=True)
    finally:
        await other.nodes.stop()
    return {key_id: key.secret for key_id, key in spec.access_keys.items()}


@pytest.mark.parametrize(
    ("given", "shown"),
    [("9999-12-31T23:00:00-08:00", "9999-12-31T23:59:59.999"), ("9999-12-31T23:00:00+08:00", "9999-12-31T15:00:00")],
)
async def test_last_day_of_9999_in_any_zone(store, services, given, shown):
    body = {"accessKey": "robot", "secretKey": SECRET, "expiration": given}
    await Admin(f"http://{store.s3}", "alice", SECRET).send_sealed("PUT", "add-service-account", body)
    assert "robot" in await store.run("key", "list")
    await store.run("key", "disable", "robot")
    exported = await store.run("export")
    assert f"expires = {shown}" in exported
    assert await store.apply(exported) == "no changes\n"


async def test_stored_expiry_after_9999(store, services):
    await services.accounts.create(ROOT_KEY, "alice", AccountTerms(), "robot")
    await services.access_keys.change("robot", lambda key: replace(key, expires_unix_ms=253_402_326_000_000))
    assert "robot" in await store.run("key", "list")
    await store.run("key", "disable", "robot")
    assert "expires = 9999-12-31T23:59:59" in await store.run("export")


@pytest.mark.parametrize(
    "secrets",
    [
        {"a" + "/" * 100: "the first", "a" + "/" * 101: "the second", "b" + "=" * 78: "too long only for a copy"},
        {"Robot": "the first", "robot": "the second", "ROBOT": "the third"},
        {"marked": "\ufeffabcde"},
    ],
    ids=["long", "case", "byte order mark"],
)
async def test_each_secret_gets_its_own_file(store, services, tmp_path, secrets):
    for key_id in secrets:
        await services.accounts.create(ROOT_KEY, "alice", AccountTerms(), key_id)
    await store.run(*EXPORT)
    for key_id, secret in secrets.items():
        await services.accounts.change(ROOT_KEY, key_id, AccountTerms(secret=secret))
    await store.run(*EXPORT)
    files = [key["secret_file"].lower() for key in tomllib.loads(Path("saved.toml").read_text())["keys"].values()]
    assert len(set(files)) == len(files)
    assert Path("secrets/alice").read_text() == f"{SECRET}\n"
    assert await restored_secrets(tmp_path) == {"alice": SECRET, **secrets}


async def test_export_with_9_mib_of_policies_applies(store, services, tmp_path):
    policy = key_document(statement()).replace("{", "{" + " " * 20_000, 1)
    for number in range(460):
        await services.accounts.create(ROOT_KEY, "alice", AccountTerms(policy=policy), f"robot-{number}")
    await store.run(*EXPORT)
    assert Path("saved.toml").stat().st_size > 8 << 20
    assert len(await restored_secrets(tmp_path)) == 461


async def test_size_limit_of_a_file_holds_for_both_commands(store, services, monkeypatch):
    exported = await store.run("export")
    monkeypatch.setattr("dynafs.cli.spec.commands.SPEC_SIZE_BYTES_MAX", len(exported))
    await store.apply(await store.run("export"))
    monkeypatch.setattr("dynafs.cli.spec.commands.SPEC_SIZE_BYTES_MAX", len(exported) - 1)
    assert "split it" in await store.apply(exported, code=2)
    assert "split it" in await store.run("export", "-o", "saved.toml", code=1)
    assert Path("saved.toml").read_text() == exported


async def test_apply_fails_for_what_it_leaves_out_and_does_the_rest(store):
    text = '[cluster]\nencryption = "all"\n[buckets.demo]\nr = 3\nw = 3\nfor_copies = 3\n'
    for _ in range(2):
        assert (await store.apply(text, code=1)).endswith(": cluster.encryption, buckets.demo.for_copies\n")
    assert "demo" in await store.run("ls")
    assert json.loads(await store.apply("[buckets.demo]", "--json"))["not_applied"] == []


@pytest.mark.parametrize("scope", ["demo/press", "de*"])
async def test_apply_fails_if_a_bucket_stays_more_public_than_the_file_says(store, operator, scope):
    private = "[buckets.demo]\npublic = []\n"
    await store.apply(private)
    await operator.allow_key("anonymous", KeyGrant(("get",), scope))
    assert (await store.apply(private, code=1)).endswith(": buckets.demo.public\n")
    await store.apply(f'{private}[keys.anonymous]\ngrants = {{ "{scope}" = ["get"] }}')
    await store.apply(private, "--prune", "--yes")


async def test_user_cannot_evade_pruning_unnoticed_by_making_an_account(store, services):
    await services.accounts.create(ROOT_KEY, "alice", AccountTerms(), "robot")
    await store.apply("[buckets.demo]\n[keys.alice]", "--prune", "--yes")
    said = await store.apply("[buckets.demo]", "--prune", "--yes", code=1)
    assert "format = 6" in said
    assert said.endswith(": keys.alice\n")
    assert "- keys.alice" in await store.apply("[spec]\nformat = 6\n[buckets.demo]", "--prune", "--yes")
