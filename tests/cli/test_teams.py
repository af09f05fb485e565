"""Groups, named policies and service accounts, from commands."""

import json
import re
import shlex
from pathlib import Path

import pytest

from dynafs.api.teams import AccountChange, NewAccount
from dynafs.errors import ReadQuorumLost, ServerRefused
from tests.support.cli.in_process import dynafs
from tests.support.cli.specs import PAGE, TOKEN, connect, operator, store, workplace
from tests.support.policy_documents import key_document, statement
from tests.support.releases import RELEASES, release, run_released
from tests.support.waiting import until

__all__ = ["operator", "store", "workplace"]

GUIDE = (PAGE.parents[1] / "teams.md").read_text()
SECRET = "the-secret-of-alice"
ALICE = f"alice.{SECRET}"
NO_WRITES = key_document(statement("Deny", "s3:PutObject"))


@pytest.fixture
def run(store):
    async def run(line, token=TOKEN, code=0, data=None):
        found, out, err = await dynafs(*shlex.split(line), "--token", token, url=store.nodes.url(), data=data)
        assert found == code, (line, out, err)
        return out + err

    return run


@pytest.fixture
async def team(operator):
    await operator.put("demo", "f", b"x")
    await operator.make_group("staff")
    await operator.change_group_policies("staff", attach=["readwrite"])
    await operator.make_key("Alice", key_id="alice", secret=SECRET, groups=["staff"], self_service=True)
    await operator.make_key("Bob", key_id="bob", secret=SECRET)
    for parent in ("alice", "bob"):
        await operator.make_account(NewAccount(id=f"{parent}-ci", parent=parent, secret=SECRET))


async def status_of(store, token, *, is_write=False):
    async with connect(store, token) as client:
        try:
            await (client.put("demo", "g", b"y") if is_write else client.get("demo", "f"))
        except ServerRefused as error:
            return error.status
    return 200


def token_in(text):
    return re.search(r"DYNAFS_TOKEN=(\S+)", text)[1]


async def test_the_guide_works_as_written(run, operator):
    Path("editors.json").write_text(GUIDE.split("```json\n")[1].split("```")[0])
    setup, own, leaving = (block.splitlines() for block in re.findall(r"```sh\n(.*?)```", GUIDE, re.DOTALL))
    printed = [await run(line.removeprefix("dynafs ")) for line in setup]
    decided = "yes\ns3:PutObject: Statement[0] of the policy editors of the group staff allows it\n  {"
    assert (await run("key check alice s3:PutObject team/plan.txt")).startswith(decided)
    alice = token_in("".join(printed))
    printed = [await run(line.removeprefix("dynafs "), alice) for line in own]
    await run("account list", alice, code=1)
    assert "narrowed by" in await run("account show alice-ci", token_in(printed[-1]))
    await run("ls team", token_in(printed[2]))
    await run("ls team", token_in(printed[0]), code=1)
    await run("put - team/plan.txt", token_in(printed[2]), data=b"x")
    await run("rm team/plan.txt", token_in(printed[2]))
    for line in leaving:
        await run(line.removeprefix("dynafs "))
    assert [(key.id, key.groups, key.policies) for key in await operator.keys()] == [("bob", (), ("readonly",))]


async def test_refusal_names_the_action_that_a_policy_lacks(run, operator):
    await operator.put("demo", "f", b"x")
    Path("uploads.json").write_text(key_document(statement("Allow", ["s3:GetObject", "s3:PutObject"])))
    await run("named-policy set uploads uploads.json")
    await operator.make_key("Alice", key_id="alice", secret=SECRET)
    await run("key attach alice uploads")
    await run("put - demo/g", ALICE, data=b"y")
    assert "permission to write in bucket demo (s3:DeleteObject)" in await run("rm demo/g", ALICE, code=1)


async def test_keys_are_shown_with_their_teams(run, team):
    await run("key attach Alice readonly")
    assert "alice-ci" in await run("key disable alice")
    lines = (await run("key show alice")).splitlines()
    assert lines[2:] == [
        "may  self-service",
        "groups  staff",
        "policies  readonly",
        "disabled",
        "service accounts  alice-ci",
    ]
    listed = await run("key list")
    assert re.search(r"alice +Alice +disabled +self-service +groups: staff +policies: readonly", listed)
    assert re.search(r"bob-ci +never +parent: bob", listed)
    assert re.search(r"staff +enabled +1 +readwrite", await run("group list"))
    assert re.search(r"readonly \(built in\) +minio +alice", await run("named-policy list"))
    refusal = await run("key detach alice readonly readwrite", code=1)
    assert "alice still has readwrite through the group staff" in refusal
    assert "not attached to alice itself: readonly" in await run("key detach alice readonly")
    assert json.loads(await run("key show alice --json"))["policies"] == []


async def test_disabling_a_key_stops_its_accounts_until_it_is_enabled(run, store, team):
    for disabling in ("key disable alice", "key expire alice now"):
        await run(disabling)
        assert [await status_of(store, one) for one in (ALICE, f"alice-ci.{SECRET}")] == [401, 401]
        await run("key enable alice")
        assert [await status_of(store, one) for one in (ALICE, f"alice-ci.{SECRET}")] == [200, 200]
    await run("key expire alice 2d")
    assert "never" not in await run("key enable alice")


async def test_revoking_names_the_accounts_before_it_asks(run, store, team):
    asked = await run("key revoke alice", code=1, data=b"n\n")
    assert asked.index("end with it: alice-ci\n") < asked.index("Revoke 'alice'")
    assert await status_of(store, f"alice-ci.{SECRET}") == 200
    await run("key revoke alice", data=b"y\n")
    assert await status_of(store, f"alice-ci.{SECRET}") == 401


@pytest.mark.parametrize("ending", ["revoke {} --yes", "disable {}", "expire {} now"])
async def test_accounts_from_an_earlier_import_are_named_with_their_command(run, store, operator, ending):
    await operator.put("demo", "f", b"x")
    for key_id, name, username in (
        ("alice", "MinIO: user", ""),
        ("alice-ci", "MinIO: service account of alice", "alice"),
        ("bob-ci", "MinIO: service account of bob", "bob"),
        ("laptop", "Alice's laptop", "alice"),
    ):
        new = {"id": key_id, "name": name, "username": username, "secret": SECRET, "grants": {"demo": ["read"]}}
        await operator.json("POST", "/v1/keys", dict, statuses=(201,), data=json.dumps(new).encode())
    [advice] = re.findall(r": dynafs (key .*)", await run("key " + ending.format("alice"), code=1))
    assert await status_of(store, f"alice-ci.{SECRET}") == 200
    await run(advice, data=b"y\n")
    assert await status_of(store, f"alice-ci.{SECRET}") == 401


async def test_a_key_can_be_ended_while_its_group_cannot_be_read(run, store, operator, team, monkeypatch):
    """Records lie in different partitions, so a large cluster can lose the quorum of just one."""
    records = store.nodes.nodes["n1"].services.key_records
    latest = records.latest

    async def without_the_group(record_id):
        if record_id == "group:staff":
            raise ReadQuorumLost(2, ["n1"], {})
        return await latest(record_id)

    with monkeypatch.context() as patch:
        patch.setattr(records, "latest", without_the_group)
        await run("key show alice", code=1)
        rotated = await run("key set-secret alice --generate")
        assert "cannot tell now which groups" in rotated
        assert token_in(rotated)
        assert "cannot tell now which groups" in await run("key disable alice")
        assert "cannot tell now whether alice has service accounts" in await run("key revoke alice --yes")
    assert [key.id for key in await operator.keys()] == ["bob", "bob-ci"]


async def test_the_last_release_lists_and_changes_keys_with_teams(store, team, tmp_path):
    async def old(*words):
        return await run_released(release(RELEASES[-1], tmp_path), *words, "--url", store.nodes.url(), "--token", TOKEN)

    assert "alice-ci" in await old("key", "list")
    await old("key", "allow", "alice", "other", "read")
    assert await status_of(store, f"alice-ci.{SECRET}") == 200
    await old("key", "revoke", "alice", "--yes")
    assert await status_of(store, f"alice-ci.{SECRET}") == 401


async def test_deleting_a_group_warns_of_its_members_and_its_deny(run, store, team):
    assert "Deny" not in await run("group delete staff", code=1, data=b"n\n")
    await run("key allow alice demo read,write")
    await run("named-policy set no-writes -", data=NO_WRITES.encode())
    await run("group attach staff no-writes")
    await run("group disable staff")
    assert "the policy no-writes of the disabled group staff denies" in await run(
        "key check alice write demo/g", code=1
    )
    assert "attached to group staff" in await run("named-policy delete no-writes --yes", code=1)
    asked = await run("group delete staff", code=1, data=b"n\n")
    assert "1 member (alice)" in asked
    assert "lifts a Deny" in asked
    assert await status_of(store, ALICE, is_write=True) == 403
    await run("group delete staff --yes")
    await run("named-policy delete no-writes --yes")
    assert await status_of(store, ALICE, is_write=True) == 200
    assert "members  none" in await run("group create staff")


async def test_a_user_manages_only_her_own_credentials(run, store, operator, team):
    assert [one["id"] for one in json.loads(await run("account list --json", ALICE))] == ["alice-ci"]
    for line in (
        "account list --parent bob", "account create x --parent bob", "account show bob-ci", "account revoke bob --yes",
        "account set bob-ci --disable", "account set-secret bob-ci --generate", "account revoke bob-ci --yes",
        "key set-secret bob --generate", "group add staff bob", "key attach alice consoleAdmin", "group list",
    ):  # fmt: skip
        await run(line, ALICE, code=1)
    for line in ("account create x", "key set-secret alice-ci --generate", "account set alice-ci --no-policy"):
        assert "use the user's own key" in await run(line, f"alice-ci.{SECRET}", code=1)
    async with connect(store, f"alice-ci.{SECRET}") as client:
        session = await client.session()
    assert (session.id, session.parent, session.self_service) == ("alice-ci", "alice", False)
    await run("account set alice-ci --policy-file -", ALICE, data=key_document(statement()).encode())
    assert await status_of(store, f"alice-ci.{SECRET}", is_write=True) == 403
    await run("account set alice-ci --no-policy", ALICE)
    assert await status_of(store, f"alice-ci.{SECRET}", is_write=True) == 200
    await run("account revoke alice-ci --yes", ALICE)
    await run("key deny alice self-service")
    assert "dynafs key allow alice self-service" in await run("key set-secret alice --generate", ALICE, code=1)
    await run("key allow alice self-service")
    await run("key set-secret alice --secret-stdin", ALICE, data=b"another-secret-of-alice")
    assert [await status_of(store, one) for one in (ALICE, "alice.another-secret-of-alice")] == [401, 200]
    assert [key.id for key in await operator.keys() if not key.is_disabled] == ["alice", "bob", "bob-ci"]


@pytest.mark.parametrize("name", ["validate", "a/b c?d#e%2F", "Büro [bold]", "members"])
async def test_any_valid_name_works(run, team, name):
    await run(f"named-policy set '{name}' -", data=NO_WRITES.encode())
    await run(f"group create '{name}'")
    await run(f"group attach '{name}' '{name}'")
    await run(f"group add '{name}' bob")
    assert await run(f"group show '{name}'") == f"{name}  enabled\nmembers  bob\npolicies  {name}\n"
    assert await run(f"named-policy show '{name}'") == NO_WRITES + "\n"
    assert name in await run("group list")


async def test_bad_input_changes_nothing(run, operator, team):
    before = await operator.keys(), await operator.groups(), await operator.named_policies()
    assert "stuff" in await run("key create x --group stuff", code=1)
    assert "nothing" in await run("group attach staff readonly nothing", code=1)
    assert "service account" in await run("group add staff bob bob-ci", code=1)
    assert "without commas" in await run("group create a,b", code=2)
    assert "standard input:2:" in await run(
        "named-policy set p -", code=2, data=b'{"Statement":\n[{"Effect": "Alow"}]}'
    )
    await run("named-policy set p -", code=2, data=b"")
    await run("key disable anonymous", code=1)
    await run("account set alice-ci --policy-file -", code=2, data=b"")
    for change in (
        {"add": ["bob"], "remove": ["nobody"]},
        {"add": ["bob"], "remove": ["bob"]},
        {"add": ["group:staff"]},
    ):
        with pytest.raises(ServerRefused):
            await operator.change_members("staff", **change)
    with pytest.raises(ServerRefused):
        await operator.change_account("alice", AccountChange(is_disabled=True))
    assert (await operator.keys(), await operator.groups(), await operator.named_policies()) == before


async def test_the_audit_log_has_changes_and_parents_but_no_secret(run, store, operator, team):
    await run("group add staff bob")
    await run("key attach bob readonly")
    made = json.loads(await run("account create x --json", ALICE))
    secrets = [SECRET, made["secret"], "a-chosen-secret-of-ci", "a-chosen-secret-of-alice"]
    assert await status_of(store, f"alice-ci.{SECRET}", is_write=True) == 200
    await run(f"account show alice-ci.{SECRET}", ALICE, code=1)
    await run(f"account revoke alice-ci.{SECRET} --yes", ALICE, code=1)
    await run("account set-secret alice-ci --secret-stdin", ALICE, data=secrets[2].encode())
    await run("key set-secret alice --secret-stdin", ALICE, data=secrets[3].encode())

    async def has_last():
        return "/v1/session/secret" in await run("audit --key alice")

    await until(has_last)
    assert re.search(r"alice-ci, service account of alice .* PutObject", await run("audit --key alice"))
    details = [(one.entry.path, one.entry.details) for one in (await operator.audit()).matches]
    assert ("/v1/groups/staff/members", {"add": ["bob"]}) in details
    assert ("/v1/keys/bob/policies", {"attach": ["readonly"]}) in details
    assert ("/v1/accounts", {"name": "x", "id": made["key"]["id"], "parent": "alice"}) in details
    logged = await run("audit --json") + await run("logs --json")
    assert [one for one in secrets if one in logged] == []


async def test_warnings_see_what_a_key_gets_through_a_group(run, operator, team):
    await run("versioning demo on")
    locked = await run("object-lock demo on --yes")
    assert "alice has, by its policy" in locked
    assert "bob" not in locked
    assert "bob has, by its policy" in await run("group add staff bob")
    await run("named-policy set typo -", data=key_document(statement(resource="dmeo/*")).encode())
    await run("group attach staff typo")
    assert "there is no bucket dmeo" in await run("key create Carol --group staff")


async def test_a_user_cannot_hide_a_named_key_behind_a_service_account(run, store, operator, team):
    await run("account create decoy --id Alice", ALICE)
    for line in ("key revoke Alice --yes", "key disable Alice"):
        assert "service account of alice, and the name of alice" in await run(line, code=2)
    assert "decoy" in await run("account show Alice")
    assert "POST /v1/accounts" in await run("audit --key Alice")
    await run("key revoke bob-ci --yes")
    assert [key.id for key in await operator.keys()] == ["Alice", "alice", "alice-ci", "bob"]


async def test_taking_operate_names_the_policy_that_still_gives_it(run, team):
    await run("key allow alice operate")
    assert "still has" not in await run("key deny alice operate")
    await run("group attach staff consoleAdmin")
    assert "the policy consoleAdmin of the group staff" in await run("key deny alice operate", code=1)


async def test_a_key_that_cannot_be_disabled_yet_names_the_way_that_needs_only_a_quorum(cluster):
    await dynafs("key", "create", "Bob", "--id", "bob", url=cluster.url())
    await cluster.stop("n3")
    code, _, err = await dynafs("key", "disable", "bob", url=cluster.url())
    assert (code, "`dynafs key expire bob now`" in err) == (2, True)
    assert (await dynafs("key", "expire", "bob", "now", url=cluster.url()))[0] == 0


@pytest.mark.parametrize(("line", "reason"), [("disable alice", "is disabled"), ("expire alice now", "has expired")])
async def test_an_account_tells_that_its_parent_stops_it(run, team, line, reason):
    assert "rejected" not in await run("key show alice-ci")
    await run(f"key {line}")
    assert f"it is rejected, because its parent alice {reason}" in await run("key show alice-ci")
    assert f"its parent alice {reason}" in await run("key check alice-ci read demo", code=1)
    assert "disabled, expired" in await run("ls demo", f"alice-ci.{SECRET}", code=1)
