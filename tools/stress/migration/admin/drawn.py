"""Draws a script from a seed.

The names are few, so commands often meet what exists, is disabled or is gone. Nothing here predicts their results.
"""

from random import Random

from tools.stress.migration.admin.script import Line, Script
from tools.stress.migration.seeded.policies import USERS, Policies

WAYS = ("", "volume", "export")
CHANGE_COUNT = 36
_USERS = (*USERS, "cat")
_GROUPS = ("staff", "guests")
_OWN_POLICIES = ("first", "second")
_POLICIES = (*_OWN_POLICIES, *_OWN_POLICIES, "readonly", "readwrite", "writeonly")
_ACCOUNTS = ("job1", "job2", "job3")
_PROBE = f"probe {' '.join((*_USERS, *_ACCOUNTS))}"

_ADD_ACCOUNT = "--access-key {account} --secret-key {account}-secret {limit} {labels} --json"
#: By their weights.
_CHANGES = {
    "mc admin user add root {user} {user}-secret --json": 3,
    "py root user_add('{user}', '{user}-secret')": 1,
    "mc admin user remove root {user} --json": 1.5,
    "mc admin user {switch} root {user} --json": 2,
    "mc admin group add root {group} {users} --json": 3,
    "mc admin group remove root {group} {users} --json": 2,
    "mc admin group remove root {group} --json": 1,
    "mc admin group {switch} root {group} --json": 2,
    "py root group_{switch}('{group}')": 1,
    "mc admin policy create root {own_policy} {file} --json": 2,
    "mc admin policy remove root {own_policy} --json": 1,
    "mc admin policy attach root {policies} --{kind} {holder} --json": 3,
    "mc admin policy detach root {policies} --{kind} {holder} --json": 2,
    "py root attach_policy(['{policy}'], {kind}='{holder}')": 1,
    "py root policy_set('{policy}', {kind}='{holder}')": 1,
    "mc admin user svcacct add root {parent} " + _ADD_ACCOUNT: 2,
    "mc admin accesskey create root {parent} " + _ADD_ACCOUNT: 1,
    # These avoid two intended differences: a user without a policy, and an edit that names none.
    "py root policy_set('{policy}', user='{user}')\nmc admin accesskey create {user} " + _ADD_ACCOUNT: 1,
    "mc admin user svcacct edit root {account} --policy {file} {labels} --json": 2,
    "py root update_service_account(access_key='{account}', status='{status}', policy_file='{file}')": 2,
    "mc admin user svcacct remove root {account} --json": 1,
    "py {user} delete_service_account('{account}')": 0.5,
}
_READS = (
    "mc admin user info root {user} --json",
    "mc admin user list root",
    "mc admin group info root {group} --json",
    "mc admin group list root",
    "mc admin policy info root {own_policy} --json",
    "mc admin policy entities root --{kind} {holder} --json",
    "mc admin user svcacct info root {account} --json",
    "py root list_service_account('{parent}')",
    _PROBE,
    _PROBE,
    _PROBE,
)
_SUMMARY = (
    "py root user_list()",
    "py root get_policy_entities([], [], [])",
    "mc admin accesskey list root --all --json",
    *(f"py root group_info('{one}')" for one in _GROUPS),
    _PROBE,
)


def drawn_script(seed: int) -> Script:
    """Return the script of a seed."""
    rng, way = Random(seed), WAYS[seed % len(WAYS)]
    policies = Policies(rng, has_patterns=True)
    first = [f"file {number}.json {policies.of_key()}" for number in range(4)]
    first += [*_beginning(rng), *_changes(rng, has_reads=not way)]
    second = [*_SUMMARY, *_changes(rng, has_reads=True), *_SUMMARY]
    title = f"seed {seed}" + (way and f", across an import of the {way}")
    return Script(title, [Line(one) for one in first + second], way, len(first) if way else 0)


def _beginning(rng: Random) -> list[str]:
    """Return lines after which most names exist."""
    lines = [f"mc admin user add root {one} {one}-secret" for one in _USERS]
    lines += [f"mc admin policy create root {one} {number}.json" for number, one in enumerate(_OWN_POLICIES)]
    lines += [f"mc admin group add root {one} {{users}}" for one in _GROUPS]
    lines += [f"py root policy_set('{{policy}}', group='{one}')" for one in _GROUPS]
    lines += [f"py root policy_set('{{policy}}', user='{one}')" for one in _USERS]
    lines += [
        f"mc admin accesskey create root {{parent}} {_ADD_ACCOUNT.replace('{account}', one)}" for one in _ACCOUNTS[:2]
    ]
    return [_filled(one, rng) for one in lines]


def _changes(rng: Random, *, has_reads: bool) -> list[str]:
    lines = []
    for change in rng.choices(list(_CHANGES), list(_CHANGES.values()), k=CHANGE_COUNT // 2):
        lines.append(change)
        if has_reads and rng.random() < 0.5:
            lines.append(rng.choice(_READS))
    return [line for one in lines for line in _filled(one, rng).splitlines()]


def _filled(template: str, rng: Random) -> str:
    kind, file = rng.choice(("user", "group")), f"{rng.randrange(4)}.json"
    labels = ("--name job", "--description 'At night'", "--expiry $SOON")
    return template.format(
        user=rng.choice(_USERS),
        users=" ".join(rng.sample(_USERS, rng.randint(1, 2))),
        parent=rng.choice((*_USERS, "minio-root")),
        group=rng.choice(_GROUPS),
        account=rng.choice(_ACCOUNTS),
        policy=rng.choice(_POLICIES),
        own_policy=rng.choice(_OWN_POLICIES),
        policies=" ".join(sorted(set(rng.sample(_POLICIES, rng.randint(1, 2))))),
        kind=kind,
        holder=rng.choice(_USERS if kind == "user" else _GROUPS),
        switch=rng.choice(("enable", "disable")),
        file=file,
        status=rng.choice(("on", "off")),
        limit=rng.choice(("", f"--policy {file}")),
        labels=" ".join(rng.sample(labels, rng.randint(0, 2))),
    )
