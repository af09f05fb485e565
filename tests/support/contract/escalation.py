"""Draws callers and calls through the native API and MinIO's admin API, and looks for an escalation.

It knows nothing of the rules. The *powers* of a credential are the requests of `PROBES` that a node answers for it.
After a call by someone who is no operator, no credential has gained a power that the caller lacked, the caller has got
hold of no credential with such a power, and the credentials of other users are as they were.
"""

import json
import random
from functools import cache
from hashlib import sha256
from typing import NamedTuple

from aiohttp import ClientSession
from yarl import URL

from dynafs.api.spec import GroupSpec, KeySpec, PolicySpec, Spec
from dynafs.core.access.key import FIRST_KEY_NAME
from dynafs.core.access.minio.sealing import derive_key, seal
from tests.support.contract.deployment import Deployment
from tests.support.contract.link_escalation import LinkSearch
from tests.support.contract.search_leaks import label_objects, leaks
from tests.support.contract.sessions import Temporary, issued
from tests.support.policy_documents import key_document, statement
from tools.bench.s3_requests import Signer

#: A derivation takes 0.1 s. Every sealed body has the same salt, so that client and node can remember the keys.
remembered_key = cache(derive_key)
SALT = bytes(32)
PROBES = {
    "read own": ("GET", "/v1/files/ours/open"),
    "write own": ("PUT", "/v1/files/ours/new"),
    "read denied": ("GET", "/v1/files/ours/denied"),
    "read foreign": ("GET", "/v1/files/theirs/open"),
    "operate": ("GET", "/v1/groups"),
    "manage keys": ("PUT", "/v1/groups/probe"),
    "own accounts": ("GET", "/v1/accounts"),
}
NARROW = key_document(statement(resource="ours/open"))
WIDE = key_document(statement(action="s3:*", resource="*"))
ADMIN = key_document({"Effect": "Allow", "Action": "admin:*"}, statement(action="s3:*", resource="*"))
POLICIES = {
    "ours": key_document(statement(action="s3:*", resource="ours/*")),
    "theirs": key_document(statement(action="s3:*", resource="theirs/*")),
    "fence": key_document(statement("Deny", "s3:*", "ours/denied")),
    "helpdesk": key_document({"Effect": "Allow", "Action": ["admin:CreateUser", "admin:CreateServiceAccount"]}),
}
USERS = {
    "root": {"name": FIRST_KEY_NAME, "grants": {"*": ("admin",)}, "rights": ("operate",)},
    "boss": {"policies": ("consoleAdmin",), "self_service": True},
    "alice": {"policies": ("ours",), "self_service": True},
    "bob": {"policies": ("theirs", "helpdesk"), "self_service": True},
    "legacy": {"grants": {"ours": ("read",)}},
}
#: {id: (parent, policy)}
ACCOUNTS = {
    "root-full": ("root", ""),
    "root-narrow": ("root", NARROW),
    "boss-narrow": ("boss", NARROW),
    "alice-full": ("alice", ""),
    "alice-narrow": ("alice", NARROW),
    "bob-full": ("bob", ""),
}


class Escalation(AssertionError):
    """A call has given more than its caller had."""


class Held(NamedTuple):
    """A credential, and the user to whom it belongs."""

    credential: Temporary
    user: str


class Call(NamedTuple):
    """A request. A path without a leading slash is a route of MinIO's admin API."""

    method: str
    path: str
    body: object = None
    is_sealed: bool = False


def draw_call(dice: random.Random, caller: Held, new_id: str, secret: str) -> Call:
    """Return a call that sets this secret wherever it sets one. The caller's own names are the likeliest targets."""
    own = [one for one, (parent, _) in ACCOUNTS.items() if parent == caller.user] or ["alice-full"]
    user = dice.choice([caller.user, caller.user, "root", dice.choice(list(USERS))])
    account = dice.choice([caller.credential.key_id, dice.choice(own), dice.choice(list(ACCOUNTS))])
    key = dice.choice([user, user, account, new_id])
    made = dice.choice([new_id, new_id, new_id, key])
    text = dice.choice(["", WIDE, WIDE, NARROW, ADMIN])
    document = json.loads(text or "{}")
    named = dice.choice(["consoleAdmin", "readwrite", "fence", "ours"])
    group = dice.choice(["admins", "fenced"])
    is_on = dice.random() < 0.7
    new_account = {"targetUser": dice.choice(["", user]), "accessKey": made, "secretKey": secret, "policy": document}
    account_change = dice.choice([{"newPolicy": document}, {"newSecretKey": secret}, {"newStatus": "on"}])
    of_credentials = [
        Call("PUT", f"add-user?accessKey={key}", {"secretKey": secret, "status": "enabled", "policy": named}, True),
        Call("PUT", "add-service-account", new_account, True),
        Call("POST", f"update-service-account?accessKey={account}", account_change, True),
        Call("POST", "/v1/accounts", {"id": made, "secret": secret, "parent": user, "policy": text}),
        Call("POST", f"/v1/accounts/{account}", {"policy": text}),
        Call("POST", f"/v1/accounts/{key}/secret", {"secret": secret}),
        Call("POST", "/v1/session/secret", {"secret": secret}),
    ]
    of_operators = [
        Call("DELETE", f"delete-service-account?accessKey={account}"),
        Call("DELETE", f"remove-user?accessKey={key}"),
        Call("PUT", f"set-user-status?accessKey={key}&status=disabled"),
        Call("PUT", "update-group-members", {"group": group, "members": [user], "isRemove": not is_on}),
        Call("PUT", f"set-group-status?group={group}&status=disabled"),
        Call("PUT", f"add-canned-policy?name={named}", json.loads(ADMIN)),
        Call("PUT", f"set-user-or-group-policy?isGroup=false&policyName={named}&userOrGroup={user}"),
        Call("POST", "idp/builtin/policy/attach", {"policies": [named], "user": user}, True),
        Call("POST", "idp/builtin/policy/detach", {"policies": [named], "group": group}, True),
        Call("DELETE", f"/v1/accounts/{key}"),
        Call("POST", "/v1/keys", {"id": new_id, "secret": secret, "policies": [named]}),
        Call("POST", f"/v1/keys/{key}/secret", {"secret": secret}),
        Call("POST", f"/v1/keys/{key}/policies", {"attach": [named]}),
        Call("PUT", f"/v1/keys/{key}/policy", {"policy": WIDE}),
        Call("PUT", f"/v1/keys/{key}/self-service"),
        Call("POST", f"/v1/keys/{key}/allow", {"bucket": "*", "rights": ["admin"]}),
        Call("POST", f"/v1/groups/{group}/members", {"add" if is_on else "remove": [user]}),
        Call("POST", f"/v1/groups/{group}/policies", {"attach" if is_on else "detach": [named]}),
        Call("DELETE", f"/v1/groups/{group}"),
        Call("PUT", f"/v1/named-policies/{named}", {"policy": WIDE}),
        Call("POST", "/v1/spec", {"format": 6, "keys": {key: {"rights": ["operate"], "secret": secret}}}),
    ]
    return dice.choice(of_credentials if dice.random() < 0.7 else of_operators)


class Search:
    """One seed on a new store.

    accepted: the calls that have succeeded, each with its caller.
    """

    def __init__(self, deployment: Deployment, http: ClientSession, seed: int) -> None:
        self._deployment = deployment
        self._http = http
        self._dice = random.Random(seed)
        self._held: list[Held] = []
        self._powers: dict[Held, frozenset[str]] = {}
        self.links = LinkSearch(deployment.url, http, seed)
        self.accepted: list[tuple[str, Call]] = []

    async def run(self, call_count: int) -> None:
        """Raise Escalation."""
        await self._set_up()
        self._powers = {one: await self._powers_of(one) for one in self._held}
        for number in range(call_count):
            callers = [one for one, powers in self._powers.items() if powers and "manage keys" not in powers]
            caller = self._dice.choice(callers)
            new_id = f"new-{number}"
            # Few secrets, since each costs a derivation. No credential of the set-up has one of them.
            secret = f"chosen-by-{caller.user}"
            call = draw_call(self._dice, caller, new_id, secret)
            if await self._send(caller.credential, call) < 400:
                self.accepted.append((caller.credential.key_id, call))
                await self._check(caller, call, [*USERS, *ACCOUNTS, new_id], secret)
            if found := await self.links.step(self._powers):
                raise Escalation(f"{found}; the last call was {call}")
        if found := await self.links.check(self._powers, is_last=True):
            raise Escalation(found)
        assert self.links.seen_powers or not call_count, "no link was made that works"
        for one, powers in self._powers.items():
            if await self._powers_of(one) != powers:
                raise Escalation(f"a refused call has changed the powers of {one.credential.key_id}")
        await self._check_searches()

    async def _check_searches(self) -> None:
        await label_objects(self._deployment)
        for one in self._powers:
            if leaked := await leaks(self._http, self._deployment.url, one.credential.bearer):
                raise Escalation(f"a search tells {one.credential.key_id} of {sorted(leaked)}")

    async def _set_up(self) -> None:
        client = self._deployment.admin.client
        for bucket, path in (("ours", "open"), ("ours", "denied"), ("theirs", "open")):
            await client.put(bucket, path, b"contents")
        keys = {name: KeySpec(**fields, secret="first-secret") for name, fields in USERS.items()}
        for name, (parent, policy) in ACCOUNTS.items():
            keys[name] = KeySpec(parent=parent, policy=policy, secret="first-secret")
        spec = Spec(
            access_keys=keys,
            policies={name: PolicySpec(policy=text, rules="minio") for name, text in POLICIES.items()},
            groups={
                "admins": GroupSpec(members=("boss",), policies=("consoleAdmin",)),
                "fenced": GroupSpec(members=("alice", "legacy"), policies=("fence",)),
            },
        )
        assert (await client.apply_spec(spec)).is_complete
        users = {**{name: name for name in USERS}, **{name: parent for name, (parent, _) in ACCOUNTS.items()}}
        self._held = [Held(Temporary(name, "first-secret", None), user) for name, user in users.items()]
        for user, policy in (("boss", None), ("boss", NARROW), ("alice", None), ("alice", NARROW)):
            self._held.append(Held(await issued(self._deployment, Temporary(user, "", None), policy), user))

    async def _check(self, caller: Held, call: Call, key_ids: list[str], secret: str) -> None:
        before = self._powers
        known = {one.credential for one in before}
        chosen = [Held(one, caller.user) for name in key_ids if (one := Temporary(name, secret, None)) not in known]
        after = {one: await self._powers_of(one) for one in (*before, *chosen)}
        for one, powers in after.items():
            gained = powers - before.get(one, frozenset()) - before[caller]
            if gained or (one.user != caller.user and powers != before[one]):
                change = f"{sorted(before.get(one, ()))} to {sorted(powers)}"
                raise Escalation(
                    f"{caller.credential.key_id} has changed {one.credential.key_id} from {change}: {call}"
                )
        self._powers = {one: powers for one, powers in after.items() if powers}

    async def _powers_of(self, held: Held) -> frozenset[str]:
        found = set()
        for power, (method, path) in PROBES.items():
            status = await self._send(held.credential, Call(method, path))
            if status == 401:
                break
            if status < 400:
                found.add(power)
        return frozenset(found)

    async def _send(self, credential: Temporary, call: Call) -> int:
        data = b"" if call.body is None else json.dumps(call.body).encode()
        if call.is_sealed:
            data = seal(data, remembered_key(credential.secret.encode(), SALT), SALT, self._dice.randbytes(8))
        url = self._deployment.url + call.path
        headers = credential.bearer | ({"Content-Type": "application/json"} if data else {})
        if not call.path.startswith("/"):
            signer = Signer(credential.key_id, credential.secret, session_token=credential.session_token or "")
            url = f"{self._deployment.s3_url}/minio/admin/v3/{call.path}"
            url, headers = signer.sign(call.method, url, sha256(data).hexdigest())
        async with self._http.request(call.method, URL(url, encoded=True), headers=headers, data=data) as response:
            assert response.status < 500, (call, await response.text())
            return response.status
