"""Which requests a CORS rule allows, what it tells the browser, and which rules a bucket accepts."""

import pytest
from msgspec.structs import replace

from dynafs.core.files.cors import Cors, CorsRule
from tests.support.file_rules import invalid_place

pytestmark = pytest.mark.everyday

RULE = CorsRule(("https://a.test", "https://*.b.test"), ("GET", "PUT"), headers=("X-Amz-*", "range"))


def test_request_needs_an_allowed_origin_an_allowed_method_and_only_allowed_headers():
    for origin, method, headers, expected in [
        ("https://a.test", "GET", [], True),
        ("https://x.b.test", "PUT", ["x-amz-date", "Range"], True),
        ("https://a.test", "DELETE", [], False),
        ("https://a.test", "GET", ["range", "cookie"], False),
        ("https://a.test.other", "GET", [], False),
        ("https://A.test", "GET", [], False),
        ("http://x.b.test", "GET", [], False),
        ("https://x.b.test.other", "GET", [], False),
    ]:
        assert RULE.fits(origin, method, headers) is expected, (origin, method, headers)


def test_texts_before_and_after_a_wildcard_do_not_overlap():
    rule = CorsRule(("ab*ba",), ("GET",))
    assert [one for one in ("aba", "abba", "ab.ba") if rule.fits(one, "GET", [])] == ["abba", "ab.ba"]


def test_credentials_are_allowed_only_for_origins_that_the_rule_names():
    common = {
        "Access-Control-Allow-Methods": "GET, PUT",
        "Vary": "Origin, Access-Control-Request-Headers, Access-Control-Request-Method",
    }
    assert RULE.fields("https://a.test") == common | {
        "Access-Control-Allow-Origin": "https://a.test",
        "Access-Control-Allow-Credentials": "true",
    }
    public = replace(RULE, origins=("https://a.test", "*"), exposed=("ETag", "Date"), age_s=0)
    assert public.fields("https://a.test") == common | {
        "Access-Control-Allow-Origin": "*",
        "Access-Control-Expose-Headers": "ETag, Date",
        "Access-Control-Max-Age": "0",
    }


def test_refusal_names_the_rule_and_its_field():
    Cors((replace(RULE, methods=("GET", "HEAD", "PUT", "POST", "DELETE"), exposed=("ETag",), id="x" * 255),)).check()
    for field, value in [
        ("origins", ()),
        ("origins", ("*", "")),
        ("origins", ("*.*",)),
        ("methods", ()),
        ("methods", ("GET", "get")),
        ("headers", ("",)),
        ("headers", ("**",)),
        ("exposed", ("ETag", "X-*")),
        ("exposed", ("a b",)),
        ("id", "x" * 256),
    ]:
        assert invalid_place(Cors((RULE, replace(RULE, **{field: value}))).check) == ("rules", 1, field), value


def test_rules_are_stored_unless_there_are_none():
    assert Cors.of({"cors": Cors((RULE,)).stored}) == Cors((RULE,))
    assert Cors().stored == ""
    assert Cors.of({}) == Cors.of({"cors": ""}) == Cors()
