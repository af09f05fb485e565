"""A user is never imported without a restriction that it had in MinIO."""

import json

import pytest

from dynafs.api.spec import Spec
from dynafs.core.access.teams.records import ACCOUNTS_MAX, ATTACHED_MAX, GROUPS_MAX
from dynafs.from_minio.importing.iam_files import POLICIES, USERS
from dynafs.from_minio.importing.users import archive_of
from dynafs.from_minio.users.archive import ArchiveInvalid, read_archive
from dynafs.from_minio.users.keys import KeyImport
from tests.support.cli.minio_exports import changed
from tests.support.cli.minio_policies import ALL, statement

LONG = "n" * 129
ACCOUNT = {"parent": "bob", "secretKey": "12345678", "status": "on"}


def import_of(folder, **changes):
    return KeyImport(read_archive(changed(folder, **changes)), Spec(), "minio-root")


@pytest.mark.parametrize("effect", ["Allow", "Deny"])
@pytest.mark.parametrize(
    ("policy", "group", "odd"),
    [("p", "", {"Unless": 1}), (LONG, "", {}), ("p", "g", {"Unless": 1}), ("p", LONG, {})],
    ids=["policy", "its name", "policy of a group", "name of the group"],
)
def test_without_a_deny_its_holders_are_skipped_too(tmp_path, effect, policy, group, odd):
    attached = {"group_mappings" if group else "user_mappings": {group or "bob": {"policy": policy}}}
    groups = {group: {"status": "enabled", "members": ["bob"]}} if group else {}
    found = import_of(tmp_path, policies={policy: {"Statement": [statement(effect) | odd]}}, groups=groups, **attached)
    assert found.skipped.keys() & {f"policy {policy}", f"group {group}"}
    for key_id in ("bob", "BOBJOB"):
        assert (key_id in found.skipped, key_id in found.spec.access_keys) == (effect == "Deny", effect == "Allow")
    assert ("bob" in found.spec.groups["staff"].members) == (effect == "Allow")


def test_members_of_a_disabled_group_are_skipped_with_it(tmp_path):
    assert "bob" in import_of(tmp_path, groups={LONG: {"status": "disabled", "members": ["bob"]}}).skipped


def test_an_account_is_skipped_with_its_policy(tmp_path):
    account = ACCOUNT | {"sessionPolicy": {"Statement": [ALL | {"Unless": 1}]}}
    assert [*import_of(tmp_path, svcaccts={"job": account}).skipped] == ["job"]


def test_an_unused_policy_that_cannot_be_carried_is_only_noted(tmp_path):
    found = import_of(tmp_path, policies={LONG: {"Statement": [statement("Deny")]}})
    assert (found.skipped, "is not imported" in str(found.notes[f"policy {LONG}"])) == ({}, True)


@pytest.mark.parametrize("excess", [0, 1])
def test_a_key_beyond_a_limit_is_skipped(tmp_path, excess):
    names = [f"p{number}" for number in range(ATTACHED_MAX + excess)]
    found = import_of(
        tmp_path,
        policies={name: {"Statement": []} for name in names},
        user_mappings={"backup": {"policy": ",".join(names)}},
        groups={f"g{at}": {"status": "enabled", "members": ["viewer"]} for at in range(GROUPS_MAX + excess)},
        svcaccts={f"job{at:04}": ACCOUNT for at in range(ACCOUNTS_MAX - 1 + excess)},
    )
    assert [*found.skipped] == ["backup", "viewer", f"job{ACCOUNTS_MAX - 1}"] * excess


@pytest.mark.parametrize(
    ("statements", "words"),
    [
        ([{"Effect": "Allow", "Action": "admin:*"}], "is an administrator"),
        ([{"Effect": "Allow", "Action": "admin:CreateUser"}], "dynafs key allow bob operate"),
        ([{"Effect": "Allow", "Action": ["admin:ServerInfo", "admin:Prometheus"]}], "gets the permission inspect"),
        ([{"Effect": "Allow", "Action": "admin:GetBucketQuota"}], "dynafs key allow bob inspect"),
        ([{"Effect": "Allow", "Action": "admin:*"}, {"Effect": "Deny", "Action": "admin:Heal"}], "denies an admin"),
    ],
)
def test_each_administrator_is_named(tmp_path, statements, words):
    notes = import_of(tmp_path, policies={"own-folder": {"Statement": statements}}).notes
    assert (words in str(notes["key bob"]), "policy own-folder" in notes) == (True, False)


@pytest.mark.parametrize("depth", [500, 990, 1400, 5000, 50_000])
def test_a_deeply_nested_policy_is_refused(tmp_path, depth):
    policies = json.dumps({"editor": {"Statement": 7}}).replace("7", "[" * depth + "]" * depth)
    try:
        assert "policy editor" in import_of(tmp_path, policies=policies.encode()).skipped
    except ArchiveInvalid as error:
        assert "policies.json" in str(error)  # noqa: PT017


def test_names_in_an_export_are_read_in_any_case(tmp_path):
    own = {"Statement": [statement("Deny")]}
    account = {"PARENT": "bob", "SecretKey": "12345678", "Status": "on", "SessionPolicy": own}
    found = import_of(
        tmp_path,
        svcaccts={"job": account | {"Expiration": "2001-01-01T00:00:00Z"}},
        groups={"off": {"Status": "disabled", "Members": ["bob"]}},
    )
    job = found.spec.access_keys["job"]
    assert ("Deny" in job.policy, job.expires.year, found.spec.groups["off"].members) == (True, 2001, ("bob",))


@pytest.mark.parametrize(("year", "is_never"), [("0001", True), ("1970", True), ("1960", False)])
def test_only_the_two_dates_that_minio_writes_mean_never(tmp_path, year, is_never):
    found = import_of(tmp_path, svcaccts={"job": ACCOUNT | {"expiration": f"{year}-01-01T00:00:00Z"}})
    assert (found.spec.access_keys["job"].expires is None) == is_never


@pytest.mark.parametrize(
    ("table", "name", "entry"),
    [
        ("users", "bob", {"secretKey": "12345678", "status": "enabled"}),
        ("svcaccts", "BOBJOB", ACCOUNT),
        ("groups", "new", {"status": "enabled", "members": ["bob"]}),
        ("user_mappings", "bob", {"policy": "readonly"}),
        ("group_mappings", "staff", {"policy": "readonly"}),
    ],
)
def test_an_unknown_field_skips_the_keys_that_it_might_restrict(tmp_path, table, name, entry):
    assert import_of(tmp_path, **{table: {name: entry | {"onlyFrom": None}}}).skipped == {}
    skipped = import_of(tmp_path, **{table: {name: entry | {"onlyFrom": "10.0.0.0/8"}}}).skipped
    assert ("BOBJOB" in skipped, "viewer" in skipped, "onlyFrom" in str(skipped)) == (True, False, True)


def test_the_files_of_a_volume_are_read_alike():
    credentials = {"SecretKey": "12345678", "Status": "off"}
    documents = {
        (USERS, "off"): {"version": 1, "Credentials": credentials},
        (USERS, "odd"): {"credentials": credentials | {"onlyFrom": "10.0.0.0/8"}},
        (POLICIES, "none"): {"policy": {"statement": [statement("Deny")]}},
    }
    found = KeyImport(archive_of(documents, ()), Spec())
    assert (found.spec.access_keys["off"].disabled, [*found.skipped], [*found.spec.policies]) == (
        True,
        ["odd"],
        ["none"],
    )
