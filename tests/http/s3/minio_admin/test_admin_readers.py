"""MinIO's read-only admin actions give `inspect`, but show no names that MinIO has kept from their holder."""

import pytest

from tests.support.native.access import bearer
from tests.support.s3.minio_admin import Admin, policy, refused
from tests.support.s3.servers import SECRET

pytestmark = pytest.mark.usefixtures("no_refusal_delay")
CLUSTER = ["v1/status"]
BUCKETS = [*CLUSTER, "metrics", "v1/space"]
OBJECTS = [*BUCKETS, "v1/explain/own/k"]


@pytest.fixture
def shown(server, session):
    async def shown(key_id="alice"):
        found = []
        for path in (*OBJECTS, "v1/keys", "v1/files/own/k"):
            async with session.get(f"{server.cluster.url()}/{path}", headers=bearer(f"{key_id}.{SECRET}")) as response:
                assert response.status in (200, 403)
                found += [path] * (response.status == 200)
        return found

    return shown


async def give(root, *actions, **fields):
    document = policy(*(f"admin:{one}" for one in actions), resource="")
    document["Statement"][0] |= fields
    await root.policy_add("reader", policy=document)
    await root.policy_set("reader", user="alice")


async def test_each_action_shows_what_it_has_shown_in_minio(server, root, alice, shown):
    await give(root, "ServerInfo", Condition={"Bool": {"aws:SecureTransport": "true"}})
    assert await shown() == []
    await give(root, "ListUsers")
    assert await shown() == []
    await give(root, "ServerInfo", "Prometheus")
    assert (await shown(), [*(await alice.get_data_usage_info())["bucketsSizes"]]) == (BUCKETS, ["own"])
    await give(root, "ServerInfo")
    assert (await shown(), (await alice.info())["mode"]) == (CLUSTER, "online")
    for call in (alice.get_data_usage_info(), alice.bucket_quota_get("own"), alice.user_list()):
        assert (await refused(call))[0] == 403
    await server.cluster.nodes["n1"].services.access_keys.update("alice", lambda key: key.with_rights(("inspect",)))
    assert await shown() == OBJECTS


async def test_accounts_groups_and_denies_follow(server, root, alice, shown):
    await give(root, "ServerInfo")
    await alice.add_service_account(access_key="whole", secret_key=SECRET)
    await alice.add_service_account(access_key="narrow", secret_key=SECRET, policy=policy("s3:PutObject"))
    assert (await shown("whole"), await shown("narrow")) == (CLUSTER, [])
    await root.policy_set("", user="alice")
    await root.group_add("team", ["alice"])
    await root.policy_set("diagnostics", group="team")
    assert await shown() == OBJECTS
    assert (await refused(Admin(server.url, "alice").service_restart()))[0] == 403
    await root.policy_add("deny", policy=policy("admin:Prometheus", effect="Deny", resource=""))
    await root.policy_set("deny", user="alice")
    assert await shown() == []
    await root.policy_set("", user="alice")
    await root.group_disable("team")
    assert await shown() == []
