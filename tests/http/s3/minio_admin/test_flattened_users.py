"""Release 1.1.0 has imported users and service accounts as unrelated keys, each with one policy of its own."""

import json

import pytest

from dynafs.core.access.key import DISABLED_UNIX_MS
from dynafs.core.access.records import UserRecord
from tests.support.s3.minio_admin import message, policy
from tests.support.s3.servers import SECRET

pytestmark = pytest.mark.usefixtures("no_refusal_delay")
KEYS = {
    "ann": {"name": "MinIO: user"},
    "ann-ci": {"name": "MinIO: service account of ann", "username": "ann"},
    "ann-off": {"name": "MinIO: off of ann", "username": "ann", "is_disabled": True},
    "ann-old": {"name": "MinIO: old of ann", "username": "ann", "expires_unix_ms": DISABLED_UNIX_MS},
    "bob-ci": {"name": "MinIO: service account of bob", "username": "bob"},
    "laptop": {"name": "Ann's laptop", "username": "ann"},
}


@pytest.fixture
async def keys(server):
    keys = server.cluster.nodes["n1"].services.access_keys
    for key_id, fields in KEYS.items():
        await keys.store(UserRecord(id=key_id, policy=json.dumps(policy("s3:*")), **fields), SECRET)
    return keys


async def test_accounts_stop_return_and_end_with_their_user(keys, root, can):
    for change, hers in (
        (lambda: root.user_disable("ann"), []),
        (lambda: root.user_enable("ann"), ["ann", "ann-ci"]),
        (lambda: root.send_sealed("PUT", "add-user", {"secretKey": SECRET, "status": "disabled"}, accessKey="ann"), []),
        (lambda: root.user_add("ann", SECRET), ["ann", "ann-ci"]),
        (lambda: root.user_remove("ann"), []),
    ):
        await change()
        assert [one for one in KEYS if await can(one)] == [*hers, "bob-ci", "laptop"]


async def test_no_call_claims_to_have_taken_what_an_own_policy_still_gives(keys, root, can):
    assert "dynafs key policy remove ann`" in await message(root.detach_policy(["readwrite"], user="ann"))
    await root.attach_policy(["readwrite"], user="ann")
    await root.group_add("team", ["ann"])
    await root.attach_policy(["readwrite"], group="team")
    for call in (
        root.detach_policy(["readwrite"], user="ann"),
        root.policy_set("readonly", user="ann"),
        root.detach_policy(["readwrite"], group="team"),
        root.group_disable("team"),
        root.group_remove("team", ["ann"]),
    ):
        assert "ann, ann-ci" in await message(call)
    await root.detach_policy(["readonly"], user="alice")

    for key_id in ("ann", "ann-ci", "ann-off", "ann-old"):
        assert f"remove {key_id}`" in await message(root.policy_set("readonly", user="ann"))
        await keys.update(key_id, lambda key: key.with_policy(""))
    await root.detach_policy(["readonly"], user="ann")
    assert (await can("ann"), await can("ann-ci")) == ("", "")
