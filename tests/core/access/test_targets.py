"""The definition of a webhook: what is valid, what is shown of it, and when it keeps its secret. Nothing is sent."""

from itertools import product

import pytest

from dynafs.core.access.targets import Target, defined_target, target_arn, target_of_arn
from tests.support.access_rules import refusal, refused_field

pytestmark = pytest.mark.everyday

ORIGIN = "https://app.example"
URL = f"{ORIGIN}/hook?token=1"
OLD = Target("thumbs", URL, "old-secret")


def refused(name="thumbs", url=URL, secret=None, old=None):
    return refused_field(defined_target, name, url, secret, old)


def test_path_and_query_are_hidden_and_an_export_has_only_the_path():
    forms = [
        # (after the origin, shown, exported)
        ("", "", ""),
        ("/", "/", "/"),
        ("?a=1", "?(hidden)", "?(hidden)"),
        ("/?a=/b", "/?(hidden)", "/?(hidden)"),
        ("/X", "/...?(hidden)", "/X"),
        ("/a//b?c?d", "/...?(hidden)", "/a//b?(hidden)"),
    ]
    for rest, shown, exported in forms:
        target = Target("thumbs", ORIGIN + rest)
        assert (target.shown_url, target.url_without_query) == (ORIGIN + shown, ORIGIN + exported)
    assert "token" not in repr(OLD)
    assert "old-secret" not in repr(OLD)


def test_secret_is_sent_as_a_bearer_token_unless_it_has_its_own_scheme():
    assert Target("thumbs", URL).headers == {}
    assert Target("thumbs", URL, "abc").headers == {"Authorization": "Bearer abc"}
    assert Target("thumbs", URL, "Basic abc").headers == {"Authorization": "Basic abc"}


def test_arn_of_any_region_names_a_webhook():
    assert target_arn("thumbs") == "arn:minio:sqs::thumbs:webhook"
    assert (
        target_of_arn("arn:minio:sqs::thumbs:webhook") == target_of_arn("arn:minio:sqs:eu:thumbs:webhook") == "thumbs"
    )
    for other in ("arn:minio:sqs::thumbs:kafka", "arn:aws:sqs::thumbs:webhook", "arn:minio:sqs::a:webhooks", "thumbs"):
        assert target_of_arn(other) is None, other


def test_name_has_1_to_63_characters_and_cannot_be_taken_for_an_option():
    for valid in ("a", "_A-9", "a" * 63):
        assert refused(name=valid) == "", valid
    for invalid in ("", "-a", "a" * 64, "a:b", "a.b"):
        assert refused(name=invalid) == "name", invalid


def test_url_is_http_or_https_without_a_password_and_no_error_repeats_it():
    for valid in ("http://app.example", "https://App.example:1/a@b", f"{ORIGIN}/".ljust(1024, "a")):
        assert defined_target("thumbs", valid, None, None) == Target("thumbs", valid)
    invalid = [
        f"{ORIGIN}/".ljust(1025, "a"),
        *(f"{ORIGIN}/a{character}b" for character in " #\\ä\n"),
        f"{ORIGIN}/...?(hidden)",
        f"{ORIGIN}/hook?(hidden)",
        f"{ORIGIN}:0",
        f"{ORIGIN}:65536",
        "ftp://app.example",
        "app.example",
        "https:///app.example",
        "https://app..example",
        "https://ann:password@app.example",
    ]
    for url in invalid:
        error = refusal(defined_target, "thumbs", url, None, None)
        assert error.field == "url", url
        assert "example" not in error.message


def test_secret_is_one_or_two_words_of_at_most_2048_characters():
    for valid in ("a", "Basic dXNlcjpwdw==", "a" * 2048):
        assert defined_target("thumbs", URL, valid, OLD).secret == valid
    for invalid in ("a b c", " a", "a ", "a\r\nb", "ä", "a" * 2049):
        assert refused(secret=invalid) == "secret", invalid


def test_url_as_it_is_shown_or_exported_keeps_the_stored_url_and_secret():
    for url in (URL, OLD.shown_url, OLD.url_without_query):
        assert defined_target("thumbs", url, None, OLD) == OLD


def test_stored_secret_is_never_sent_to_a_new_url():
    for url in ("https://other.example/hook?token=1", f"{ORIGIN}/hook"):
        assert refused(url=url, old=OLD) == "secret"
        assert defined_target("thumbs", url, "new", OLD) == Target("thumbs", url, "new")
        assert defined_target("thumbs", url, "", OLD) == Target("thumbs", url)
        assert defined_target("thumbs", url, None, Target("thumbs", URL)) == Target("thumbs", url)


def test_unreadable_secret_must_be_given_again():
    unreadable = Target("thumbs", URL, is_unreadable=True)
    assert refused(old=unreadable) == "secret"
    assert defined_target("thumbs", URL, "new", unreadable) == Target("thumbs", URL, "new")


def test_webhook_keeps_getting_the_status_unless_that_is_changed():
    for before, given in product((False, True), (None, False, True)):
        target = defined_target("thumbs", URL, None, Target("thumbs", URL, gets_status=before), gets_status=given)
        assert target.gets_status is (before if given is None else given)
