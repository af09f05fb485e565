"""Who may change which service account, also while the caller loses its key."""

import asyncio

import pytest
from msgspec.structs import replace

from dynafs.core.access.key import ROOT_KEY
from dynafs.core.access.records import AnonymousRecord, UserRecord
from dynafs.core.access.teams import records
from dynafs.errors import Forbidden, KeyExists, NotFound, ReadQuorumLost, RequestInvalid, Unauthorized
from dynafs.objects.teams.accounts import AccountTerms
from tests.support.overtaking import overtake, precede
from tests.support.policy_documents import key_document, statement
from tests.support.team_nodes import SECRET, in_office, reads
from tests.support.team_records import admin_statement, minio_document

NEW_SECRET = "another secret of a client"


def calls_on_account(node, caller, account_id):
    accounts = node.accounts
    return [
        lambda: accounts.show(caller, account_id),
        lambda: accounts.change(caller, account_id, AccountTerms(secret=NEW_SECRET)),
        lambda: accounts.remove(caller, account_id),
    ]


def calls_on_user(node, caller, user_id):
    return [lambda: node.accounts.of(caller, user_id), lambda: node.accounts.create(caller, user_id, AccountTerms())]


def own_calls(node, caller):
    """Return the calls in the order of `CHORES`."""
    calls = [*calls_on_user(node, caller, "ann"), *calls_on_account(node, caller, "ann-robot")]
    return [*calls, lambda: node.accounts.set_own_secret(caller, NEW_SECRET)]


CHORES = (
    "ListServiceAccounts CreateServiceAccount ListServiceAccounts UpdateServiceAccount RemoveServiceAccount CreateUser"
)


async def check_refused(node, error, calls):
    before = await node.key_records.all()
    for call in calls:
        with pytest.raises(error):
            await call()
    assert await node.key_records.all() == before


@in_office
async def test_user_reaches_only_her_own_accounts_and_an_operator_all(office):
    n1 = office.n1
    ann = await office.caller("ann")
    await check_refused(n1, Forbidden, calls_on_user(n1, ann, "bob"))
    for other in ("bob-robot", "bob", "ann", "nobody", "group:staff"):
        await check_refused(n1, NotFound, calls_on_account(n1, ann, other))
    await check_refused(n1, NotFound, calls_on_account(n1, ROOT_KEY, "bob"))
    await check_refused(n1, Forbidden, own_calls(n1, await office.caller("ann-robot")))
    await check_refused(n1, KeyExists, [lambda: n1.accounts.create(ann, "ann", AccountTerms(), "bob")])
    for call in (*own_calls(n1, ann), *calls_on_account(n1, ROOT_KEY, "bob-robot")):
        await call()
    assert await n1.key_records.read_many(["ann-robot", "bob-robot"]) == []
    assert len((await n1.access_keys.show("ann")).accounts) == 1
    assert (await n1.access_keys.find("ann")).secret == NEW_SECRET


@pytest.mark.parametrize("chore", sorted(set(CHORES.split())))
@in_office
async def test_deny_of_one_chore_stops_only_its_calls_and_no_listing_or_removal(office, chore):
    n1 = office.n1
    await n1.teams.put_policy("p", minio_document(admin_statement("Deny", f"admin:{chore}")), from_minio=True)
    await n1.teams.change_policies("ann", attach=["p"])
    for name, call in zip(CHORES.split(), own_calls(n1, await office.caller("ann")), strict=True):
        is_stopped = name == chore and not name.startswith(("List", "Remove"))
        await (check_refused(n1, Forbidden, [call]) if is_stopped else call())


LOSSES = {
    "revoked": (lambda node: node.access_keys.revoke("ann"), Unauthorized),
    "disabled": (lambda node: node.teams.set_disabled("ann", is_disabled=True), Unauthorized),
    "new secret": (lambda node: node.access_keys.set_secret("ann", "set by an operator"), Unauthorized),
    "no self-service": (
        lambda node: node.access_keys.update("ann", lambda key: replace(key, self_service=False)),
        Forbidden,
    ),
}


@pytest.mark.parametrize("loss", LOSSES)
@in_office
async def test_cached_key_that_has_lost_its_authority_changes_nothing(office, loss):
    ann = await office.caller("ann")
    await LOSSES[loss][0](office.n2)
    await check_refused(office.n1, LOSSES[loss][1], own_calls(office.n1, ann))


@in_office
async def test_operator_by_a_group_is_confirmed_past_the_caches(office):
    await office.n1.teams.change_policies("group:staff", attach=["consoleAdmin"])
    ann = await office.caller("ann")
    await office.n1.effective_keys.confirm_operator(ann)
    await office.n2.teams.change_policies("group:staff", detach=["consoleAdmin"])
    await check_refused(office.n1, Forbidden, [lambda: office.n1.effective_keys.confirm_operator(ann)])
    await check_refused(office.n1, NotFound, calls_on_account(office.n1, ann, "bob-robot"))
    await office.isolate_n3()
    with pytest.raises(ReadQuorumLost):
        await office.n3.accounts.of(ann, "ann")


@pytest.mark.parametrize("index", [1, 5], ids=["new account", "new secret"])
@in_office
async def test_stolen_secret_loses_the_race_against_its_replacement(office, index):
    n1 = office.n1
    call = own_calls(n1, await office.caller("ann"))[index]
    overtake(n1.accounts, "authorize", lambda: office.n2.access_keys.set_secret("ann", "set by an operator"))
    with pytest.raises(Unauthorized):
        await call()
    known = await n1.access_keys.confirmed("ann", is_fresh=True)
    assert (known.secret, list(known.key.accounts)) == ("set by an operator", ["ann-robot"])


@in_office
async def test_removal_of_an_account_spares_a_key_that_takes_its_id(office):
    async def take_id():
        await office.n2.access_keys.revoke("ann-robot")
        await office.n2.accounts.create(ROOT_KEY, "bob", AccountTerms(), "ann-robot")

    precede(office.n1.key_records, "remove", take_id)
    with pytest.raises(NotFound):
        await office.n1.accounts.remove(await office.caller("ann"), "ann-robot")
    assert await reads(office.n1, "ann-robot")


@pytest.mark.parametrize("winner", ["ann", "bob"])
@in_office
async def test_one_of_two_new_accounts_gets_an_id_and_only_its_parent_lists_it(office, winner):
    n1 = office.n1
    precede(n1.access_keys, "create", lambda: office.n2.accounts.create(ROOT_KEY, winner, AccountTerms(), "wanted"))
    with pytest.raises(KeyExists):
        await n1.accounts.create(ROOT_KEY, "ann", AccountTerms(), "wanted")
    assert [one for one in ("ann", "bob") if "wanted" in (await n1.access_keys.show(one)).accounts] == [winner]
    await n1.accounts.remove(ROOT_KEY, "wanted")
    assert list((await n1.access_keys.show(winner)).accounts) == [f"{winner}-robot"]


@in_office
async def test_terms_that_are_not_named_stay(office):
    n1 = office.n1
    ann = await office.caller("ann")
    narrow = key_document(statement(resource="other/*"))
    terms = AccountTerms(name="job", description="nightly", expires_unix_ms=2**45, policy=narrow, from_minio=True)
    made, secret = await n1.accounts.create(ann, "ann", terms)
    assert (made.name, made.description, made.expires_unix_ms, made.from_minio) == ("job", "nightly", 2**45, True)
    assert (await n1.access_keys.find(made.id)).secret == secret
    assert await n1.accounts.change(ann, made.id, AccountTerms(secret=secret)) == made
    changed = await n1.accounts.change(ann, made.id, AccountTerms(secret=NEW_SECRET))
    assert (replace(changed, sealed_secret=made.sealed_secret), n1.access_keys.secret_of(changed)) == (made, NEW_SECRET)
    assert not await reads(n1, made.id)
    await n1.accounts.change(ann, made.id, AccountTerms(policy=""))
    assert await reads(n1, made.id)
    await n1.accounts.change(ann, made.id, AccountTerms(is_disabled=True))
    assert not await reads(n1, made.id)


@in_office
async def test_account_that_cannot_be_leaves_no_trace(office, monkeypatch):
    n1 = office.n1
    await n1.access_keys.store(AnonymousRecord())
    for parent, terms, account_id in (
        *((parent, AccountTerms(), "") for parent in ("token", "anonymous", "ann-robot")),
        *(("ann", AccountTerms(), account_id) for account_id in ("token", "anonymous", "group:new", "a")),
        *(("ann", terms, "") for terms in (AccountTerms(secret="short"), AccountTerms(expires_unix_ms=-1))),
    ):
        await check_refused(
            n1, RequestInvalid, [lambda a=(parent, terms, account_id): n1.accounts.create(ROOT_KEY, *a)]
        )
    await check_refused(n1, NotFound, calls_on_user(n1, ROOT_KEY, "nobody"))
    monkeypatch.setattr(records, "ACCOUNTS_MAX", 1)
    await check_refused(n1, RequestInvalid, calls_on_user(n1, ROOT_KEY, "ann")[1:])
    await n1.accounts.remove(ROOT_KEY, "ann-robot")
    await n1.accounts.create(ROOT_KEY, "ann", AccountTerms())


@in_office
async def test_accounts_that_are_handed_over_outlive_their_former_parent(office):
    n1 = office.n1
    await n1.accounts.hand_over("ann", "plain")
    await n1.access_keys.revoke("ann")
    await asyncio.sleep(5.0)
    known = await office.n2.effective_keys.find("ann-robot")
    assert (known.key.id, known.secret) == ("plain", SECRET)
    assert [one.id for one in await n1.accounts.of(ROOT_KEY, "plain")] == ["ann-robot"]


@in_office
async def test_first_account_works_at_once_on_a_node_that_has_cached_its_parent(office):
    await office.n1.accounts.create(ROOT_KEY, "plain", AccountTerms(), "earlier")
    assert await reads(office.n2, "earlier")
    await office.n1.access_keys.revoke("plain")
    await office.n1.access_keys.create(UserRecord(id="plain", grants={"demo": ("read",)}), SECRET)
    await office.n1.accounts.create(ROOT_KEY, "plain", AccountTerms(), "later")
    assert await reads(office.n2, "later")


@in_office
async def test_hand_over_leaves_an_account_of_another_user_that_takes_an_id(office):
    async def take_id():
        await office.n2.access_keys.revoke("ann-robot")
        await office.n2.accounts.create(ROOT_KEY, "bob", AccountTerms(), "ann-robot")

    overtake(office.n1.key_records, "accounts_of", take_id)
    await office.n1.accounts.hand_over("ann", "plain")
    assert (await office.caller("ann-robot")).id == "bob"


@in_office
async def test_late_removal_from_the_list_spares_a_later_account_with_that_id(office):
    n1 = office.n1
    overtake(n1.key_records, "remove", lambda: office.n2.accounts.create(ROOT_KEY, "ann", AccountTerms(), "ann-robot"))
    await n1.accounts.remove(ROOT_KEY, "ann-robot")
    assert [one.id for one in await n1.accounts.of(ROOT_KEY, "ann")] == ["ann-robot"]


@in_office
async def test_refused_account_that_was_listed_last_leaves_the_winner_listed(office):
    n1 = office.n1
    precede(n1.access_keys, "change", lambda: office.n2.accounts.create(ROOT_KEY, "ann", AccountTerms(), "wanted"))
    with pytest.raises(KeyExists):
        await n1.accounts.create(ROOT_KEY, "ann", AccountTerms(), "wanted")
    assert [one.id for one in await n1.accounts.of(ROOT_KEY, "ann")] == ["ann-robot", "wanted"]


@in_office
async def test_same_secret_again_ends_no_session_and_the_token_has_none_to_change(office):
    n1 = office.n1
    before = await n1.access_keys.show("ann")
    assert await n1.accounts.set_own_secret(await office.caller("ann"), SECRET) == before
    await check_refused(n1, RequestInvalid, [lambda: n1.accounts.set_own_secret(ROOT_KEY, SECRET)])
    assert await n1.accounts.of(ROOT_KEY, "token") == []
