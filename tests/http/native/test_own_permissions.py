"""What a node tells callers ahead of a change: what they may do, whether they lock themselves out, what is valid."""

import json

import pytest
import pytest_asyncio
from aiohttp import ClientSession

from tests.support.contract.deployment import deploy
from tests.support.contract.policies import document, statement
from tests.support.s3.servers import TOKEN

pytestmark = pytest.mark.asyncio(loop_scope="module")

KEEP = {"X-Dynafs-Keep-Operate": "true"}
READING = document(statement("Allow", "s3:GetObject", "photos/*"))


def on_admin(effect, action):
    return json.dumps({"Statement": [{"Effect": effect, "Action": action}]})


def creating(effect, *buckets):
    return [statement(effect, "s3:CreateBucket", one) for one in buckets]


class Caller:
    def __init__(self, session, token):
        self.session = session
        self.token = token

    async def send(self, method, path, body=None, headers=None):
        headers = {"Authorization": f"Bearer {self.token}", **(headers or {})}
        async with self.session.request(method, f"/v1/{path}", json=body, headers=headers) as response:
            return response.status, json.loads(await response.text() or "null")

    async def __call__(self, *request):
        status, found = await self.send(*request)
        assert status < 300, found
        return found

    async def make(self, path="keys", **fields):
        made = await self("POST", path, fields)
        caller = Caller(self.session, f"{made['key']['id']}.{made['secret']}")
        caller.id = made["key"]["id"]
        return caller

    async def actions(self):
        return set((await self("GET", "session"))["actions"])


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def root(tmp_path_factory):
    async with deploy(tmp_path_factory.mktemp("own"), 1) as running, ClientSession(running.url) as session:
        yield Caller(session, TOKEN)


@pytest.mark.parametrize(("new", "limit", "name", "may"), [
    ({"grants": {"a-*": ["create"]}}, None, "a-1", True),
    ({"grants": {"b-*": ["read", "write"]}}, None, "b-1", False),
    ({"policy": document(*creating("Allow", "*-c?"))}, None, "my-c1", True),
    ({"id": "dora", "policy": document(*creating("Allow", "${aws:username}-*"))}, None, "dora-1", True),
    ({"policy": document(statement("Allow", "s3:*", "e-1/*"))}, None, "e-1", False),
    ({"policies": ["readwrite"]}, None, "f-1", True),
    ({"grants": {"g-*": ["admin"]}, "policy": document(*creating("Deny", "g*"))}, None, "g-1", False),
    ({"policy": document(*creating("Allow", "h-*", "i-*"), *creating("Deny", "h-*"))}, None, "i-1", True),
    ({"grants": {"j-*": ["create"]}}, "*-test", "j-test", True),
    ({"grants": {"k-*": ["create"]}}, "l-*", "l-1", False),
])  # fmt: skip
async def test_the_session_says_whether_some_bucket_can_be_created(root, new, limit, name, may):
    key = await root.make(**new)
    if limit:
        key = await root.make("accounts", parent=key.id, policy=document(*creating("Allow", limit)))
    assert ("s3:CreateBucket" in await key.actions()) == may
    assert ((await key.send("PUT", f"buckets/{name}", {}))[0] < 300) == may


async def test_the_session_follows_a_deny_of_a_part_of_self_service(root):
    await root("PUT", "named-policies/fixed", {"policy": on_admin("Deny", "admin:CreateUser"), "rules": "minio"})
    free, bound = [await root.make(self_service=True, policies=policies) for policies in ([], ["fixed"])]
    assert await free.actions() - await bound.actions() == {"admin:CreateUser"}
    assert (await bound.send("POST", "session/secret", {}))[0] == 403
    assert await (await root.make(rights=["inspect"])).actions() == {"dynafs:Inspect"}


async def test_a_guarded_change_is_refused_whole_if_it_takes_the_senders_operate(root):
    await root("PUT", "named-policies/ruling", {"policy": on_admin("Allow", "admin:*"), "rules": "minio"})
    await root("PUT", "named-policies/barring", {"policy": on_admin("Deny", "admin:ServerInfo"), "rules": "minio"})
    for group, policy in ("rulers", "ruling"), ("barred", "barring"):
        await root("PUT", f"groups/{group}")
        await root("POST", f"groups/{group}/policies", {"attach": [policy]})
    her, peer, newcomer = [await root.make(groups=groups) for groups in (["rulers"], ["rulers"], [])]
    account = await root.make("accounts", parent=her.id)
    of_her = [
        ("POST", "groups/rulers/members", {"add": [newcomer.id], "remove": [peer.id, her.id]}),
        ("POST", "groups/barred/members", {"add": [peer.id, her.id]}),
        ("POST", "groups/rulers/disable", None),
        ("DELETE", "groups/rulers", None),
        ("POST", "groups/rulers/policies", {"detach": ["ruling"]}),
        ("PUT", "named-policies/ruling", {"policy": READING}),
        ("POST", f"keys/{her.id}/policies", {"attach": ["barring"]}),
        ("POST", f"keys/{her.id}/disable", None),
        ("POST", f"keys/{her.id}/expire", {"expires_unix_ms": 1}),
        ("DELETE", f"keys/{her.id}", None),
    ]
    of_account = [
        ("POST", f"accounts/{account.id}", {"is_disabled": True}),
        ("PUT", f"keys/{account.id}/policy", {"policy": READING}),
        ("DELETE", f"accounts/{account.id}", None),
    ]
    before = await root("GET", "spec")
    for caller, requests in (her, of_her), (account, of_her + of_account):
        for request in requests:
            status, found = await caller.send(*request, KEEP)
            assert (status, found["error"]["code"]) == (409, "locks_out"), request
    assert (await her.send(*of_her[0], {"X-Dynafs-Keep-Operate": "yes"}))[0] == 400
    assert await root("GET", "spec") == before

    await her("POST", "groups/rulers/members", {"remove": [peer.id]}, KEEP)
    await her(*of_account[0], KEEP)
    await her("POST", f"keys/{her.id}/allow", {"rights": ["operate"]}, KEEP)
    await her("DELETE", "groups/rulers", None, KEEP)
    denial = ("POST", f"keys/{her.id}/deny", {"rights": ["operate"]})
    assert (await her.send(*denial, KEEP))[0] == 409
    await her(*denial)
    assert await her.actions() == set()


async def test_the_guard_does_not_hinder_a_user_who_is_no_operator(root):
    user = await root.make(self_service=True)
    account = await user.make("accounts")
    await user("DELETE", f"accounts/{account.id}", None, KEEP)


async def test_a_policy_is_valid_exactly_if_it_can_be_saved(root):
    await root.make(id="plain")
    await root.make(id="carried", policies=["readwrite"])
    await root.make("accounts", id="plain-ci", parent="plain")
    await root("PUT", "named-policies/theirs", {"policy": READING, "rules": "minio"})
    await root("POST", "spec", {"buckets": {"photos": {"public_access_block": ["BlockPublicPolicy"]}}})
    allow = statement("Allow", "s3:GetObject", "photos/*")
    texts = [
        READING,
        *(document(allow | {"Principal": one}) for one in ("*", {"AWS": "plain"})),
        document(statement("Allow", "s3:ForceDeleteBucket", "photos")),
    ]
    holders = [
        ({"bucket": "photos"}, "PUT", "buckets/photos/policy", {}),
        *(({"key": one}, "PUT", f"keys/{one}/policy", {}) for one in ("plain", "carried", "plain-ci")),
        *(({"parent": one}, "POST", "accounts", {"parent": one}) for one in ("plain", "carried")),
        ({"named": ""}, "PUT", "named-policies/ours", {}),
        ({"named": "theirs"}, "PUT", "named-policies/theirs", {}),
    ]
    outcomes = set()
    for holder, method, path, body in holders:
        for text in texts:
            problems = (await root("POST", "policies/validate", {"policy": text, **holder}))["problems"]
            is_saved = (await root.send(method, path, {"policy": text, **body}))[0] < 300
            assert is_saved == (not problems), (holder, text, problems)
            outcomes.add(is_saved)
    assert outcomes == {True, False}


async def test_validation_tells_a_user_nothing_about_the_records_of_others(root):
    user, other = [await root.make(self_service=True) for _ in range(2)]
    own, foreign = [await one.make("accounts") for one in (user, other)]
    for holder, status in [
        ({"key": own.id}, 200),
        ({"parent": user.id}, 200),
        ({"key": foreign.id}, 404),
        ({"parent": other.id}, 403),
        ({"named": "readonly"}, 403),
        ({"key": own.id, "parent": user.id}, 400),
    ]:
        assert (await user.send("POST", "policies/validate", {"policy": READING, **holder}))[0] == status, holder
