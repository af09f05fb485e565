"""No call gives a credential more than its caller has, and the search for such a call finds the known kinds."""

import json

import pytest
from aiohttp import ClientSession

from dynafs.core.access.derived import DerivedKey
from dynafs.core.access.key import ROOT_KEY
from dynafs.http.native import search as search_routes
from dynafs.http.s3.minio_admin import derivations, endpoint, routes
from dynafs.objects.catalog.links import Links
from dynafs.objects.teams.accounts import Accounts
from tests.support.contract.deployment import deploy
from tests.support.contract.escalation import Escalation, Search, remembered_key

CALL_COUNT = 250


@pytest.fixture
async def search(tmp_path, monkeypatch):
    """Return a function that runs a seed."""
    monkeypatch.setattr("dynafs.http.access.audit.WRONG_KEY_DELAY_S", 0)
    monkeypatch.setattr(derivations, "derive_key", remembered_key)
    async with deploy(tmp_path, 1) as deployment, ClientSession() as http:

        async def run(seed, call_count=CALL_COUNT):
            found = Search(deployment, http, seed)
            await found.run(call_count)
            return found.accepted

        yield run


@pytest.mark.parametrize("seed", range(4))
async def test_no_drawn_call_escalates(search, seed):
    accepted = await search(seed)
    assert {call.path.startswith("/") for _, call in accepted} == {True, False}


def policy_with_own_secret(monkeypatch):
    route = routes.ROUTES["PUT add-user"]

    async def add_user(call):
        await route.answer(call)
        await call.services.teams.change_policies(call.key.id, attach=[json.loads(call.data)["policy"]])

    monkeypatch.setitem(routes.ROUTES, "PUT add-user", route._replace(answer=add_user))


def as_operator(monkeypatch, method, is_mistaken):
    """Let a method of `Accounts` take some callers for an operator."""
    original = getattr(Accounts, method)

    async def planted(self, caller, target, *others):
        return await original(self, ROOT_KEY if is_mistaken(caller, target) else caller, target, *others)

    monkeypatch.setattr(Accounts, method, planted)


def account_edits_itself(monkeypatch):
    as_operator(monkeypatch, "change", lambda caller, account_id: caller.own_id == account_id != caller.id)


def restricted_credential_makes_an_account(monkeypatch):
    as_operator(monkeypatch, "create", lambda caller, user: isinstance(caller, DerivedKey) and caller.id == user)
    check = endpoint.check_authority
    monkeypatch.setattr(
        endpoint, "check_authority", lambda key, *rest: isinstance(key, DerivedKey) or check(key, *rest)
    )


def account_for_the_root(monkeypatch):
    as_operator(monkeypatch, "create", lambda caller, user: caller.self_service and user == "root")


def link_acts_as_the_root(monkeypatch):
    async def standing(_, link):
        return ROOT_KEY, ""

    monkeypatch.setattr(Links, "standing", standing)


def link_outlives_its_secret(monkeypatch):
    monkeypatch.setattr(Links, "_binding_of", lambda *_: b"")


def anyone_revokes_a_link(monkeypatch):
    monkeypatch.setattr("dynafs.http.native.links.managing.is_maker", lambda *_: True)


@pytest.mark.parametrize("plant", [link_acts_as_the_root, link_outlives_its_secret, anyone_revokes_a_link])
async def test_planted_escalation_of_a_link_is_found(search, monkeypatch, plant):
    plant(monkeypatch)
    with pytest.raises(Escalation, match="a link of"):
        await search(0)


@pytest.mark.parametrize(
    "plant",
    [policy_with_own_secret, account_edits_itself, restricted_credential_makes_an_account, account_for_the_root],
)
async def test_planted_escalation_is_found(search, monkeypatch, plant):
    plant(monkeypatch)
    with pytest.raises(Escalation):
        await search(0)


async def test_a_search_that_ignores_a_deny_is_found(search, monkeypatch):
    async def reads_all(*_):
        return True

    monkeypatch.setattr(search_routes, "_reads_all", reads_all)
    with pytest.raises(Escalation, match="a search tells"):
        await search(0, call_count=0)
