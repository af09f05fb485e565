"""The operators of conditions against the manual: comparisons, sets of values, missing keys, and what is public."""

from itertools import product

import pytest

from dynafs.core.access.policy.condition_keys import parse_date
from dynafs.core.access.policy.conditions import Condition, Operator
from tests.support.access_rules import bucket_policy, refusal
from tests.support.policy_documents import statement

pytestmark = pytest.mark.everyday

#: Values of this key may be of any type.
ANY_TYPE = "s3:x-amz-meta-a"
#: {comparison: whether it holds for a value below, at and above the bound}
ORDERS = {
    "Equals": [False, True, False],
    "NotEquals": [True, False, True],
    "LessThan": [True, False, False],
    "LessThanEquals": [True, True, False],
    "GreaterThan": [False, False, True],
    "GreaterThanEquals": [False, True, True],
}
#: (operator, its opposite, the policy's values, a value that passes, one that fails)
OPPOSITES = [
    ("StringEquals", "StringNotEquals", ["x", "a*"], "a*", "A*"),
    ("StringEqualsIgnoreCase", "StringNotEqualsIgnoreCase", ["x", "Straße"], "STRASSE", "strase"),
    ("StringLike", "StringNotLike", ["x", "a*"], "ab", "Ab"),
    ("NumericEquals", "NumericNotEquals", ["1", "2"], "+2.0", "no number"),
    ("DateEquals", "DateNotEquals", ["1999", "1970-01-02"], "86400", "no date"),
    ("IpAddress", "NotIpAddress", ["192.0.2.0/25", "2001:db8::/32"], "2001:db8::1", "192.0.2.128"),
]


def condition(name, texts, key=ANY_TYPE):
    return Condition(Operator.parse(name), key, texts)


def refused(operator, key, value):
    return refusal(bucket_policy, statement(Condition={operator: {key: value}}))


def test_numbers_and_dates_compare_by_value():
    scales = {
        "Numeric": ("10", ["9.5", "10.00", "100"]),
        "Date": ("2030-01-01T00:00:00Z", ["2029-12-31T23:59:59Z", "2030-01-01T02:00:00+02:00", "1893456001"]),
    }
    for (kind, (bound, values)), (order, wanted) in product(scales.items(), ORDERS.items()):
        assert [condition(kind + order, [bound]).holds([value], "") for value in values] == wanted, kind + order


def test_date_is_iso_8601_in_utc_by_default_or_unix_seconds():
    seconds = {
        "1971": 365 * 86_400,
        "1970-02": 31 * 86_400,
        "1970-01-02": 86_400,
        "1970-01-01T00:01:00": 60,
        "1970-01-01T00:00:00-01:00": 3600,
        "12345": 12_345,
        "-1.5": -1.5,
    }
    assert {text: parse_date(text) for text in seconds} == seconds


def test_booleans_have_any_case_and_null_tests_whether_a_key_is_missing():
    values = ["true", "TRUE", "False", "1"]
    assert [one for one in values if condition("Bool", ["True"]).holds([one], "")] == ["true", "TRUE"]
    assert [one for one in values if condition("Bool", ["false"]).holds([one], "")] == ["False"]
    for given in ([], [""], ["true"], ["false"]):
        assert condition("Null", ["true"]).holds(given, "") == (given == [])
        assert condition("Null", ["false"]).holds(given, "") == (given != [])


def test_every_form_of_an_operator_treats_several_and_missing_values_as_the_manual_says():
    for plain, negated, texts, passing, failing in OPPOSITES:
        requests = [[], [passing], [failing], [passing, failing], [failing, passing]]
        for name, prefix, suffix in product((plain, negated), ("", "ForAnyValue:", "ForAllValues:"), ("", "IfExists")):
            tested = condition(prefix + name + suffix, texts)
            good = passing if name == plain else failing
            needs_all = prefix == "ForAllValues:" or (name == negated and not prefix)
            for values in requests:
                if not values:
                    wanted = needs_all or suffix == "IfExists"
                else:
                    wanted = values == [good] if needs_all else good in values
                assert tested.holds(values, "") is wanted, (prefix + name + suffix, values)


def test_variable_in_a_value_is_the_callers_name_and_matches_nothing_without_one():
    for name in ("StringEquals", "StringEqualsIgnoreCase", "StringLike"):
        tested = condition(name, ["home/${aws:username}", "${$}${?}"])
        values = ["home/ann", "home/bob", "home/", "$?"]
        assert [one for one in values if tested.holds([one], "ann")] == ["home/ann", "$?"]
        assert [one for one in values if tested.holds([one], "")] == ["$?"]


def test_unknown_operator_is_refused_at_its_place():
    unknown = [
        *("stringequals", "NotBool", "StringEqualsNot", "NumericNotLessThan", "IfExists", "StringLikeIfExistsIfExists"),
        *("ForAnyValue:Null", "ForAllValues:Null", "ForAnyValue:ForAllValues:StringLike"),
    ]
    for name in unknown:
        assert refused(name, ANY_TYPE, "true").path == f"Statement[0].Condition.{name}"


def test_value_of_the_wrong_type_is_refused_by_name():
    wrong = {
        "NumericEquals": ["1e3", "1.", ".5", "1_0", " 1", "inf", "٣"],
        "DateEquals": ["2030-13", "2030-01-32", "soon"],
        "Bool": ["yes", "1"],
        "Null": ["none"],
        "IpAddress": ["192.0.2", "::ffff:192.0.2.1", "::ffff:192.0.2.0/120"],
    }
    for operator, values in wrong.items():
        for value in values:
            error = refused(operator, ANY_TYPE, value)
            assert error.path == f"Statement[0].Condition.{operator}.{ANY_TYPE}"
            assert value in error.reason


def test_allow_for_everyone_is_public_unless_one_condition_names_its_callers():
    def is_public(*conditions):
        merged = {operator: {key: value} for operator, key, value in conditions}
        return bucket_policy(statement(Condition=merged)).is_public

    narrow = [
        ("IpAddress", "aws:SourceIp", ["10.0.0.0/8", "192.0.2.1", "2001:db8::/32"]),
        ("ForAnyValue:IpAddress", "aws:SourceIp", "10.0.0.0/8"),
        ("StringEquals", "aws:userid", ["app", "X"]),
        ("StringEqualsIgnoreCase", "aws:userid", "app"),
        ("StringLike", "aws:userid", "app"),
    ]
    wide = [
        ("IpAddress", "aws:SourceIp", "10.0.0.0/7"),
        ("IpAddress", "aws:SourceIp", "2001:db8::/31"),
        ("IpAddress", ANY_TYPE, "10.0.0.0/8"),
        ("IpAddressIfExists", "aws:SourceIp", "10.0.0.0/8"),
        ("ForAllValues:IpAddress", "aws:SourceIp", "10.0.0.0/8"),
        ("ForAnyValue:NotIpAddress", "aws:SourceIp", "10.0.0.0/8"),
        ("StringNotEquals", "aws:userid", "anonymous"),
        ("StringEquals", "aws:userid", ["app", "anonymous"]),
        ("StringEqualsIgnoreCase", "aws:userid", "ANONYMOUS"),
        ("StringEquals", "aws:userid", "${aws:username}"),
        ("StringLike", "aws:userid", ["app", "b??"]),
        ("StringLike", "aws:userid", "b*"),
        ("Null", "aws:userid", "true"),
    ]
    assert [one for one in narrow + wide if is_public(one)] == wide
    assert not is_public(("Bool", "aws:SecureTransport", True), narrow[0])
