"""Drawn teams, judged by the product and by a model of plain sets that shares no code with it."""

import random
from itertools import product
from typing import NamedTuple

import pytest

from dynafs.core.access import Action, Right
from dynafs.core.access.policy.evaluation import evaluate
from dynafs.core.access.teams.roster import Roster
from tests.support.access_rules import bucket_rules, request
from tests.support.policy_documents import statement
from tests.support.team_records import account, admin_statement, effective, group, made_again, named_policy, user

pytestmark = pytest.mark.everyday

ACTIONS = {"s3:GetObject": Action.GET_FILE, "s3:PutObject": Action.PUT_FILE}
#: Each is a request: an action in a folder.
CELLS = list(product(ACTIONS, ("a", "b")))


class Rules(NamedTuple):
    allows: set
    denies: set
    admin: str = ""

    def statements(self, **others):
        listed = [("Allow", one) for one in sorted(self.allows)] + [("Deny", one) for one in sorted(self.denies)]
        found = [statement(effect, action, f"demo/{folder}/*", **others) for effect, (action, folder) in listed]
        return found + ([admin_statement(self.admin)] if self.admin else [])


def some(rng, items, share):
    return [one for one in items if rng.random() < share]


def draw_rules(rng, admin=""):
    return Rules({rng.choice(CELLS), *some(rng, CELLS, 0.3)}, set(some(rng, CELLS, 0.12)), admin)


class Team:
    """A user with her groups and policies. The sets say what the model expects of her."""

    def __init__(self, rng):
        self.records, self.allows, self.denies, self.admin = [], set(), set(), set()
        self.has_stored_deny = False
        policies = {}
        for name in "pqrs":
            is_minio = rng.random() < 0.5
            rules = draw_rules(rng, rng.choice(["", "", "Allow", "Allow", "Deny"]) if is_minio else "")
            record = named_policy(name, *rules.statements(), from_minio=is_minio)
            policies[name] = record, rules if self.store(rng, record) else Rules(set(), set())
        groups = []
        for name in some(rng, "ghi", 0.6):
            held = some(rng, policies.values(), 0.35)
            is_disabled, is_minio = rng.random() < 0.3, rng.random() < 0.3
            groups.append(group(name, *(one for one, _ in held), is_disabled=is_disabled, from_minio=is_minio))
            if self.store(rng, groups[-1]):
                self.add([rules for _, rules in held], counts_allows=not is_disabled)
                if is_disabled and is_minio:
                    self.denies |= set(CELLS)
                    self.admin.add("Deny")
        held = some(rng, policies.values(), 0.25)
        self.add([rules for _, rules in held])
        own = some(rng, [draw_rules(rng)], 0.3)
        self.add(own)
        fields = {"policy": named_policy("own", *own[0].statements()).policy} if own else {}
        if rng.random() < 0.3:
            fields["grants"] = {"demo/a/": ("read",)}
            self.allows.add(("s3:GetObject", "a"))
        if rng.random() < 0.2:
            fields["rights"] = ("operate",)
            self.admin.add("Allow")
        self.user = user("ann", groups, [one for one, _ in held], **fields)

    def store(self, rng, record):
        """Store a record, nothing, or a later one of its name. Return whether references to it count."""
        fate = rng.random()
        if fate > 0.1:
            self.records.append(record if fate > 0.2 else made_again(record))
        return fate > 0.2

    def add(self, policies, *, counts_allows=True):
        for rules in policies:
            self.denies |= rules.denies
            self.has_stored_deny |= bool(rules.denies) or rules.admin == "Deny"
            if counts_allows:
                self.allows |= rules.allows
            if rules.admin == "Deny" or (rules.admin and counts_allows):
                self.admin.add(rules.admin)


def allowed(key, statements):
    rules = bucket_rules(*statements)
    return {cell for cell in CELLS if evaluate(key, request(ACTIONS[cell[0]], f"{cell[1]}/f"), rules).is_allowed}


def test_users_and_their_accounts_may_do_what_the_model_says():
    rng = random.Random(random.getrandbits(32))
    for _ in range(150):
        team = Team(rng)
        for_user, for_account = (rng.choice([Rules(set(), set()), draw_rules(rng)]) for _ in range(2))
        statements = for_user.statements(Principal={"AWS": "ann"}) + for_account.statements(Principal={"AWS": "robot"})
        wanted = (team.allows | for_user.allows) - team.denies - for_user.denies
        is_operator = team.admin == {"Allow"}
        key = effective(team.user, *team.records)
        assert (allowed(key, statements), key.allows(Right.OPERATE)) == (wanted, is_operator)
        assert Roster(team.records).has_deny(team.user) == team.has_stored_deny

        key = effective(account(team.user), team.user, *team.records)
        wanted -= for_account.denies
        assert (allowed(key, statements), key.allows(Right.OPERATE)) == (wanted, is_operator)

        is_minio = rng.random() < 0.5
        limit = draw_rules(rng, "Allow" if is_minio else "")
        key = effective(account(team.user, *limit.statements(), from_minio=is_minio), team.user, *team.records)
        assert (allowed(key, statements), key.allows(Right.INSPECT)) == (wanted & limit.allows - limit.denies, False)
