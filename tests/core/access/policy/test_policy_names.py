"""Tag names match in any case, and users of other accounts are not the cluster's keys."""

import pytest

from dynafs.core.access import AccessKey, Action
from dynafs.core.access.policy import context_of, parse_policy
from dynafs.core.access.policy.bucket_rules import BucketRules
from dynafs.core.access.policy.evaluation import evaluate
from dynafs.core.access.policy.parser import stored_policy
from dynafs.core.access.policy.request import Request
from dynafs.errors import PolicyInvalid
from tests.support.policy_documents import document, statement

pytestmark = pytest.mark.everyday

OFFICE = AccessKey(id="office")
FOREIGN = {"AWS": ["app", "arn:aws:iam::999988887777:user/office"]}


@pytest.mark.parametrize(
    ("effect", "operator", "value", "tags", "is_allowed"),
    [
        ("Deny", "StringEquals", "secret", {"class": "secret"}, False),
        ("Deny", "StringEquals", "secret", {"Class": "open", "class": "secret"}, False),
        ("Deny", "StringEquals", "secret", {"class": "Secret", "classes": "secret"}, True),
        ("Deny", "StringNotEquals", "open", {"Class": "open"}, True),
        ("Deny", "StringNotEquals", "open", {"Class": "open", "class": "secret"}, False),
        ("Deny", "StringNotEquals", "open", {"class": "open"}, False),
        ("Deny", "Null", "false", {"CLASS": ""}, False),
        ("Allow", "StringEquals", "open", {"class": "open"}, True),
        ("Allow", "StringEquals", "open", {"class": "open", "CLASS": "secret"}, False),
        ("Allow", "StringEquals", "open", {"Class": "secret", "class": "open"}, False),
        ("Allow", "StringEquals", "open", {"Class": "open", "class": "other"}, True),
        ("Allow", "StringNotEquals", "secret", {"class": "secret"}, False),
        ("Allow", "StringNotEquals", "secret", {}, True),
    ],
)
def test_a_tag_named_class_in_any_case(effect, operator, value, tags, is_allowed):
    for family in ("s3:ExistingObjectTag", "s3:RequestObjectTag"):
        tested = statement(effect, Condition={operator: {f"{family}/Class": value}})
        rules = BucketRules(parse_policy(document(tested, *[statement()] * (effect == "Deny")), "demo"))
        given = context_of({f"{family}/{name}": one for name, one in tags.items()})
        requests = [Request(Action.GET_FILE, "demo", "a", given, tags={})]
        if "Existing" in family:
            requests.append(Request(Action.GET_FILE, "demo", "a", tags=tags))
        for request in requests:
            assert evaluate(OFFICE, request, rules).is_allowed is is_allowed


def allows(policy):
    return evaluate(OFFICE, Request(Action.GET_FILE, "demo", "a"), BucketRules(policy)).is_allowed


@pytest.mark.parametrize(
    ("statements", "path"),
    [
        ([statement(Principal=FOREIGN)], "Principal"),
        ([statement("Deny", Principal=None, NotPrincipal=FOREIGN), statement()], "NotPrincipal"),
    ],
)
def test_a_user_of_another_account_is_refused_unless_it_is_stored(statements, path):
    with pytest.raises(PolicyInvalid, match=r"999988887777.*arn:aws:iam:::user/office") as caught:
        parse_policy(document(*statements), "demo")
    assert caught.value.path == f"Statement[0].{path}.AWS[1]"
    assert allows(stored_policy(document(*statements), "demo"))


def test_accounts_that_admit_no_stranger_are_accepted():
    assert not allows(parse_policy(document(statement(), statement("Deny", Principal=FOREIGN)), "demo"))
    placeholder = {"AWS": "arn:aws:iam::000000000000:user/office"}
    assert allows(parse_policy(document(statement(Principal=placeholder)), "demo"))
