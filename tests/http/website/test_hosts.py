"""Which host names are sites."""

import pytest

from dynafs.config.loading import parse_settings
from dynafs.errors import ConfigError
from dynafs.http.website.hosts import SiteHosts

pytestmark = pytest.mark.everyday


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
