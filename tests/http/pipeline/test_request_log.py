"""What the log shows of a request."""

import pytest

from dynafs.http.native.links.visits import VISITS
from dynafs.http.native.operation_names import NAMES, NOUNS
from dynafs.http.native.route_table import ROUTES
from dynafs.http.recording.redaction import redacted
from dynafs.local.observe.bucket_traffic import BUCKETS_MAX, BucketTraffic
from tests.support.waiting import until

pytestmark = pytest.mark.everyday


async def test_secrets_in_a_query_are_masked(make_cluster, session, events):
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await cluster.start()
    query = "&".join(f"{name}=hidden" for name in ("LDAPPassword", "client_secret", "code", "Token"))
    (await session.get(f"{cluster.url('n1')}/v1/login?LDAPUsername=shown&{query}")).release()
    await until(lambda: "LDAPUsername=shown" in str(events))
    assert "hidden" not in str(events)


@pytest.mark.parametrize(("target", "shown"), [
    ("/b/token=1/k?uploads&prefix=a%2F&versionId=7", "/b/token=1/k?uploads&prefix=a%2F&versionId=7"),
    ("/b/k?X-Amz-Credential=S3CR3T&X-Amz-%53ignature=S3CR3T", "/b/k?X-Amz-Credential=...&X-Amz-Signature=..."),
    ("/b/k?unheard_of=S3CR3T&S3CR3T=&X-Amz-Signature%3DS3CR3T", "/b/k?unheard_of=...&...&..."),
    ("/b/k?x-id=a;Signature=S3CR3T&amp;token=S3CR3T", "/b/k?x-id=a;Signature=...&..."),
    ("/b/k?prefix=a%2526X-Amz-Security-Token%253DS3CR3T", "/b/k?prefix=a%2526X-Amz-Security-Token%253D..."),
    ("/b/k%3Fkey=TMP~A.S3CR3T&signature=S3CR3T", "/b/k%3Fkey=..."),
    ("http://me:S3CR3T@host/b/k", "http://host/b/k"),
])  # fmt: skip
def test_targets_keep_only_harmless_values(target, shown):
    assert redacted(target) == shown


def test_names_of_operations_belong_to_routes():
    routes = (*ROUTES, *VISITS.routes)
    assert NAMES.keys() <= {(route.method, route.path) for route in routes}
    assert NOUNS.keys() <= {route.path for route in routes}


def test_series_by_bucket_are_limited():
    def sent():
        *_, sizes = traffic.collect()
        return {one.labels["bucket"]: one.value for one in sizes.samples if one.labels["direction"] == "sent"}

    traffic = BucketTraffic()
    for number in range(BUCKETS_MAX + 3):
        traffic.add(f"invented{number}", "GET", 404, 0, 1, exists=False)
        traffic.add(f"b{number}", "GET", 200, 0, 1, exists=True)
    assert sent() == {f"b{number}": 1 for number in range(BUCKETS_MAX)} | {"_other": 3}
    traffic.keep_only(["b0", "new"])
    traffic.add("new", "GET", 200, 0, 5, exists=True)
    assert sent() == {"b0": 1, "new": 5, "_other": 3}


@pytest.mark.parametrize("separator", [r"\u0026", "%5Cu0026", r"\\u0026", "u0026", r"\x26", "&amp;", ",", "%20", ""])
def test_signed_url_with_mangled_separators_shows_no_secret(separator):
    """Go and .NET write \\u0026 in JSON, and a shell drops the backslash."""
    for name in ("X-Amz-Signature", "X-Amz-Security-Token", "X-Amz-Credential", "signature", "key"):
        for equals in ("=", "%3D", r"\u003d"):
            assert "S3CR3T" not in redacted(f"/b/k?expires=1{separator}{name}{equals}S3CR3T")
            if "26" in separator or name.startswith("X-Amz"):
                assert "S3CR3T" not in redacted(f"/b/k%3Fexpires=1{separator}{name}{equals}S3CR3T")
