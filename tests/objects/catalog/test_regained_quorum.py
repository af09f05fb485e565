"""What a node has read without a quorum must not outlast the quorum's return."""

import pytest

from dynafs.core.access import AccessKey, Action
from dynafs.core.access.records import UserRecord
from dynafs.core.files.quota import Quota
from dynafs.errors import ReadQuorumLost
from dynafs.objects.catalog import access_keys, policies, quotas
from tests.support.lost_nodes import request
from tests.support.policy_documents import document, key_document, statement

SECRET = "a-secret-of-a-client"


@pytest.fixture(autouse=True)
def lasting_caches(monkeypatch):
    """On a busy machine, an entry could otherwise expire before the test has met it."""
    monkeypatch.setattr(access_keys, "LIFETIME_S", 600)
    monkeypatch.setattr(policies, "LIFETIME_S", 600)
    monkeypatch.setattr(quotas, "QUOTA_LIFETIME_S", 600)


def login(key_id):
    return {"Authorization": f"Bearer {key_id}.{SECRET}"}


async def test_node_that_starts_first_after_a_power_cut_follows_what_it_has_missed(cluster):
    app = AccessKey(id="app")
    n1 = cluster.nodes["n1"].services
    await n1.access_keys.store(UserRecord(id="stolen", grants={"*": ("admin",)}), SECRET)
    await n1.buckets.find_or_make("demo")
    await n1.bucket_policies.replace("demo", document(statement(resource="*")))
    await cluster.stop("n1")
    n2 = cluster.nodes["n2"].services
    await n2.access_keys.revoke("stolen")
    await n2.quotas.set("demo", Quota(size_bytes_max=1))
    await cluster.stop()

    await cluster.start("n1")
    n1 = cluster.nodes["n1"].services
    assert (await request(cluster, "n1", "/v1/session", headers=login("stolen")))[0] == 200
    assert (await n1.quotas.find("demo")).is_unlimited
    with pytest.raises(ReadQuorumLost):
        await n1.authorize(app, Action.GET_FILE, "demo", "f")

    await cluster.start("n2", "n3")
    with_revoked_key, _ = await request(cluster, "n1", "/v1/files/other/f", "PUT", data=b"x", headers=login("stolen"))
    _, beyond_quota = await request(cluster, "n1", "/v1/files/demo/f", "PUT", data=b"too large")
    rules = await n1.bucket_policies.find("demo")
    assert (with_revoked_key, b"quota_exceeded" in beyond_quota, rules.read_error) == (401, True, None)


CHANGES = (
    ("POST", "/v1/keys", {"json": {"id": "heir", "rights": ["operate"]}}),
    ("POST", "/v1/spec", {"json": {"keys": {"heir": {"secret": SECRET, "rights": ["operate"]}}}}),
    ("POST", "/v1/keys/app/allow", {"json": {"rights": ["operate"]}}),
    ("POST", "/v1/keys/app/deny", {"json": {"rights": ["inspect"]}}),
    ("POST", "/v1/keys/app/secret", {"json": {}}),
    ("POST", "/v1/keys/app/reissue", {"json": {}}),
    ("POST", "/v1/keys/app/expire", {"json": {"expires_unix_ms": 1}}),
    ("DELETE", "/v1/keys/app/sessions", {}),
    ("PUT", "/v1/keys/app/policy", {"json": {"policy": key_document(statement())}}),
    ("DELETE", "/v1/keys/app/policy", {}),
    ("DELETE", "/v1/keys/app", {}),
)


async def test_former_operator_changes_no_key_through_a_node_that_has_cached_it(cluster, monkeypatch):
    monkeypatch.setattr("dynafs.http.access.audit.WRONG_KEY_DELAY_S", 0)
    keys = cluster.nodes["n1"].services.access_keys
    await keys.store(UserRecord(id="app", rights=("inspect",)), SECRET)
    before = await keys.show("app")
    other_ends = (
        (lambda key_id: keys.set_secret(key_id, "another-long-secret"), 401),
        (lambda key_id: keys.store(UserRecord(id=key_id, rights=("operate",), expires_unix_ms=1), SECRET), 401),
        (lambda key_id: keys.change(key_id, lambda key: key.without_rights(("operate",))), 403),
    )
    cases = [(keys.revoke, 401, change) for change in CHANGES] + [(*end, CHANGES[0]) for end in other_ends]
    for number, (end, wanted, (method, path, body)) in enumerate(cases):
        key_id = f"operator-{number}"
        await keys.store(UserRecord(id=key_id, rights=("operate",)), SECRET)
        assert (await request(cluster, "n2", "/v1/keys/app", headers=login(key_id)))[0] == 200
        await end(key_id)
        status, text = await request(cluster, "n2", path, method, headers=login(key_id), **body)
        assert status == wanted, (path, text)
    assert await keys.show("app") == before
    assert "heir" not in await keys.stamps()
