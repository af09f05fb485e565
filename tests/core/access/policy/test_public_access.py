"""Access without a key: a bucket's settings, the ACLs of objects, and how public statements are found and closed."""

import json
from itertools import product

import pytest

from dynafs.core.access import Action, Right
from dynafs.core.access.policy import Decision, parse_policy
from dynafs.core.access.policy.bucket_rules import BucketRules, policy_text, rules_of
from dynafs.core.access.policy.file_acls import depends_on_acl, on_private_file, on_public_file
from dynafs.core.access.policy.parser import stored_policy
from dynafs.core.access.policy.reach import public_rights
from dynafs.core.access.policy.visitors import admits_visitors, for_keys_only, grants_files, openings, opens_files
from dynafs.core.access.teams.effective import own_key
from tests.support.access_rules import (
    APP,
    APP_RECORD,
    VISITOR,
    VISITOR_RECORD,
    bucket_policy,
    bucket_rules,
    is_allowed,
    key_with,
    request,
)
from tests.support.policy_documents import ARN, document, statement

pytestmark = pytest.mark.everyday

FOR_APP = statement(Principal={"AWS": "app"})
WITH_KEY = {"StringEquals": {"aws:PrincipalType": "User"}}
WITHOUT_KEY = {"StringEquals": {"aws:PrincipalType": ["Anonymous"]}}
OFFICE = {"IpAddress": {"aws:SourceIp": "10.0.0.0/8"}}


def settings(**values):
    return {name: json.dumps(value) for name, value in values.items()}


def test_bucket_without_settings_has_no_rules():
    rules = rules_of("demo", {})
    assert rules == (None, False, None, "", False)
    assert not any((rules.is_public, rules.has_deny, rules.follows_acls, rules.has_public_files))
    assert policy_text({}) == ""


def test_policy_is_public_unless_it_names_its_callers_or_the_bucket_is_restricted():
    switches = ("BlockPublicPolicy", "IgnorePublicAcls", "RestrictPublicBuckets")
    for one, switch in product((statement(), FOR_APP, statement("Deny")), switches):
        rules = rules_of("demo", settings(access_policy=document(one), public_access_block=[switch], file_acls="on"))
        assert rules.policy.text == document(one)
        assert rules.is_restricted == (switch == "RestrictPublicBuckets")
        assert rules.is_public == (one == statement() and not rules.is_restricted)
        assert rules.has_deny == (one["Effect"] == "Deny")


def test_public_read_opens_an_object_only_in_the_mode_on_and_without_a_block():
    cases = [
        # (mode, other settings, what suspends public-read)
        ("on", {}, ""),
        ("on", {"public_access_block": ["BlockPublicAcls"]}, ""),
        ("on", {"public_access_block": ["IgnorePublicAcls"]}, "IgnorePublicAcls"),
        ("on", {"ownership": "BucketOwnerEnforced"}, "BucketOwnerEnforced"),
        ("private-only", {}, "the bucket's mode private-only"),
    ]
    for mode, others, block in cases:
        rules = rules_of("demo", settings(file_acls=mode, **others))
        assert rules.follows_acls
        assert rules.has_public_files == (block == "")
        assert on_public_file(rules) == Decision(block == "", "public_file", scope=block)
    off = rules_of("demo", settings(file_acls="off"))
    assert (off.follows_acls, off.has_public_files) == (False, False)


def test_acl_opens_only_the_current_version_and_never_overrules_a_deny_or_a_session():
    for source in ("default", "public_access_block", "key_policy", "bucket_policy", "session"):
        opened = {one.name for one in Action if depends_on_acl(one, Decision(False, source))}
        is_unmatched = source in ("default", "public_access_block")
        assert opened == ({"GET_FILE", "GET_FILE_ATTRIBUTES"} if is_unmatched else set()), source


def test_acl_can_close_every_read_of_an_object_and_the_setting_of_acls_unless_the_key_itself_may():
    closable = {one for one in Action if one.permission.startswith("s3:GetObject")}
    closable |= {Action.PUT_FILE_ACL, Action.PUT_VERSION_ACL, Action.PUBLISH_UPLOAD}
    for source in ("acl", "bucket_policy", "grant", "owner", "operator", "key_policy", "default"):
        closed = {one for one in Action if depends_on_acl(one, Decision(True, source))}
        assert closed == (closable if source in ("acl", "bucket_policy") else set()), source


def test_private_object_is_open_only_to_keys_with_permissions_of_their_own():
    public = bucket_rules(statement(action="s3:*"))
    closed = Decision(False, "private_file")
    cases = [
        (own_key(APP_RECORD.with_grant("demo", ("get",))), public, "", Decision(True, "grant", scope="demo")),
        (key_with(statement()), public, "", Decision(True, "key_policy", 0)),
        (APP, public, "app", Decision(True, "owner")),
        (APP, bucket_rules(statement(), FOR_APP), "", Decision(True, "bucket_policy", 1)),
        (APP, public, "other", closed),
        (own_key(VISITOR_RECORD.with_grant("demo", ("read",))), public, "", closed),
        (VISITOR, bucket_rules(statement(Condition=OFFICE)), "", closed),
    ]
    for key, rules, maker, wanted in cases:
        assert on_private_file(key, request(context={"aws:SourceIp": "10.0.0.1"}), rules, maker) == wanted
    for action in (Action.PUT_FILE_ACL, Action.PUT_VERSION_ACL):
        assert on_private_file(APP, request(action), public, "") == Decision(False, "setting_acl")


def test_policy_gives_everyone_a_permission_only_in_the_whole_bucket_and_without_a_condition():
    listing = statement(action="s3:ListBucket", resource="demo")
    cases = [
        ([statement()], {Right.GET}),
        ([listing], {Right.LIST}),
        ([FOR_APP, statement(action="s3:PutObject")], {Right.WRITE}),
        ([FOR_APP, statement(), listing], {Right.GET, Right.LIST, Right.READ}),
        ([statement(action="*", resource="*")], {Right.GET, Right.LIST, Right.READ, Right.WRITE}),
        ([statement(resource="demo/public/*")], set()),
        ([statement(Condition=WITHOUT_KEY)], set()),
        ([statement("Deny")], set()),
        ([], set()),
    ]
    for statements, wanted in cases:
        assert public_rights("demo", bucket_rules(*statements)) == wanted, statements
    assert public_rights("demo", bucket_rules(statement(), is_restricted=True)) == set()


def test_statement_is_an_opening_if_some_request_without_a_key_could_meet_it():
    opening = [
        statement(),
        statement(resource="demo/a"),
        statement(Condition=OFFICE),
        statement(Condition=WITHOUT_KEY),
        statement(Condition={"Null": {"jwt:sub": True}}),
    ]
    closed = [
        FOR_APP,
        statement("Deny"),
        statement(resource="demo/${aws:username}/*"),
        statement(action=["s3:PutBucketPolicy", "s3:BypassGovernanceRetention"], resource="*"),
        statement(Condition=WITH_KEY),
        statement(Condition={"StringEquals": {"aws:userid": "app"}}),
        statement(Condition={"StringLike": {"aws:username": "*"}}),
        statement(Condition={"StringEquals": {"jwt:groups": "staff"}}),
    ]
    assert [one.written for one in openings("demo", bucket_policy(*closed, *opening))] == opening


def test_opening_lists_the_resources_and_actions_that_need_no_key():
    resources = [f"{ARN}demo", f"{ARN}demo/a/*", ARN + "demo/${aws:username}/*"]
    named = statement(action=["s3:GetObject", "s3:ListBucket", "s3:PutBucketAcl"], Resource=resources)
    rest = statement(action=["s3:PutObject", "s3:ListAllMyBuckets"], Resource=None, NotResource=f"{ARN}demo/a/*")
    assert [
        (one.statement.index, one.resources, one.actions) for one in openings("demo", bucket_policy(named, rest))
    ] == [
        (0, ["demo", "demo/a/*"], ["s3:GetObject", "s3:ListBucket"]),
        (1, ["*"], ["s3:PutObject"]),
    ]


def test_bucket_admits_visitors_by_any_opening_that_is_in_effect():
    assert admits_visitors("demo", bucket_rules(FOR_APP, statement()))
    assert not admits_visitors("demo", bucket_rules(statement(), is_restricted=True))
    assert not admits_visitors("demo", bucket_rules(FOR_APP, statement(Condition=WITH_KEY)))
    for is_restricted in (False, True):  # the switch suspends only what Amazon calls public
        assert admits_visitors("demo", bucket_rules(statement(Condition=OFFICE), is_restricted=is_restricted))
    assert not admits_visitors("demo", BucketRules())


def test_files_are_open_if_a_statement_or_a_grant_lets_some_be_read():
    upload = statement(action="s3:PutObject")
    assert opens_files("demo", bucket_policy(upload, statement(resource="demo/a")))
    assert not opens_files("demo", bucket_policy(upload, FOR_APP))
    assert not opens_files("demo", None)
    for scope, right in product(("demo", "de*", "demo/a", "other", "other/a"), ("get", "read", "list", "write")):
        wanted = scope.startswith("de") and right in ("get", "read")
        assert grants_files(own_key(VISITOR_RECORD.with_grant(scope, (right,))), "demo") == wanted, (scope, right)


def test_closing_limits_openings_to_keys_and_keeps_their_other_conditions():
    conditions = {**OFFICE, "StringEquals": {"aws:Referer": "a", "aws:PrincipalType": ["Anonymous", "User"]}}
    policy = bucket_policy(statement(Condition=WITHOUT_KEY), FOR_APP, statement(), statement(Condition=conditions))
    text, removed = for_keys_only("demo", policy)
    narrowed = {**OFFICE, "StringEquals": {"aws:Referer": "a", "aws:PrincipalType": "User"}}
    assert removed == {0}
    assert json.loads(text) == json.loads(
        document(FOR_APP, statement(Condition=WITH_KEY), statement(Condition=narrowed))
    )
    assert not is_allowed(VISITOR, request(), *json.loads(text)["Statement"])


def test_closing_removes_a_policy_that_admits_no_key():
    assert for_keys_only("demo", bucket_policy(statement(Condition=WITHOUT_KEY))) == ("", {0})


def test_closing_works_on_a_policy_that_only_an_earlier_release_accepted():
    foreign = statement(Principal={"AWS": "arn:aws:iam::999988887777:user/app"})
    text, _ = for_keys_only("demo", stored_policy(document(foreign, statement()), "demo"))
    assert json.loads(text)["Statement"] == [foreign, statement(Condition=WITH_KEY)]


def test_closed_policy_loses_first_its_indentation_and_then_its_openings_to_fit_into_20_kib():
    indented, compact = {"indent": 2}, {"separators": (",", ":")}

    def text_of(sid, layout, *others):
        return json.dumps({"Statement": [{**FOR_APP, "Sid": sid}, *others]}, ensure_ascii=False, **layout)

    def closed(sid):
        return for_keys_only("demo", parse_policy(text_of(sid, compact, statement()), "demo"))

    def longest_sid(layout):
        return "ä" + "x" * (20_480 - len(text_of("ä", layout, narrowed).encode()))

    narrowed = statement(Condition=WITH_KEY)
    sid = longest_sid(indented)
    assert closed(sid) == (text_of(sid, indented, narrowed), set())
    assert closed(sid + "x") == (text_of(sid + "x", compact, narrowed), set())
    sid = longest_sid(compact)
    assert closed(sid) == (text_of(sid, compact, narrowed), set())
    text, removed = closed(sid + "x")
    assert (json.loads(text), removed) == (json.loads(text_of(sid + "x", compact)), {1})


def test_policy_that_only_a_later_release_understands_opens_nothing():
    policy = stored_policy(document(statement(), statement(Future="element")), "demo")
    assert not policy.is_readable
    assert (openings("demo", policy), opens_files("demo", policy)) == ([], False)
