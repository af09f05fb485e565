"""Imported policies allow what MinIO allowed, or less with a note."""

import random
from itertools import product

import pytest

from dynafs.core.access import Action
from dynafs.core.access.policy import actions_named, context_of
from dynafs.core.access.policy.evaluation import evaluate
from dynafs.core.access.policy.request import Request
from tests.support.cli.minio_policies import ALL, imported, statement

LDAP = {"StringEquals": {"ldap:user": "x"}}


def allows(key, request, address="10.0.0.1"):
    action, place = request.split()
    bucket, _, path = place.partition("/")
    context = context_of({"aws:SourceIp": address})
    return evaluate(key, Request(actions_named(f"s3:{action}")[0], bucket, path, context=context)).is_allowed


@pytest.mark.parametrize(
    ("statements", "allowed", "denied", "has_note"),
    [
        ([ALL, statement("Deny", "GetObject", "a/*", LDAP)], "GetObject b/x", "GetObject a/x", True),
        ([ALL, statement("Deny", "GetObject", "a/${ldap:user}/*")], "GetObject a/x", "GetObject a/u/x", True),
        ([ALL, statement("Deny", "GetObject", "!a/${ldap:user}")], "PutObject a/x", "GetObject a/x", True),
        ([statement("Allow", "*", "!a/${ldap:user}")], "GetObject b/x", "GetObject a/x", True),
        ([statement("Allow", "Put*"), statement("Allow", condition=LDAP)], "PutObject a/x", "GetObject a/x", True),
        ([statement("Allow", "*", "*-logs/*")], "GetObject a-logs/x", "GetObject b/x-logs", False),
        ([ALL, statement("Deny", "GetObject", "a/*")], "GetObjectVersion b/x", "GetObjectVersion a/x", False),
        ([ALL, statement("Deny", "ListBucket", "a")], "ListBucketVersions b", "ListBucketVersions a", True),
        ([ALL, statement("Deny", "List*", "a")], "ListBucketVersions b", "ListBucketVersions a", False),
        ([ALL, statement("Deny", "DeleteObjectVersion", "a/*")], "DeleteObject a/x", "DeleteObjectVersion a/x", True),
        ([ALL, statement("Deny", "GetObjectVersion", "a/*")], "GetObject b/x", "GetObject a/x", False),
        ([ALL, statement("Deny", "GetObject", "a/*")], "GetObjectAttributes b/x", "GetObjectAttributes a/x", False),
        (
            [statement("Allow", "*Attributes"), statement("Allow", "Put*")],
            "PutObject a/x",
            "GetObjectAttributes a/x",
            True,
        ),
        ([ALL, statement("Deny", "GetObject", "a/dir")], "GetObject a/dir/x", "GetObject a/dir/", False),
        ([statement("Allow", "!GetObjectVersion")], "PutObject a/x", "GetObject a/x", False),
        ([statement("Allow", "GetObjectVersion", "a/*")], "GetObject a/x", "GetObject b/x", False),
        ([statement("Allow", "*Version*")], "ListBucketVersions a", "DeleteObjectVersion a/x", True),
        ([statement("Allow", "!DeleteObject")], "GetObject a/x", "DeleteObjectVersion a/x", False),
        ([ALL, statement("Deny", "!GetObject")], "GetObject a/x", "PutObject a/x", False),
        ([ALL, statement("Deny", "PutBucketPolicy", "a")], "PutBucketAcl b", "PutBucketAcl a", False),
        ([ALL, statement("Deny", "*", "a/*")], "ListBucket b", "ListBucket a", False),
        ([statement("Allow", "*", "!a/*")], "ListBucket b", "ListBucket a", False),
        ([statement("Allow", "*", "a/${aws:username}")], "GetObject a/viewer", "GetObject a/job", False),
        ([statement("Allow", "*", f"b{at}/*") for at in range(200)], "ListBucket b199", "ListBucket b200", False),
    ],
)
def test_translation_never_widens_rights(tmp_path, statements, allowed, denied, has_note):
    key, notes = imported(tmp_path, statements)
    assert (allows(key, allowed), allows(key, denied), bool(notes)) == (True, False, has_note)


MANY = [statement("Allow", "GetObject", f"a/{at}") for at in range(1500)]


@pytest.mark.parametrize(
    ("parents", "own"), [(MANY, None), (MANY, MANY[:20]), ([ALL], [{"Effect": "Allow", "Action": "admin:*"}])]
)
def test_policies_beyond_limits_give_no_rights(tmp_path, parents, own):
    key, notes = imported(tmp_path, parents, own)
    assert (allows(key, "GetObject a/1"), bool(notes)) == (False, True)


def test_a_service_account_may_do_what_both_policies_allow(tmp_path):
    choice = random.Random(1).choice
    effects, actions = ("Allow",) * 4 + ("Deny",), ("*", "Get*", "*Object", "ListBucket", "!PutObject")
    resources = ("*", "a/*", "*.jpg", "a/${aws:username}/*", "a/v*", "b", "!b/*", "!*.jpg")
    networks = product(("IpAddress", "NotIpAddress"), ("10.0.0.0/8", "10.0.0.0/24", "::1/128"))
    prefixes = product(("StringLike", "StringEquals", "StringNotLike"), ("v*", "x.jpg"))
    conditions = [None] * 6 + [{operator: {"aws:SourceIp": value}} for operator, value in networks]
    conditions += [{operator: {"s3:prefix": value}} for operator, value in prefixes]
    places = product(("GetObject", "PutObject", "ListBucket"), ("a/x.jpg", "a/viewer/y", "a/viewer/z.jpg", "b/v"))
    requests = list(product(map(" ".join, places), ("10.0.0.1", "10.1.0.1", "::1")))
    for _ in range(25):
        sides = [[statement(*map(choice, (effects, actions, resources, conditions))) for _ in range(4)] for _ in "ab"]
        (account, _), keys = imported(tmp_path, *sides), [imported(tmp_path, side)[0] for side in sides]
        found, one, other = ({request for request in requests if allows(key, *request)} for key in (account, *keys))
        assert found == one & other, sides


@pytest.mark.parametrize("effect", ["Allow", "Deny"])
def test_a_deny_of_sessions_is_kept(tmp_path, effect):
    key, notes = imported(tmp_path, [ALL, {"Effect": effect, "Action": ["sts:AssumeRole"]}], own=[ALL])
    assert evaluate(key, Request(Action.ASSUME_ROLE, "", None)).is_allowed == (effect == "Allow")
    assert (allows(key, "GetObject a/x"), notes) == (True, set())
