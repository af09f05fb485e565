"""Short forms that people and tools write: a bare star as the resource, and single values instead of lists."""

import json

import pytest

from dynafs.core.access import Action
from dynafs.core.access.policy import parse_policy
from dynafs.core.access.policy.condition_keys import parse_bool
from dynafs.core.access.policy.visitors import for_keys_only, openings
from tests.support.access_rules import APP, is_allowed, key_with, request
from tests.support.policy_documents import statement

pytestmark = pytest.mark.everyday


def test_bare_star_is_every_resource():
    for action in (Action.GET_FILE, Action.LIST_VERSIONS, Action.DELETE_BUCKET):
        assert is_allowed(APP, request(action), statement(action=action.permission, Resource="*"))
        denying = key_with(statement("Deny", action.permission, Resource="*"), grants={"demo": ("admin",)})
        assert not is_allowed(denying, request(action))


def test_single_statement_with_a_single_resource_is_found_and_closed():
    policy = parse_policy(json.dumps({"Statement": statement()}), "demo")
    assert [one.resources for one in openings("demo", policy)] == [["demo/*"]]
    text, _ = for_keys_only("demo", policy)
    assert openings("demo", parse_policy(text, "demo")) == []


def test_boolean_is_a_word_in_any_case():
    assert [parse_bool(word) for word in ("true", "True", "false", "FALSE")] == [True, True, False, False]
