"""An imported condition holds where it held in MinIO, or the report says how it differs.

`tools/dev stress minio` confirms MinIO's side.
"""

import pytest

from dynafs.core.access import Action
from dynafs.core.access.policy import context_of
from dynafs.core.access.policy.evaluation import evaluate
from dynafs.core.access.policy.request import Request
from tests.support.cli.minio_policies import ALL, imported, statement

CLASS, TAGS = "s3:x-amz-storage-class", "s3:RequestObjectTagKeys"


def allows(key, context):
    return evaluate(key, Request(Action.PUT_FILE, "a", "x", context_of(context))).is_allowed


@pytest.mark.parametrize(
    ("operator", "key", "wanted", "holding", "failing"),
    [
        ("ForAnyValue:StringNotEquals", CLASS, "STANDARD", [[], ["OTHER"]], [["STANDARD"]]),
        ("ForAllValues:StringNotEquals", TAGS, "team", [["team", "x"], ["x"]], [["team"], []]),
        ("ForAllValues:StringNotLike", TAGS, "t*", [["team", "x"]], [["team"], []]),
        ("ForAnyValue:StringNotEqualsIgnoreCase", TAGS, "TEAM", [["x"], []], [["team", "x"]]),
        ("Null", "aws:Referer", True, [], [[], ["a"]]),
        ("Null", "aws:UserAgent", False, [[], ["a"]], []),
        ("Null", CLASS, True, [[]], [["STANDARD"]]),
        ("StringEquals", "s3:versionid", "", [[]], [["v"]]),
        ("StringNotEquals", "s3:versionid", "", [["v"]], [[]]),
        ("StringLike", "aws:Referer", "*", [[], ["a"]], []),
        ("StringNotLike", "aws:Referer", ["", "a*"], [["b"]], [[], ["a"]]),
        ("ForAllValues:StringEquals", "aws:Referer", "a", [["a"]], [[], ["b"]]),
        ("NumericNotEquals", "s3:max-keys", 5, [["6"]], [[], ["5"]]),
    ],
)
def test_a_condition_holds_as_in_minio(tmp_path, operator, key, wanted, holding, failing):
    condition = {operator: {key: wanted}}
    allowing, _ = imported(tmp_path, [statement("Allow", condition=condition)])
    denying, _ = imported(tmp_path, [ALL, statement("Deny", condition=condition)])
    for values in holding + failing:
        holds = values in holding
        assert (allows(allowing, {key: values}), allows(denying, {key: values})) == (holds, not holds), values


@pytest.mark.parametrize(
    ("condition", "named"),
    [
        ({"IpAddress": {"aws:SourceIp": "10.0.0.0/8"}}, "http.trusted_proxies"),
        ({"Bool": {"aws:SecureTransport": True}}, "http.trusted_proxies"),
        ({"Null": {"aws:Referer": True}}, "never holds"),
        ({"StringEquals": {"s3:ExistingObjectTag/a": "b"}}, "any case"),
        ({"StringEquals": {"s3:prefix": ["", "a/"]}}, "empty"),
        ({"NumericLessThan": {"s3:signatureAge": 1000}}, "forms"),
        ({"StringEquals": {"s3:x-amz-copy-source": "a/b"}}, "as sent"),
        ({"StringEquals": {"aws:principaltype": "User"}}, "left out"),
        ({"StringNotLike": {"aws:Referer": ""}, "ForAllValues:StringNotLike": {"aws:Referer": ["", "a"]}}, "left out"),
        ({"StringLike": {"aws:Referer": "a*", "s3:prefix": "a/*", "aws:username": "b"}}, "set()"),
    ],
)
def test_what_still_differs_gets_a_note(tmp_path, condition, named):
    assert named in str(imported(tmp_path, [statement("Allow", condition=condition)])[1])


def test_an_import_leaves_out_the_void_parts_of_a_deny_and_keeps_the_others(tmp_path):
    mixed = statement("Deny", resource="a/x") | {"Action": ["s3:PutObject", "s3:DeleteObjects", "s3:DeleteBucket"]}
    rules = [ALL, statement("Deny", "PutObject", "a"), mixed, statement("Deny", "PutObject", "a/y ")]
    for key, notes in imported(tmp_path, rules), imported(tmp_path, [ALL], rules):
        allowed = [one for one in ("x", "y ", "y") if evaluate(key, Request(Action.PUT_FILE, "a", one)).is_allowed]
        assert allowed == ["y"]
        assert sum("is changed or left out" in one for one in notes) == 4
