"""No spelling, unknown field, empty value or odd date gives a key more than was meant."""

import pytest

from tests.support.s3.minio_admin import policy, refused
from tests.support.s3.servers import SECRET

pytestmark = pytest.mark.usefixtures("no_refusal_delay")
INVALID = 400, "XMinioAdminInvalidArgument"
READ = policy("s3:GetObject")
APP = {"accessKey": "app", "secretKey": SECRET}


@pytest.fixture(autouse=True)
async def alice_may_write(root):
    await root.policy_set("readwrite", user="alice")


async def test_names_are_read_in_any_case(root, alice, can):
    await alice.send_sealed("PUT", "add-service-account", {"ACCESSKEY": "app", "SecretKey": SECRET, "Policy": READ})
    assert await can("app") == "r"
    await alice.send_sealed("POST", "update-service-account", {"NewStatus": "off"}, accessKey="app")
    assert await can("app") == ""
    await root.group_add("team", ["alice"])
    await root.send("PUT", "update-group-members", b'{"Group": "team", "MEMBERS": ["alice"], "IsRemove": true}')
    assert (await root.group_info("team"))["members"] == []
    await root.send("PUT", "set-bucket-quota", b'{"Quota": 1000}', bucket="own")
    assert (await root.bucket_quota_get("own"))["quota"] == 1000
    await root.send_sealed("POST", "idp/builtin/policy/detach", {"Policies": ["readwrite"], "User": "alice"})
    assert await can("alice") == ""


async def test_a_field_that_might_restrict_is_refused(root, alice, can):
    for fields in (
        {"sessionPolicy": READ},
        {"enabled": False},
        {"policy": READ, "Policy": None},
        {"expiration": "1960-01-01T00:00:00Z"},
    ):
        assert await refused(alice.send_sealed("PUT", "add-service-account", APP | fields)) == INVALID
    assert await can("app") == ""
    assert await refused(root.send("PUT", "set-bucket-quota", b'{"objects": 5}', bucket="own")) == INVALID


async def test_what_clients_send_is_accepted(root, alice, can):
    fields = {"status": "enabled", "comment": "old", "expiration": "0001-01-01T00:00:00Z", "newer": None}
    await alice.send_sealed("PUT", "add-service-account", APP | fields)
    await alice.update_service_account(access_key="app", expiration="1970-01-01T00:00:00Z")
    assert (await can("app"), (await alice.get_service_account("app"))["description"]) == ("rw", "old")
    await alice.add_service_account(access_key="idle", secret_key=SECRET, status="off")
    assert await can("idle") == ""
    for status, permissions in (("", "rw"), ("disabled", ""), ("", "")):
        body = f'{{"group": "team", "members": ["alice"], "groupStatus": "{status}", "isRemove": false}}'
        await root.send("PUT", "update-group-members", body.encode())
        assert await can("alice") == permissions


@pytest.mark.parametrize("status", [{"status": ""}, {}])
async def test_an_empty_status_enables_nobody(root, alice, can, status):
    await alice.send_sealed("PUT", "add-user", {"secretKey": SECRET, **status}, accessKey="alice")
    assert await can("alice") == "rw"
    await root.user_disable("alice")
    await root.send_sealed("PUT", "add-user", {"secretKey": SECRET, **status}, accessKey="alice")
    assert await can("alice") == ""
    await root.user_add("alice", SECRET)
    assert await can("alice") == "rw"
