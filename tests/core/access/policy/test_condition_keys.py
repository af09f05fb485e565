"""The keys that conditions can test: which exist, their types, and their values for a request."""

import pytest

from dynafs.core.access import AccessKey, Action
from dynafs.core.access.policy import context_of
from dynafs.core.access.policy.condition_keys import has_kind, normal_key
from dynafs.core.access.policy.evaluation import facts_of
from dynafs.core.access.policy.request import Request
from tests.support.access_rules import APP, VISITOR, login, refusal, request, role, session_of

pytestmark = pytest.mark.everyday

STRINGS = """
    aws:Referer aws:UserAgent aws:username aws:userid aws:PrincipalType
    s3:prefix s3:delimiter s3:VersionId s3:authType s3:signatureversion s3:if-match s3:if-none-match
    s3:object-lock-mode s3:object-lock-legal-hold s3:RequestObjectTagKeys
    s3:x-amz-acl s3:x-amz-grant-full-control s3:x-amz-grant-read s3:x-amz-grant-read-acp s3:x-amz-grant-write
    s3:x-amz-grant-write-acp s3:x-amz-content-sha256 s3:x-amz-copy-source s3:x-amz-metadata-directive
    s3:x-amz-object-ownership s3:x-amz-server-side-encryption s3:x-amz-server-side-encryption-aws-kms-key-id
    s3:x-amz-server-side-encryption-customer-algorithm s3:x-amz-storage-class s3:x-amz-website-redirect-location
    jwt:sub jwt:iss jwt:preferred_username jwt:email jwt:upn jwt:name jwt:given_name jwt:family_name jwt:aud jwt:groups
"""
KINDS = ["Numeric", "Date", "Bool", "Ip"]
#: {key: its types besides String}
TYPED = {
    "aws:CurrentTime": ["Date"],
    "aws:EpochTime": ["Numeric", "Date"],
    "aws:SecureTransport": ["Bool"],
    "aws:SourceIp": ["Ip"],
    "s3:max-keys": ["Numeric"],
    "s3:signatureAge": ["Numeric"],
    "s3:TlsVersion": ["Numeric"],
    "s3:ObjectCreationOperation": ["Bool"],
    "s3:object-lock-remaining-retention-days": ["Numeric"],
    "s3:object-lock-retain-until-date": ["Date"],
    "s3:x-amz-meta-name": KINDS,
    "s3:ExistingObjectTag/name": KINDS,
    "s3:RequestObjectTag/name": KINDS,
}
RETAIN_UNTIL = "s3:object-lock-retain-until-date"
REMAINING_DAYS = "s3:object-lock-remaining-retention-days"


def values(name, asked, key=APP):
    """Return the values of a condition key as a list, or None if a later step of the request checks it."""
    found = facts_of(key, asked)[normal_key(name)]
    return None if found is None else list(found)


def postponed(action):
    return Request(action, "demo", "a", lambda _: None)


def test_each_key_of_the_manual_exists_with_its_types():
    for name, kinds in (dict.fromkeys(STRINGS.split(), ()) | TYPED).items():
        key = normal_key(name)
        assert key == name.lower()
        assert [kind for kind in ["String", *KINDS] if has_kind(key, kind)] == ["String", *kinds], name


def test_name_of_a_tag_keeps_its_case():
    assert normal_key("S3:ExistingObjectTag/Team/Name") == "s3:existingobjecttag/Team/Name"


def test_other_keys_are_refused():
    unknown = [
        *("aws:SourceVpc", "aws:Referer/x", "jwt:roles", "jwt:unverified_email", "jwt:some_groups", "s3:x-amz-meta-"),
        *("s3:ExistingObjectTagKeys", "s3:ExistingObjectTag/", "s3:RequestObjectTag/${aws:username}"),
    ]
    for name in unknown:
        assert name in refusal(context_of, {name: "x"}).reason


def test_given_context_must_have_values_of_the_right_type():
    wrong = {"aws:SourceIp": ["192.0.2.1", "x"], "s3:max-keys": "x", "aws:SecureTransport": "x", "aws:CurrentTime": "x"}
    for name, value in wrong.items():
        error = refusal(context_of, {"aws:Referer": "x", name: value})
        assert (error.field, error.evidence["at"]) == ("context", [name])


def test_names_of_tags_follow_from_the_tags_unless_they_are_given():
    tags = {"s3:RequestObjectTag/A": "1", "s3:RequestObjectTag/b": "2", "s3:ExistingObjectTag/c": "3"}
    assert values("s3:RequestObjectTagKeys", request(context=tags)) == ["A", "b"]
    assert values("s3:RequestObjectTagKeys", request(context=tags | {"s3:RequestObjectTagKeys": "d"})) == ["d"]


def test_caller_is_described_by_the_key_and_never_by_the_context():
    named = AccessKey(id="app", username="ann", name="laptop")
    names = ("aws:userid", "aws:username", "aws:PrincipalType")
    callers = [
        (APP, [["app"], ["app"], ["User"]]),
        (named, [["ann"], ["ann"], ["User"]]),
        (session_of(named), [["ann"], ["ann"], ["User"]]),
        (login(role("staff"), claims={"sub": ("1",)}), [["sso:default:ann"], ["sso:default:ann"], ["User"]]),
        (VISITOR, [["anonymous"], [], ["Anonymous"]]),
    ]
    asked = request(context=dict.fromkeys(names, "admin"))
    for key, wanted in callers:
        assert [values(name, asked, key) for name in names] == wanted, key.id


def test_claims_come_from_the_session_and_from_the_context_only_when_a_role_is_checked():
    asked = request(context={"jwt:groups": ["given"]})
    user = login(role("staff"), claims={"groups": ("a", "b")})
    assert values("jwt:groups", asked, user) == ["a", "b"]
    assert values("jwt:email", asked, user) == []
    assert values("jwt:groups", asked, role("staff")) == ["given"]
    assert values("jwt:groups", postponed(Action.GET_FILE), role("staff")) == []
    for key in (APP, VISITOR, session_of(APP), login(role("staff"))):
        assert values("jwt:groups", asked, key) == [], key.id


def test_time_is_the_second_of_the_request_unless_another_is_given():
    asked = request(now_ms=1_893_456_061_999)
    assert values("aws:CurrentTime", asked) == ["2030-01-01T00:01:01Z"]
    assert values("aws:EpochTime", asked) == ["1893456061"]
    for name in ("aws:CurrentTime", "aws:EpochTime"):
        assert values(name, request(context={name: "5"}, now_ms=9000)) == ["5"]


def test_only_a_listing_has_a_prefix_which_may_be_empty():
    assert values("s3:prefix", request(Action.LIST_FILES, "a/")) == ["a/"]
    assert values("s3:prefix", request(Action.LIST_VERSIONS, "", {"s3:prefix": "other"})) == [""]
    assert values("s3:prefix", request(Action.GET_FILE, "a/")) == []
    assert values("s3:prefix", request(Action.HEAD_BUCKET, None)) == []


def test_before_the_path_is_known_only_the_keys_of_s3_wait():
    given = {"s3:x-amz-acl": "private", "aws:Referer": "here"}
    for action in (Action.PUT_FILE, Action.LIST_FILES):
        assert values("s3:x-amz-acl", request(action, None, given)) is None
        assert values("s3:prefix", request(action, None, given)) is None
        assert values("aws:Referer", request(action, None, given)) == ["here"]
    assert values("s3:x-amz-acl", request(Action.CREATE_BUCKET, None, given)) == ["private"]


def test_key_that_another_step_checks_waits_and_one_that_the_request_lacks_is_missing():
    for name in ("aws:SourceIp", "s3:if-none-match", "s3:ObjectCreationOperation", REMAINING_DAYS):
        assert values(name, postponed(Action.PUT_FILE)) is None, name
        assert values(name, request(Action.DELETE_FILE)) == [], name


def test_put_creates_an_object_unless_it_says_otherwise():
    name = "s3:ObjectCreationOperation"
    assert values(name, request(Action.PUT_FILE)) == ["true"]
    assert values(name, request(Action.PUT_FILE, context={name: "false"})) == ["false"]
    assert values("s3:x-amz-acl", request(Action.PUT_FILE)) == []


def test_tags_of_a_file_wait_until_they_have_been_read():
    name = "s3:ExistingObjectTag/class"
    assert values(name, request()) is None
    assert values(name, request(tags={"class": "secret", "other": "x"})) == ["secret"]
    assert values(name, request(tags={"class": ""})) == [""]
    assert values(name, request(tags={})) == []
    assert values(name, request(Action.LIST_FILES)) == []
    assert values("s3:RequestObjectTag/class", request(tags={"class": "secret"})) == []


def test_remaining_days_of_a_retention_are_rounded_up():
    now_s = 1_893_456_000
    for ahead_s, days in {-86_400: "-1", 0: "0", 1: "1", 86_400: "1", 86_401: "2"}.items():
        asked = request(Action.PUT_RETENTION, context={RETAIN_UNTIL: str(now_s + ahead_s)}, now_ms=now_s * 1000)
        assert values(REMAINING_DAYS, asked) == [days], ahead_s


def test_malformed_end_of_a_retention_has_no_remaining_days():
    for date in ("soon", "9" * 400):
        asked = Request(Action.PUT_RETENTION, "demo", "a", lambda key, date=date: [date] if key == RETAIN_UNTIL else [])
        assert values(REMAINING_DAYS, asked) == []
