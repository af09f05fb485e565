"""Where a configuration sends a request, and which host names are sites."""

import re
from urllib.parse import unquote, urljoin, urlsplit

import pytest

from dynafs.config.loading import parse_settings
from dynafs.core.files.website import RoutingRule, Visit, Website, redirect_to
from dynafs.errors import ConfigError
from dynafs.http.website.hosts import SiteHosts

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
    (ruled(ARCHIVED), "/a", None, None),
    (ruled(ARCHIVED), "/a", 403, None),
    (ruled(RENAMED, ARCHIVED), "/a", 404, (307, "//archive.test:81/a")),
])  # fmt: skip
def test_redirects(site, target, error, expected):
    site.checked()
    assert site.redirect(visit(target), error) == expected


PIECES = [*"///\\\\.@:?#;\t é", "..", "%2F", "%5C", "%09", "%0D%0A", "%252F", "%2e", "http:", "other.test", "a"]


def test_no_path_redirects_off_the_site(rng):
    rules = [{"replace_prefix": one, "prefix": start} for one in ("", "/", "b") for start in (None, "a", "a/", "/")]
    sites = [*map(ruled, [*rules, {"protocol": "http"}, {"replace_key": ""}]), Website(redirect_host="site.test")]
    for _ in range(1500):
        target = "/" + "".join(rng.choices(PIECES, k=rng.randint(1, 6)))
        asked = visit(target)
        found = [redirect_to(target), asked.key and asked.to_folder, *(site.redirect(asked) for site in sites)]
        for _, location in filter(None, found):
            # Browsers differ from urljoin in what they do with white space, backslashes and a third slash.
            assert re.fullmatch(r"(?!///)[!-\[\]-~]+", location), target
            assert urlsplit(urljoin("http://site.test/", location)).netloc == "site.test", target


def hosts(**website):
    node = {"name": "n1", "data_dir": "d", "listen": "127.0.0.1:7400", "advertise": "node.test:7400"}
    website = {"listen": "0.0.0.0:81", "domains": ["Sites.test", "b.sites.test"], **website}
    return SiteHosts(parse_settings({"node": node, "cluster": {"n": 1, "secret": "s" * 16}, "website": website}))


def test_host_names():
    expected = {
        "BLOG.sites.test.:81": "blog",
        "a.b.sites.test": "a",
        "a.c.sites.test": "a.c",
        "mysites.test": "mysites.test",
        **dict.fromkeys(("", ".sites.test", "127.0.0.1", "[::1]:81", "localhost", "Node.test.:81", "a@b", "$keys")),
    }
    assert {host: hosts().bucket(host) for host in expected} == expected
    proxied = hosts(public_url="https://sites.test")
    assert proxied.urls("a.org") == ("https://a.org/", "https://a.org.sites.test/")
    assert hosts(domains=[]).urls("blog") == ("http://blog:81/",)
    assert proxied.urls("Blog") == hosts(listen="").urls("blog") == ()


@pytest.mark.parametrize(("field", "value"), [
    ("listen", "8481"), ("listen", "0.0.0.0:8080"), ("domains", ["http://a"]), ("public_url", "https://other.test"),
])  # fmt: skip
def test_wrong_settings_are_named(field, value):
    with pytest.raises(ConfigError, match=f"website.{field}"):
        hosts(**{field: value})
