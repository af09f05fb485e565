"""No file or import brings back a secret that was withdrawn by hand."""

import json

import pytest

from dynafs.core.files.history.upkeep import is_reapable
from dynafs.errors import ServerRefused
from tests.support.cli.minio_exports import REAL
from tests.support.cli.specs import SECRET, connect, operator, store, workplace

__all__ = ["operator", "store", "workplace"]


OTHER = "another-secret-of-the-website"
BASE = "[spec]\nformat = 6\n[buckets.photos]\n"
FILE = f'{BASE}[groups.staff]\nmembers = ["app"]\n[keys.app]\nsecret_env = "WEBSITE_SECRET"\n'
ACCOUNT = '[keys.job]\nparent = "app"\nsecret_env = "WEBSITE_SECRET"\n'
#: {how a secret is withdrawn: the command that the warning names}
WAYS = {"revoke": "key create", "disable": "key enable", "expire": "key expire", "replace": "key set-secret"}


async def works(store, key_id="app", secret=SECRET):
    async with connect(store, f"{key_id}.{secret}") as client:
        try:
            await client.session()
        except ServerRefused:
            return False
    return True


async def withdraw(store, operator, way, key_id="app"):
    if way == "replace":
        await operator.set_key_secret(key_id, OTHER)
    else:
        await store.run("key", way, key_id, *{"revoke": ["--yes"], "expire": ["now"]}.get(way, []))


@pytest.mark.parametrize("way", WAYS)
async def test_apply_names_a_withdrawn_secret_and_does_the_rest(store, operator, way):
    await store.apply(FILE + ACCOUNT)
    await withdraw(store, operator, way)
    for options in ([], ["--prune", "--yes"]):
        said = await store.apply(f"{FILE}{ACCOUNT}[buckets.new]", *options)
        assert f"stays so; `dynafs {WAYS[way]}" in said
        assert (await works(store), await works(store, "job")) == (False, way == "replace")
    assert "new" in (await operator.export_spec()).buckets


@pytest.mark.parametrize("way", WAYS)
async def test_pruning_does_not_clear_a_withdrawal(store, operator, way):
    await store.apply(FILE)
    await withdraw(store, operator, way)
    await store.apply(BASE, "--prune", "--yes")
    assert "stays so" in await store.apply(FILE)
    assert not await works(store)


@pytest.mark.parametrize("way", WAYS)
async def test_an_explicit_command_brings_a_secret_back(store, operator, way):
    await store.apply(FILE)
    await withdraw(store, operator, way)
    if way == "revoke":
        await operator.make_key("app", key_id="app", secret=SECRET)
    elif way == "replace":
        await operator.set_key_secret("app", SECRET)
    else:
        await store.run("key", *(["enable", "app"] if way == "disable" else ["expire", "app", "never"]))
    await store.apply(BASE, "--prune", "--yes")
    assert "warning" not in await store.apply(FILE)
    assert await works(store)


async def test_a_file_undoes_what_a_file_did(store, monkeypatch):
    for change in (BASE, f"{FILE}disabled = true", f"{FILE}expires = 2001-01-01", FILE.replace("WEBSITE", "OTHER")):
        monkeypatch.setenv("OTHER_SECRET", OTHER)
        await store.apply(FILE + ACCOUNT)
        await store.apply(change, "--prune", "--yes")
        assert not await works(store)
        assert "warning" not in await store.apply(FILE + ACCOUNT, "--prune", "--yes")
        assert (await works(store), await works(store, "job")) == (True, True)


async def test_a_file_gives_a_revoked_id_a_new_secret_but_never_the_old_one(store, monkeypatch):
    monkeypatch.setenv("OTHER_SECRET", OTHER)
    await store.apply(FILE)
    await store.run("key", "revoke", "app", "--yes")
    for text in (FILE.replace("WEBSITE", "OTHER"), FILE):
        await store.apply(text)
        assert (await works(store), await works(store, secret=OTHER)) == (False, True)


async def test_a_revocation_that_does_not_name_its_secret_holds_and_is_never_reaped(store):
    records = store.nodes.nodes["n1"].services.key_records
    await store.apply(FILE)
    await records.write_tombstone("app", {})  # as earlier releases store it
    for _ in range(2):
        assert "was revoked and stays so" in await store.apply(FILE)
        assert not await works(store)
    assert not is_reapable((await records.latest("app")).version)


async def test_many_rotations_do_not_displace_the_secret_of_a_file(store, operator):
    await store.apply(FILE)
    for number in range(70):
        await operator.set_key_secret("app", f"{OTHER}-{number}")
    await store.apply(FILE)
    assert not await works(store)


@pytest.mark.parametrize("way", WAYS)
async def test_an_import_names_a_withdrawn_secret_and_succeeds(store, operator, way):
    importing = ("key", "import-minio", str(REAL), "--root-user", "minio-root", "--json")
    await store.run(*importing)
    await withdraw(store, operator, way, "viewer")
    report = json.loads(await store.run(*importing))
    assert ("stays so" in str(report["notes"]["key viewer"]), "viewer" in report["unchanged"]) == (True, False)
    assert not await works(store, "viewer", "viewer-secret")
