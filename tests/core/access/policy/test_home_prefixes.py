"""The manual's policy that gives each caller a home prefix, for keys, their sessions and the users of a provider."""

import pytest

from dynafs.core.access import Action
from tests.support.access_rules import is_allowed, key_with, login, request, role, session_of
from tests.support.policy_documents import statement

pytestmark = pytest.mark.everyday

HOME = [
    statement(resource="demo/${aws:username}/*"),
    statement(action="s3:ListBucket", resource="demo", Condition={"StringLike": {"s3:prefix": "${aws:username}/*"}}),
]


def test_each_caller_reads_and_lists_only_the_prefix_of_its_own_name():
    callers = {
        "app/": key_with(*HOME),
        "ann/": session_of(key_with(*HOME, username="ann")),
        "sso:default:ann/": login(role("staff", *HOME), claims={"sub": ("ann",)}),
    }
    prefixes = [*callers, "staff/", "/", ""]
    for home, key in callers.items():
        assert [one for one in prefixes if is_allowed(key, request(Action.GET_FILE, f"{one}a"))] == [home]
        assert [one for one in prefixes if is_allowed(key, request(Action.LIST_FILES, one))] == [home]
