"""Where a website sends a request, and which configurations a bucket accepts."""

import re
from urllib.parse import unquote, urljoin, urlsplit

import pytest

from dynafs.core.files.website import RoutingRule, Visit, Website, check_location, redirect_to, website_of
from tests.support.file_rules import error_of, invalid_field

pytestmark = pytest.mark.everyday


def visit(target):
    path, _, query = target.partition("?")
    return Visit("site.test", path, unquote(path[1:]), query)


def ruled(*rules):
    return Website(index="index.html", rules=tuple(RoutingRule(**one) for one in rules))


RENAMED = {"prefix": "old/", "replace_prefix": "new/"}
ARCHIVED = {"error_code": 404, "host": "archive.test:81", "status": 307}


@pytest.mark.parametrize(("site", "target", "error", "expected"), [
    (Website(redirect_host="b.test"), "/", None, (301, "//b.test/")),
    (Website(redirect_host="b.test", redirect_protocol="https"), "/a%2Fb?c", None, (301, "https://b.test/a%2Fb?c")),
    (ruled(RENAMED), "/old/a%20b%3F%2541?q=1", None, (301, "/new/a%20b%3F%2541?q=1")),
    (ruled(RENAMED), "/old/", None, (301, "/new/")),
    (ruled(RENAMED), "/older", None, None),
    (ruled(RENAMED), "/old/a", 404, None),
    (ruled({"prefix": "old", "replace_prefix": ""}), "/old", None, (301, "/")),
    (ruled({"prefix": "old", "replace_prefix": ""}), "/old/b.test", None, (301, "/b.test")),
    (ruled({"prefix": "o", "replace_key": "é.html"}, RENAMED), "/old/a", None, (301, "/%C3%A9.html")),
    (ruled({"replace_key": "find?q=1"}), "/a?q=2", None, (301, "/find?q=1")),
    (ruled({"protocol": "https"}), "/a+b", None, (301, "https://site.test/a+b")),
    (ruled({"error_code": 404, "replace_prefix": "#!/"}), "/a?b", 404, (301, "/?b#!/a")),
    (ruled({"prefix": "old/", "replace_key": ""}), "/old/a", None, (301, "/")),
    (ruled({"replace_prefix": "new/"}), "/a", None, (301, "/new/a")),
    (ruled(ARCHIVED), "/a", None, None),
    (ruled(ARCHIVED), "/a", 403, None),
    (ruled(RENAMED, ARCHIVED), "/a", 404, (307, "//archive.test:81/a")),
])  # fmt: skip
def test_first_rule_that_matches_redirects(site, target, error, expected):
    site.checked()
    assert site.redirect(visit(target), error) == expected


PIECES = [*"///\\\\.@:?#;\t é", "..", "%2F", "%5C", "%09", "%0D%0A", "%252F", "%2e", "http:", "other.test", "a"]


def test_no_path_redirects_off_the_site(rng):
    rules = [{"replace_prefix": one, "prefix": start} for one in ("", "/", "b") for start in (None, "a", "a/", "/")]
    sites = [*map(ruled, [*rules, {"protocol": "http"}, {"replace_key": ""}]), Website(redirect_host="site.test")]
    for _ in range(500):
        target = "/" + "".join(rng.choices(PIECES, k=rng.randint(1, 6)))
        asked = visit(target)
        found = [redirect_to(target), asked.key and asked.to_folder, *(site.redirect(asked) for site in sites)]
        for _, location in filter(None, found):
            # Browsers differ from urljoin in what they do with white space, backslashes and a third slash.
            assert re.fullmatch(r"(?!///)[!-\[\]-~]+", location), target
            assert urlsplit(urljoin("http://site.test/", location)).netloc == "site.test", target


def test_root_and_folders_show_their_index_document():
    pages = {"": "index.html", "a/": "a/index.html", "a": "a"}
    assert {key: ruled().page(key) for key in pages} == pages


def test_folder_without_a_slash_is_redirected_for_now_with_its_query():
    assert visit("/a%20b/c?q=é#x").to_folder == (302, "/a%20b/c/?q=%C3%A9%23x")


def test_query_of_the_request_goes_before_the_first_fragment_mark():
    assert visit("/a?q").with_query("/b#c?#d") == "/b?q#c?#d"


def test_file_redirects_to_another_host_only_by_a_full_url():
    for location, sent in {
        "https://b.test/a b?c=[d]&e=%41#f": "https://b.test/a%20b?c=[d]&e=%41#f",
        "//b.test": "/b.test",
        "/\\b.test": "/%5Cb.test",
        "/X:@!$'()*+,;": "/X:@!$'()*+,;",
        "/\udcff": "/%FF",
    }.items():
        assert redirect_to(location) == (301, sent)


def test_location_of_a_file_is_a_printable_path_or_url_of_at_most_2048_bytes():
    for location in ("/", "http://b.test", "https://b.test", "/" + "é" * 1023 + "x"):
        check_location("header", location)
    for location in ("", "b.test", "ftp://b.test", "/a\tb", "/\x7f", "/\ud800", "/" + "é" * 1024):
        assert invalid_field(check_location, "header", location) == "header"


def test_valid_configuration_is_stored():
    for site in (
        Website(index="é" * 512, error="errors/404.html"),
        Website(redirect_host="[::1]"),
        ruled(RENAMED, ARCHIVED),
    ):
        assert website_of({"website": site.checked()}) == site
    assert website_of({}) is None


def test_invalid_configuration_is_refused_with_its_reason():
    everything = "a redirect of all requests"
    for site, reason in [
        (Website(), "the index document"),
        (Website(index="a/index.html"), "the index document"),
        (Website(index="é" * 512 + "x"), f"'{'é' * 100}': use at most 1024 bytes"),
        (Website(index="a", error="\n"), r"'\n': use at most"),
        (Website(redirect_protocol="https"), everything),
        (Website(redirect_host="b.test", index="a"), everything),
        (Website(redirect_host="b.test", error="a"), everything),
        (Website(redirect_host="b.test", rules=ruled(RENAMED).rules), everything),
        (Website(redirect_host="https://b.test"), "'https://b.test' is not a host name"),
        (ruled(RENAMED, {"host": "b.test/a"}), "rule 2: 'b.test/a' is not a host name"),
        (ruled({"replace_key": "", "replace_prefix": ""}), "rule 1: a redirect replaces either"),
        (ruled({"prefix": "a", "status": 302}), "rule 1: a redirect needs another"),
        (ruled({"host": "b.test", "prefix": "\n"}), r"rule 1: '\n'"),
        (ruled({"replace_key": "\n"}), r"rule 1: '\n'"),
        (ruled({"replace_prefix": "\n"}), r"rule 1: '\n'"),
    ]:
        assert error_of(site.checked).message.startswith(f"website: {reason}"), site
