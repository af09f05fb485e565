"""A command that is meant for one kind of key refuses another, and names the kind and what to use."""

import shlex
from pathlib import Path

import pytest

from dynafs.api.oidc import RoleSpec
from dynafs.api.spec import Spec
from dynafs.api.teams import NewAccount
from tests.support.cli.in_process import dynafs
from tests.support.cli.specs import TOKEN, operator, store, workplace

__all__ = ["operator", "store", "workplace"]


SECRET = "the-secret-of-alice"
ACCOUNT = ("alice-ci is a service account of alice", "`dynafs account set alice-ci")
ROLE = ("guests is a role", "`dynafs oidc role guests`")
ANONYMOUS = ("anonymous is the key of requests without a credential", "`dynafs key deny anonymous`")
NO_USERS = {"alice-ci": ACCOUNT, "guests": ROLE, "anonymous": ANONYMOUS}
#: {command: {id for which it is refused: parts of the message}}. Each works for alice.
COMMANDS = {
    "key allow {} demo write": {"alice-ci": ACCOUNT},
    "key deny {} demo write": {"alice-ci": ACCOUNT},
    "key deny {} operate": {"alice-ci": ACCOUNT},
    "key allow {} self-service": NO_USERS,
    "key deny {} self-service": NO_USERS,
    "group add staff {}": NO_USERS,
    "group remove staff {}": NO_USERS,
    "key attach {} readonly": NO_USERS,
    "key detach {} readonly": NO_USERS,
    "key policy remove {}": {"anonymous": (ANONYMOUS[0], "`dynafs policy set`")},
    "key end-sessions {}": {"alice-ci": (ACCOUNT[0], "`dynafs account set-secret alice-ci`")},
    "account list --parent {}": {"alice-ci": (ACCOUNT[0], "name alice as"), "guests": ROLE[:1]},
    "account create job --parent {}": {"alice-ci": (ACCOUNT[0], "name alice as"), "guests": ROLE[:1]},
    "key disable {}": {"guests": (ROLE[0], "`dynafs key expire guests now`"), "anonymous": ANONYMOUS[:1]},
}


@pytest.fixture
async def run(store, operator):
    await operator.put("demo", "f", b"x")
    await operator.make_group("staff")
    await operator.make_key("Alice", key_id="alice", secret=SECRET, groups=["staff"])
    await operator.make_account(NewAccount(id="alice-ci", parent="alice", secret=SECRET))
    await operator.apply_spec(Spec(roles={"guests": RoleSpec(grants={"demo": ("read",)})}))

    async def run(line, code=0):
        found, out, err = await dynafs(*shlex.split(line), "--token", TOKEN, url=store.nodes.url())
        assert found == code, (line, out, err)
        return " ".join((out + err).split())

    await run("key allow anonymous demo read")
    return run


async def test_command_for_a_user_refuses_other_kinds_and_changes_nothing(run, operator):
    for command, refused in COMMANDS.items():
        before = await operator.export_spec()
        for key_id, parts in refused.items():
            said = await run(command.format(key_id), code=1)
            assert [part for part in parts if part not in said] == [], said
        assert await operator.export_spec() == before
        await run(command.format("alice"))


async def test_command_for_an_account_refuses_a_user(run):
    for command in ("account set {} --name other", "account revoke {} --yes"):
        assert "alice is a user, so use `dynafs key`" in await run(command.format("alice"), code=1)
        await run(command.format("alice-ci"))


async def test_commands_for_all_keys_reach_an_account_and_a_role(run):
    for command in ("key disable {}", "key enable {}", "key set-secret {} --generate", "key revoke {} --yes"):
        await run(command.format("alice-ci"))
    for command in ("key deny {} demo read", "key end-sessions {}", "key revoke {} --yes"):
        await run(command.format("guests"))


async def test_spec_sets_the_secret_of_an_account_only_if_it_names_the_parent(run, operator, workplace):
    async def apply(text, code=0):
        Path("spec.toml").write_text(text)
        return await run("apply -f spec.toml", code)

    async def account():
        return (await operator.export_spec(with_secrets=True)).access_keys["alice-ci"]

    Path("secret").write_text("the-secret-of-somebody-else")
    Path("secret").chmod(0o600)
    table = '[keys.alice-ci]\nsecret_file = "secret"\n'
    said = await apply(table, code=1)
    assert ACCOUNT[0] in said
    assert 'add parent = "alice"' in said
    with_parent = table + 'parent = "alice"\n'
    assert ACCOUNT[0] in await apply(with_parent + 'grants = { demo = ["read"] }', code=1)
    assert ACCOUNT[0] in await apply('[groups.staff]\nmembers = ["alice-ci"]', code=1)
    assert ROLE[0] in await apply('[groups.staff]\nmembers = ["guests"]', code=1)
    assert (await account()).secret == SECRET

    assert ACCOUNT[0] not in await apply(with_parent)
    assert ACCOUNT[0] in await apply("[keys.alice-ci]\ndisabled = true")
    assert ((await account()).secret, (await account()).disabled) == ("the-secret-of-somebody-else", True)
    assert "gets nothing by owning" in await apply('[buckets.one]\nowner = "alice-ci"')
    assert "gets nothing by owning" not in await apply('[buckets.two]\nowner = "alice"')
