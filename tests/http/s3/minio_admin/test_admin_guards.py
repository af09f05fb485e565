"""Nobody gains a permission through MinIO's admin API, or makes a node derive keys without bounds."""

import asyncio
import threading

import boto3
import pytest

from dynafs.core.access import AccessKey
from dynafs.core.access.records import UserRecord
from dynafs.errors import Overloaded
from dynafs.http.access import permit
from dynafs.http.access.callers import Caller
from dynafs.http.s3.minio_admin import derivations
from dynafs.http.s3.minio_admin.routes import PREFIX, ROUTES
from tests.support.ports import free_port
from tests.support.s3.minio_admin import ROOT, Admin, policy, refused
from tests.support.s3.raw_requests import Raw, signed
from tests.support.s3.servers import SECRET, TOKEN
from tests.support.waiting import until

pytestmark = pytest.mark.usefixtures("no_refusal_delay")
DENIED = (403, "AccessDenied")
OTHER_SECRET = "another-secret-of-the-tests"
OPERATOR = Caller(AccessKey(id="operator", rights=("operate",)), "operator")


@pytest.fixture
def derived(monkeypatch):
    """Return the list of the secrets from which keys are derived."""
    secrets = []
    derive = derivations.derive_key
    monkeypatch.setattr(derivations, "derive_key", lambda secret, salt: secrets.append(secret) or derive(secret, salt))
    return secrets


async def session_of(server, key_id):
    sts = boto3.client("sts", "r", endpoint_url=server.url, aws_access_key_id=key_id, aws_secret_access_key=SECRET)
    role = {"RoleArn": "arn:xxx:xxx:xxx:xxxx", "RoleSessionName": "test"}
    made = (await asyncio.to_thread(sts.assume_role, **role))["Credentials"]
    sts.close()
    return Admin(server.url, made["AccessKeyId"], made["SecretAccessKey"], made["SessionToken"])


@pytest.mark.everyday
async def test_no_route_serves_a_stranger_a_link_or_a_key_without_self_service(server, derived):
    keys = server.cluster.nodes["n1"].services.access_keys
    for name in ROUTES:
        method, route = name.split()
        target = f"{PREFIX}{route}?accessKey=alice"
        body = b"" if method == "GET" else bytes(100)
        requests = [Raw.of(method, server.url + target, body=body), signed("v4", method, target, body=body)]
        statuses = [(await one.send(server.url)).status for one in requests]
        assert statuses == [403, 200 if route == "accountinfo" else 403], name
    await keys.store(UserRecord(id="tester", rights=("operate",)), SECRET)
    for scheme, status in (("v4", 200), ("v4-query", 403)):
        assert (await signed(scheme, "GET", f"{PREFIX}groups").send(server.url)).status == status
    assert (await refused(Admin(server.url, "alice", OTHER_SECRET).user_add("alice", OTHER_SECRET)))[0] == 403
    assert derived == []


async def test_a_user_changes_nothing_but_her_own_secret(root, alice, can):
    wish = {"secretKey": OTHER_SECRET, "status": "enabled", "policy": "readwrite"}
    for call in (
        alice.user_add("tester", OTHER_SECRET),
        alice.user_add("new", OTHER_SECRET),
        alice.attach_policy(["readwrite"], user="alice"),
        alice.policy_add("readonly", policy=policy("s3:*")),
        alice.user_info("tester"),
    ):
        assert await refused(call) == DENIED
    assert (await alice.user_info("alice"))["policyName"] == "readonly"
    await alice.send_sealed("PUT", "add-user", wish, accessKey="alice")
    assert await can("alice", OTHER_SECRET) == "r"


async def test_a_user_reaches_no_account_of_the_root_or_another_user(root, alice):
    for parent in ("admin", "token", "tester"):
        assert await refused(alice.send_sealed("PUT", "add-service-account", {"targetUser": parent})) == DENIED
        assert await refused(alice.list_service_account(parent)) == DENIED
    await root.send_sealed("PUT", "add-service-account", {"targetUser": "tester", "accessKey": "theirs"})
    for call in (
        alice.get_service_account("theirs"),
        alice.update_service_account(access_key="theirs", secret_key=SECRET),
        alice.delete_service_account("theirs"),
    ):
        assert (await refused(call))[0] == 404
    assert (await refused(alice.add_service_account(access_key="tester", secret_key=OTHER_SECRET)))[0] == 400


@pytest.mark.parametrize("parents_policy", ["readwrite", "consoleAdmin"])
async def test_restricted_accounts_and_sessions_manage_nothing(server, root, alice, can, derived, parents_policy):
    await root.policy_set(parents_policy, user="alice")
    limit = policy("s3:GetObject")
    limit["Statement"] += policy("admin:*", resource="")["Statement"]
    await alice.add_service_account(access_key="app", secret_key=SECRET, policy=limit)
    derived.clear()
    for caller in (Admin(server.url, "app"), await session_of(server, "alice")):
        for call in (
            caller.update_service_account(access_key="app", policy=policy("s3:*")),
            caller.add_service_account(),
            caller.user_add("alice", OTHER_SECRET),
            caller.group_add("team", ["alice"]),
        ):
            assert await refused(call) == DENIED
    assert (await can("app"), await can("alice"), derived) == ("r", "rw", [])


async def test_only_all_admin_actions_make_an_operator(root, alice):
    await root.policy_add("some", policy=policy("admin:ListUsers", "admin:CreateUser", resource=""))
    await root.policy_add("deny", policy=policy("admin:Heal", effect="Deny", resource=""))
    for names in ("some", "consoleAdmin,deny"):
        await root.policy_set(names, user="alice")
        assert await refused(alice.user_add("bob", SECRET)) == DENIED
    await root.policy_set("consoleAdmin", user="alice")
    await alice.user_add("bob", SECRET)
    assert (await refused(alice.user_remove("alice")))[0] == 403


async def test_an_operator_takes_over_no_account_root_or_reserved_id(root, alice, can):
    await alice.add_service_account(access_key="app", secret_key=SECRET)
    for key_id in ("app", "admin", "token", "anonymous", "policy:readonly"):
        assert (await refused(root.user_add(key_id, OTHER_SECRET)))[0] in (400, 403)
        for call in (root.user_remove(key_id), root.user_disable(key_id), root.policy_set("readwrite", user=key_id)):
            assert (await refused(call))[0] in (403, 404)
    assert (list(await root.user_list()), await can("app")) == (["alice", "tester"], "r")


@pytest.mark.parametrize("is_revoked", [False, True])
async def test_an_operator_who_is_revoked_while_her_call_waits_sets_nothing(server, monkeypatch, is_revoked):
    services = server.cluster.nodes["n1"].services
    await services.access_keys.store(UserRecord(id="boss", rights=("operate",)), SECRET)
    is_waiting, may_end = threading.Event(), threading.Event()
    derive = derivations.derive_key

    def held(secret, salt):
        is_waiting.set()
        may_end.wait()
        return derive(secret, salt)

    monkeypatch.setattr(derivations, "derive_key", held)
    hook = {"endpoint": "http://127.0.0.1:9"}
    call = asyncio.create_task(Admin(server.url, "boss").config_set("notify_webhook:app", hook))
    try:
        await until(is_waiting.is_set)
        if is_revoked:
            await services.access_keys.revoke("boss")
        monkeypatch.setattr(permit, "RECHECK_S", 0.0)  # as if the call had waited for a second
    finally:
        may_end.set()
    if is_revoked:
        assert (await refused(call))[0] == 403
    else:
        await call
    assert list(await services.targets.all()) == ([] if is_revoked else ["app"])


async def test_a_large_body_costs_no_derivation(alice, derived):
    call = alice.add_service_account(description="x" * 40_000)
    assert (await refused(call), derived) == ((400, "XMinioAdminInvalidArgument"), [])


async def test_what_cannot_be_read_answers_503(make_cluster):
    cluster = make_cluster(count=2, n=2, r=2, w=2, http={"token": TOKEN})
    address = f"127.0.0.1:{free_port()}"
    await cluster.launch("n1", s3={"listen": address})
    await cluster.launch("n2")
    await cluster.wait_connected(TOKEN)
    await cluster.nodes["n1"].services.access_keys.store(ROOT, SECRET)
    root = Admin(f"http://{address}")
    await root.user_add("alice", SECRET)
    await cluster.stop("n2")
    for call in (root.user_info("alice"), root.user_list(), root.policy_remove("none"), root.group_info("none")):
        assert (await refused(call))[0] == 503


async def test_a_crowd_of_users_delays_an_operator_by_one_derivation(monkeypatch):
    order = []
    may_end = threading.Event()
    monkeypatch.setattr(derivations, "derive_key", lambda secret, _: order.append(secret.decode()) or may_end.wait())
    queue = derivations.Derivations()
    callers = [*(Caller(AccessKey(id=name), name) for name in "aaabc"), OPERATOR]
    tasks = [asyncio.create_task(queue.key_of(one, b"")) for one in callers]
    try:
        await until(lambda: order)
        tasks.pop(0).cancel()
    finally:
        may_end.set()
    await asyncio.gather(*tasks)
    assert order == ["a", "operator", "b", "c", "a", "a"]


def test_users_have_limited_places_and_take_none_from_operators(monkeypatch):
    monkeypatch.setattr(derivations, "USER_CALLS_MAX", 1)
    monkeypatch.setattr(derivations, "USERS_CALLS_MAX", 2)
    place = derivations.Derivations().place
    with place(AccessKey(id="a")):
        with pytest.raises(Overloaded), place(AccessKey(id="a")):
            pass
        with place(AccessKey(id="b")), place(OPERATOR.key), pytest.raises(Overloaded), place(AccessKey(id="c")):
            pass
    with place(AccessKey(id="a")):
        pass
