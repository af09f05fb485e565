"""What the stored settings and users of a server become, and which later changes count."""

import itertools
import json
import time

import msgspec
import pytest

from dynafs.core.access.minio.sealing import derive_key, seal
from dynafs.from_minio.importing.report import Report
from dynafs.from_minio.importing.server_plan import Root, ServerPlan, ServerRecord, is_slow_to_open, stored_origins
from dynafs.from_minio.volume import Volume
from tests.support.minio_config import READ, account, attached, group, policy, sealed, settings, user, volume_with

ROOT = Root("root", "first-password")
NEW_ROOT = Root("root", "second-password")
ANN = user("ann") | attached("users/ann", "readwrite")
PAST = "2024-01-01T00:00:00Z"
FUTURE = "2099-01-01T00:00:00Z"
BEFORE, REVOKED, AFTER = (f"2026-10-01T00:00:00.00000000{digit}Z" for digit in "123")
#: Stores keep such records, so this must never change.
PINNED = {
    "origins": {"opened": "994a8206ccbc1934", "stored": "f9977b4cde22b796"},
    "users": {"opened": "39ef1fcb744d0266", "stored": "5a86c22378b6995c"},
    "expiring": "IEkLBMhHjE8=",
}
OLD_FORM = {
    "version": "33",
    "credential": {"accessKey": ROOT.user, "secretKey": ROOT.password, "status": "enabled"},
    "region": "",
    "worm": "off",
    "storageclass": {"standard": "", "rrs": ""},
    "cache": {"drives": [], "expiry": 90, "maxuse": 80, "exclude": []},
    "kms": {"vault": {"endpoint": "", "key-id": {"name": "", "version": 0}}},
    "notify": {"redis": {"1": {"enable": False, "format": "", "address": "", "key": ""}}},
    "logger": {"console": {"enabled": True}, "http": {"1": {"enabled": False, "endpoint": "https://example.com"}}},
    "compress": {"enabled": False, "extensions": [".txt", ".log"]},
    "openid": {"jwks": {"url": None}},
    "policy": {"opa": {"url": None, "authToken": ""}},
}


@pytest.fixture
def volume_of(tmp_path):
    numbers = itertools.count()
    return lambda files: Volume([volume_with(tmp_path / str(next(numbers)), files)])


@pytest.fixture
def plan_of(volume_of):
    def plan(files, root=ROOT):
        lines = []
        found = ServerPlan(volume_of(files), root, Report(lines.append))
        found.keys = found.users.access_keys
        found.report = "\n".join(lines)
        found.record = msgspec.json.decode(msgspec.json.encode(found.record), type=ServerRecord)
        return found

    return plan


def may_write(plan):
    groups = [one for one in plan.users.groups.values() if "readwrite" in one.policies]
    users = {name for name, key in plan.keys.items() if "readwrite" in (key.policies or ())}
    users |= {name for one in groups for name in one.members}
    return {name for name, key in plan.keys.items() if (key.parent or name) in users}


@pytest.mark.parametrize(
    "files",
    [
        {},
        {"config.json": OLD_FORM},
        settings(api={"cors_allow_origin": "*", "root_access": "on"}, identity_ldap={"enable": "", "server_addr": ""}),
        {"iam/format.json": {"version": 1}, "history/1.kv": b"api requests_max=1"} | ANN,
    ],
)
def test_defaults_are_not_reported(plan_of, files):
    assert plan_of(files).report == ""


@pytest.mark.parametrize(
    ("files", "line"),
    [
        (settings(api={"root_access": "off"}), "not imported: MinIO's setting api root_access=off"),
        (settings(identity_openid={"jwks_url": "SECRET"}), "not imported: MinIO's setting identity_openid:"),
        (settings(identity_ldap={"enable": "off", "server_addr": "SECRET"}), "note: MinIO's setting identity_ldap:"),
        (settings(api={"requests_max": "5"}), "note: MinIO's setting api: is not carried (requests_max)"),
        (settings(api={"strangers": "off"}), "note: MinIO's setting api: is not carried (strangers)"),
        (settings(notify_kafka={"auth_token": "SECRET"}), "note: MinIO's setting notify_kafka: is not carried"),
        (settings(firewall={"enable": "off"}), "note: MinIO's setting firewall: dynafs does not know it"),
        ({"config.json": {"firewall": 7}}, "note: MinIO's setting firewall: dynafs does not know it"),
        ({"config.json": OLD_FORM | {"worm": "on"}}, "not imported: MinIO's setting worm"),
        ({"config.json": OLD_FORM | {"openid": {"jwks": {"url": "SECRET"}}}}, "not imported: MinIO's setting openid"),
        ({"config.json": OLD_FORM | {"policy": {"opa": {"url": "SECRET"}}}}, "not imported: MinIO's setting policy"),
        ({"config.json": {"ldapserverconfig": {"serverAddr": "SECRET"}}}, "not imported: MinIO's setting ldap"),
        ({"config.json": {"credential": {"secretKey": "SECRET"}}}, "note: MinIO's setting credential: is not"),
        ({"config.json": b'{"api":'}, "not imported: MinIO's configuration: .minio.sys/config/config.json is damaged"),
        ({"iam/users/ann/policy.json": "readwrite"}, "note: .minio.sys/config/iam/users/ann/policy.json: dynafs does"),
        ({f"iam/sts/{one}/identity.json": b"SECRET" for one in "ab"}, "note: .minio.sys/config/iam/sts/: temporary"),
        ({"tier-config.bin": b"SECRET"}, "note: .minio.sys/config/tier-config.bin: remote tiers"),
    ],
)
def test_each_other_setting_or_file_gets_one_line_without_its_value(plan_of, files, line):
    (found,) = plan_of(files).report.splitlines()
    assert found.startswith(line)
    assert "SECRET" not in found


@pytest.mark.parametrize(
    ("stored", "carried"),
    [
        ("", None),
        ("https://a.test,*", None),
        ("https://*.b.test,app://c,https://a.test,https://a.test", ["app://c", "https://*.b.test", "https://a.test"]),
        ("https://a.test/, https://b.test,${x}*,", []),
    ],
)
def test_stored_origins_are_never_widened(volume_of, plan_of, stored, carried):
    files = settings(api={"cors_allow_origin": stored})
    assert stored_origins(volume_of(files), ROOT) == carried
    assert plan_of(files).report.count("is left out") == (3 if carried == [] else 0)


def test_what_silo_has_deleted_is_left_out_and_refuses_nobody(plan_of):
    gone = {"deleted": True}
    plan = plan_of(
        ANN
        | user("bob")
        | user("eve")
        | account("job", "root")
        | account("orphan", "root-before")
        | group("staff", "root-before", "ann")
        | attached("users/root-before", "readwrite")
        | attached("users/bob", "readwrite", **gone)
        | attached("users/eve", "old")
        | group("old", "eve", **gone)
        | attached("groups/old", "readwrite")
        | policy("old", {"Statement": [READ["Statement"][0] | {"Action": ["s3:*"]}]}, **gone)
        | {"iam/users/root-before/identity.json": gone, "iam/service-accounts/job/identity.json": gone}
    )
    assert (set(plan.keys), may_write(plan)) == ({"ann", "bob", "eve"}, {"ann"})
    assert "not imported" not in plan.report


@pytest.mark.parametrize(("granted", "counts"), [(BEFORE, False), (REVOKED, False), (AFTER, True), (None, None)])
@pytest.mark.parametrize("way", ["attachment", "membership", "membership of a new group", "attachment of a new group"])
def test_grant_counts_only_if_it_is_later_than_the_revocation(plan_of, way, granted, counts):
    mark = {"revokedBefore": REVOKED}
    of_group = mark if "new group" in way else {}
    files = ANN | user("bob", **({} if of_group else mark))
    files |= account("job", "bob", claims={} if of_group else {"siloParentRevocation": REVOKED})
    if way == "attachment":
        files |= attached("users/bob", "readwrite", updatedAt=granted)
    else:
        joined, attached_at = (granted, AFTER) if way.startswith("membership") else (AFTER, granted)
        files |= group("staff", "bob", memberGrants={"bob": joined}, **of_group)
        files |= attached("groups/staff", "readwrite", updatedAt=attached_at)
    plan = plan_of(files)
    assert may_write(plan) == ({"ann", "bob", "job"} if counts else {"ann"})
    assert set(plan.keys) == ({"ann"} if counts is None else {"ann", "bob", "job"})
    assert plan.report.count("not imported") == (2 if counts is None else 0)


def test_service_account_needs_the_latest_revocation_of_its_parent(plan_of):
    files = user("bob", revokedBefore=REVOKED) | account("first", "bob")
    for name, claim in {"second": BEFORE, "third": REVOKED, "odd": 7}.items():
        files |= account(name, "bob", claims={"siloParentRevocation": claim})
    plan = plan_of(files | user("ann", revokedBefore="0001-01-01T00:00:00Z") | account("job", "ann"))
    assert set(plan.keys) == {"ann", "job", "bob", "third"}
    assert [line[:21] for line in plan.report.splitlines() if line.startswith("not ")] == ["not imported: key odd"]


def test_sealed_files_are_imported_and_outlast_a_new_password_or_form(volume_of, plan_of):
    plain = ANN | settings(api={"cors_allow_origin": "https://a.test"})
    files = sealed(plain, ":".join(ROOT[:2]))
    plan = plan_of(files)
    assert (may_write(plan), stored_origins(volume_of(files), ROOT)) == ({"ann"}, ["https://a.test"])
    assert plan_of(plain, NEW_ROOT).changes_since(plan.record) == ""
    assert plan_of(sealed(plain, ":".join(NEW_ROOT[:2])), NEW_ROOT).changes_since(plan.record) == ""
    for root in (NEW_ROOT, Root()):
        locked_out = plan_of(files, root)
        assert locked_out.report.count("credentials, and") == locked_out.report.count("(or MINIO_ACCESS_KEY") == 2
        assert locked_out.keys == {}
        assert locked_out.changes_since(plan.record) == plan_of(plain).changes_since(locked_out.record) == ""
    assert plan_of(files | user("bob"), NEW_ROOT).changes_since(plan.record)
    assert plan_of(files | sealed(user("ann", "off"), ":".join(ROOT[:2])), NEW_ROOT).changes_since(plan.record)


@pytest.mark.parametrize("first", [b"{", b"\1"])
def test_salt_may_begin_like_another_kind_of_file(plan_of, first):
    salt = first * 32
    key = derive_key(":".join(ROOT[:2]).encode(), salt)
    files = {name: seal(json.dumps(one).encode(), key, salt, bytes(8)) for name, one in ANN.items()}
    assert may_write(plan_of(files)) == {"ann"}


def test_only_many_sealed_files_are_slow_to_open(volume_of):
    many = {name: one for number in range(30) for name, one in user(f"user{number}").items()}
    assert is_slow_to_open(volume_of(dict.fromkeys(many, bytes(80))))
    assert not is_slow_to_open(volume_of(many | dict.fromkeys(ANN, bytes(80))))


LASTING = (
    ANN | policy("read") | group("staff", "ann") | account("job", "ann", READ) | account("late", "ann", READ, FUTURE)
)
CLEANED_UP = (
    account("early", "ann", expiration=PAST)
    | attached("sts-users/ann", "read")
    | attached("groups/staff", "")
    | {"iam/sts/temporary/identity.json": {}}
)


def test_what_a_start_of_minio_deletes_or_rewrites_is_no_change(plan_of):
    record = plan_of(LASTING | CLEANED_UP | {"config.json": OLD_FORM, "iam/policies/read/policy.json": READ}).record
    rewritten = user("ann", "enabled", updatedAt=AFTER) | account("job", "ann", READ, claims={"accessKey": "job"})
    assert plan_of(LASTING | rewritten | settings(api={"cors_allow_origin": "*"})).changes_since(record) == ""


def test_each_real_change_has_its_own_text_which_stays_when_an_account_expires(plan_of):
    record = plan_of(LASTING | CLEANED_UP).record
    changes = [
        user("bob"),
        user("ann", "off"),
        attached("users/ann", "read"),
        group("staff"),
        policy("read", {"Statement": []}),
        account("job", "ann"),
        account("job", "ann", READ, PAST),
        account("late", "ann", None, FUTURE),
        account("late", "ann", READ, PAST),
        account("early", "ann", expiration=FUTURE),
        {"iam/service-accounts/late/identity.json": {"deleted": True}},
        settings(api={"cors_allow_origin": "https://a.test"}),
    ]
    texts = [plan_of(LASTING | CLEANED_UP | one).changes_since(record) for one in changes]
    assert len({"", *texts}) == len(changes) + 1
    assert [plan_of(LASTING | one).changes_since(record) for one in changes] == texts
    in_a_century_ns = time.time_ns() + 100 * 365 * 86_400 * 10**9
    without_late = {name: one for name, one in LASTING.items() if "/late/" not in name}
    assert plan_of(without_late | changes[0]).record.changes_since(record, in_a_century_ns) == texts[0]
    assert plan_of(without_late).record.changes_since(record, in_a_century_ns) == ""


def test_record_is_what_stores_have_kept_and_grows_only_with_expiring_accounts(plan_of):
    assert msgspec.to_builtins(plan_of(LASTING).record) == PINNED
    more = {name: one for number in range(50) for name, one in user(f"user{number}").items()}
    assert len(msgspec.json.encode(plan_of(LASTING | more).record)) == len(msgspec.json.encode(PINNED))
