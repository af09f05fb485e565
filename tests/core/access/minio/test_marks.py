"""What a bucket's policy means under the mark of an import. The expected answers are those of a real MinIO."""

import json
import random

import pytest

from dynafs.core.access import ANONYMOUS_ID, AccessKey, Action
from dynafs.core.access.key import ROOT_KEY
from dynafs.core.access.minio.marks import UNMARKED, Mark, may_allow_more_than_minio, parse_bucket_policy
from dynafs.core.access.minio.strangers import policy_for_strangers
from dynafs.core.access.policy import actions_named, context_of, parse_policy
from dynafs.core.access.policy.bucket_rules import POLICY, POLICY_RULES, BucketRules, rules_of
from dynafs.core.access.policy.evaluation import evaluate
from dynafs.core.access.policy.request import Request
from dynafs.core.access.policy.visitors import for_keys_only, openings
from dynafs.errors import PolicyInvalid
from tests.support.marked_buckets import ARN, HIDE, NO_LISTING, READ_ALL, policy, statement

pytestmark = pytest.mark.everyday

STRANGER = AccessKey(id=ANONYMOUS_ID)
BOB = AccessKey(id="bob")
BOTH = Mark("both")
LOCAL = context_of({"aws:SourceIp": "10.0.0.1", "aws:SecureTransport": "false"})


def allows(text, mark, key, request):
    name, _, path = request.partition(" ")
    rules = BucketRules(parse_bucket_policy(text, "demo", mark) if text else None)
    return evaluate(key, Request(actions_named(f"s3:{name}")[0], "demo", path, LOCAL), rules).is_allowed


def allow_get(resources="B/*", principal="*", **condition):
    return statement("Allow", "GetObject", resources, principal, **condition)


LIST = statement("Allow", "ListBucket", "B")
MANY = [allow_get(f"B/{at}") for at in range(150)]
WILD = " ".join(f"B/*{at}*x" for at in range(200))
NAMED = {"StringLike": {"aws:username": "*"}}
LDAP = {"StringEquals": {"ldap:user": "x"}}


@pytest.mark.parametrize(
    ("statements", "allowed", "denied", "is_noted"),
    [
        ([allow_get(), HIDE], "GetObjectVersion a", "GetObjectVersion private/a", False),
        ([READ_ALL, HIDE], "GetObjectVersion a", "GetObjectVersion private/a", True),
        ([READ_ALL, HIDE], "GetObjectAttributes a", "GetObjectAttributes private/a", True),
        ([allow_get(), statement("Deny", "GetObjectVersion", "B/p*")], "GetObject a", "GetObject p", False),
        ([LIST, statement("Allow", "GetObjectVersion")], "ListBucketVersions", "GetObjectVersion a", True),
        ([LIST, statement("Allow", "GetObjectV* GetObjectAttributes")], "ListBucket", "GetObjectAttributes a", True),
        ([LIST, statement("Allow", "DeleteObjectVersion")], "ListBucket", "DeleteObjectVersion a", True),
        ([LIST, statement("Allow", "getobject get* Foo")], "ListBucket", "GetObject a", True),
        ([statement("Allow", "*", "B/*")], "DeleteObjectVersion a", "ListBucket", True),
        ([statement("Allow", "*", "B/*")], "GetObjectTagging a", "GetObjectAcl a", True),
        ([statement("Allow", "*")], "PutBucketTagging", "PutBucketWebsite", True),
        ([READ_ALL, statement("Deny", "*", "B/*")], "ListBucket", "GetObject a", True),
        ([READ_ALL, NO_LISTING], "GetObject a", "ListBucketVersions", True),
        ([allow_get(), statement("Deny", "GetObject", "B/dir")], "GetObject dir/a", "GetObject dir/", False),
        ([allow_get("B/a", "?*"), allow_get("B/b", "bob anonymous")], "GetObject a", "GetObject b", False),
        ([allow_get(), statement("Deny", "GetObject", "B/b", "**")], "GetObject a", "GetObject b", False),
        ([allow_get("B/a B/ B/${aws:username}*")], "GetObject a", "GetObject b", True),
        ([allow_get(), {**HIDE, "Resource": f"{ARN}B/${{aws:Referer}}/*"}], "GetObject a", "GetObject r/a", True),
        ([LIST, allow_get(StringEquals={"aws:userid": "anonymous"})], "ListBucket", "GetObject a", True),
        ([allow_get(StringEquals={"aws:principaltype": "Anonymous"})], "GetObject a", "ListBucket", True),
        ([allow_get(), {**HIDE, "Condition": NAMED}], "GetObject a", "GetObject private/a", True),
        ([LIST, allow_get(Null={"aws:Referer": True})], "ListBucket", "GetObject a", True),
        ([LIST, allow_get(BinaryEquals={"aws:Referer": "YQ=="})], "ListBucket", "GetObject a", True),
        ([allow_get(), {**HIDE, "Condition": LDAP}], "GetObject a", "GetObject private/a", True),
        ([LIST, allow_get(), statement("Deny", "GetObject", WILD)], "ListBucket", "GetObject 199x", True),
        (MANY, "GetObject 149", "GetObject 150", False),
    ],
)  # fmt: skip
def test_strangers_get_what_minio_gave_them_or_less_with_a_note(statements, allowed, denied, is_noted):
    text = policy(*statements)
    mark = Mark("minio", text)
    assert (allows(text, mark, STRANGER, allowed), allows(text, mark, STRANGER, denied)) == (True, False)
    assert (allows(text, mark, ROOT_KEY, denied), allows(text, mark, BOB, allowed)) == (True, False)
    notes = []
    translated = policy_for_strangers(text, "demo", notes.append)
    assert bool(notes) == is_noted
    if statements is not MANY:
        assert [allows(translated, UNMARKED, STRANGER, one) for one in (allowed, denied)] == [True, False]


@pytest.mark.parametrize("text", [policy(), '{"ID": "x", "Version": "2012-10-17", "Statement": null}', "{}"])
def test_policy_without_statements_keeps_the_bucket_private(text):
    found = parse_bucket_policy(text, "demo", Mark("minio"))
    assert (found.text, found.is_public, openings("demo", found)) == (text, False, [])
    assert policy_for_strangers(text, "demo") == ""


CONDITION = {"IpAddress": {"aws:SourceIp": ["10.0.0.1/32", "10.0.0.0/8"]}, "Bool": {"aws:SecureTransport": ["false"]}}
RESPELLED = {"Bool": {"aws:SecureTransport": False}, "IpAddress": {"aws:SourceIp": ["10.1.1.1/8", "10.0.0.1"]}}
STORED = statement("Deny", "GetObject PutObject", "B/a B/b", **CONDITION)


@pytest.mark.parametrize(
    ("statements", "binds"),
    [
        ([READ_ALL, STORED], False),
        ([{**statement("Deny", "PutObject GetObject", "B/b B/a", **RESPELLED), "Sid": "x"}], False),
        ([{**STORED, "Principal": {"AWS": "*"}, "Action": name} for name in STORED["Action"]], False),
        ([{name.lower(): value for name, value in STORED.items()}], False),
        ([STORED, statement("Deny", "GetObject", "B/a")], True),
        ([statement("Deny", "GetObject", "B/a B/c", **CONDITION)], True),
        ([statement("Deny", "Get*", "B/a", **CONDITION)], True),
        ([statement("Deny", "GetObject", "B/a", ROOT_KEY.id, **CONDITION)], True),
    ],
)
def test_keys_are_exempt_only_from_the_denies_that_minio_had_stored(statements, binds):
    text = policy(*statements)
    assert allows(text, Mark("minio", policy(STORED)), ROOT_KEY, "GetObject a") != binds
    assert not allows(text, Mark("minio"), ROOT_KEY, "GetObject a")


def test_only_a_new_allow_that_names_a_key_gives_it_something():
    old = allow_get("B/old", "bob")
    text = policy(old, allow_get("B/new", "* bob"), allow_get("B/all"))
    mark = Mark("minio", policy(old))
    keys = (BOB, AccessKey(id="eve"), STRANGER)
    found = [[path for path in ("old", "new", "all") if allows(text, mark, key, f"GetObject {path}")] for key in keys]
    assert found == [["new"], [], ["new", "all"]]


@pytest.mark.parametrize(
    ("wrong", "reason"),
    [
        ({**allow_get(), "Conditions": {}}, "'Conditions' is not supported"),
        ({**allow_get(), "effect": "Deny"}, "appears twice"),
        ({**allow_get(), "Effect": "allow"}, "neither Allow nor Deny"),
        ({**allow_get(), "Principal": {}}, "Principal is missing"),
        (allow_get("other/*"), "names neither bucket demo"),
        (allow_get(StringEqual={"aws:Referer": "a"}), "operator 'StringEqual' is not supported"),
        (statement("Deny", "GetObjekt"), "is unknown"),
    ],
)
def test_mistakes_in_a_later_policy_are_refused(wrong, reason):
    with pytest.raises(PolicyInvalid, match=reason):
        parse_bucket_policy(policy(wrong), "demo", Mark("minio"))


def test_closing_a_marked_bucket_keeps_its_denies_and_gives_no_key_anything():
    text = policy(statement("Allow", "GetObject Foo", "B/*", "* bob"), HIDE)
    mark = Mark("minio", text)
    closed, _ = for_keys_only("demo", parse_bucket_policy(text, "demo", mark))
    assert json.loads(closed) == json.loads(policy(HIDE))


def test_unknown_mark_denies_everything():
    rules = rules_of("demo", {POLICY: json.dumps(policy(READ_ALL)), POLICY_RULES: '"later"'})
    assert not evaluate(STRANGER, Request(Action.GET_FILE, "demo", "a"), rules).is_allowed


def test_upgraded_bucket_hides_versions_and_keeps_what_keys_had():
    text = policy(READ_ALL, HIDE)
    requests = ("GetObject a", "GetObjectVersion a", "GetObject private/a", "GetObjectVersion private/a")
    found = [[allows(text, BOTH, key, one) for one in requests] for key in (STRANGER, BOB, ROOT_KEY)]
    assert found == [[True, True, False, False], [True, True, False, False], [True, True, False, True]]


def test_upgrade_widens_nothing_and_finds_every_exposed_bucket():
    choice = random.Random(1).choice
    actions = ("*", "Get*", "GetObject", "getobject", "GetObjectVersion", "List*", "ListBucket", "DeleteObjectVersion")
    conditions = [{}] * 4 + [{"Null": {"aws:Referer": True}}, {"StringLike": {"aws:username": "*"}}]
    names = ("GetObject", "GetObjectVersion", "GetObjectAcl", "DeleteObjectVersion")
    requests = ["ListBucket", "ListBucketVersions", *(f"{name} {path}" for name in names for path in "ab")]
    exposed = 0
    for _ in range(40):
        parts = (("Allow", "Allow", "Deny"), actions, ("B B/*", "B B/a*"), ("*", "*", "bob"))
        text = policy(*(statement(*map(choice, parts), **choice(conditions)) for _ in range(3)))
        rules = {
            mark.rules: BucketRules(parse_bucket_policy(text, "demo", mark)) for mark in (UNMARKED, BOTH, Mark("minio"))
        }

        def allowed(name, key, rules=rules):
            asked = ((one, *one.partition(" ")[::2]) for one in requests)
            return {
                one
                for one, action, path in asked
                if evaluate(key, Request(actions_named(f"s3:{action}")[0], "demo", path), rules[name]).is_allowed
            }

        assert allowed("both", STRANGER) <= allowed("amazon", STRANGER) & allowed("minio", STRANGER), text
        assert allowed("both", BOB) <= allowed("amazon", BOB), text
        assert allowed("both", ROOT_KEY) == allowed("amazon", ROOT_KEY), text
        if allowed("amazon", STRANGER) - allowed("minio", STRANGER):
            exposed += 1
            assert may_allow_more_than_minio(parse_policy(text, "demo"), "demo"), text
    assert exposed > 5
    assert not may_allow_more_than_minio(parse_policy(policy(allow_get(), LIST), "demo"), "demo")


def test_exception_that_minio_also_applies_to_a_folder_counts_as_exposed():
    allow = {"Effect": "Allow", "Principal": "*", "Action": "s3:PutObject", "NotResource": f"{ARN}B/private"}
    assert may_allow_more_than_minio(parse_policy(policy(allow), "demo"), "demo")
