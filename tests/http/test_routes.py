"""Routes: which one a path leads to, and what is the same for all of them."""

import pytest
from aiohttp import ClientSession

from dynafs.core.access import Right
from dynafs.errors import RequestInvalid
from dynafs.http.native.queries import ListingQuery, LostQuery, RateQuery, TrashQuery
from dynafs.http.native.route_table import ROUTES
from dynafs.http.routing.parameters import QueryParser
from dynafs.http.routing.path_tree import PathTree
from tests.support.local_cluster import LocalCluster

pytestmark = pytest.mark.everyday

TREE = PathTree({route.path: route.path for route in ROUTES})
LIMITS = {"n": 3, "listing_rows_max": 1000}


@pytest.mark.parametrize(
    ("path", "template"),
    [
        ("/v1/files", "/v1/files"),
        ("/v1/files/b", "/v1/files/{bucket}"),
        ("/v1/files/b/", "/v1/files/{bucket}/{path}"),
        ("/v1/files/b//..//x/", "/v1/files/{bucket}/{path}"),
        ("/v1/ring", "/v1/ring"),
        ("/v1/ring/plan", "/v1/ring/plan"),
        ("/v1/ring/locate/b/x/y", "/v1/ring/locate/{bucket}/{path}"),
        ("/v1/jobs/census/start", "/v1/jobs/census/start"),
        ("/v1/jobs/census/pause", "/v1/jobs/{name}/pause"),
        ("/v1/jobs/scrub/start", "/v1/jobs/{name}/start"),
        ("/healthz", "/healthz"),
    ],
)
def test_path_leads_to_its_route(path: str, template: str) -> None:
    """A fixed segment goes before a parameter; names of files keep all their slashes."""
    assert TREE.find(path) == template


@pytest.mark.parametrize(
    "path",
    ["", "/", "*", "/v1", "/v1/", "/v2/files/b/x", "/v1/ring/", "/v1/ring/plan/", "/v1/ring/locate", "/v1/jobs/scrub",
     "/v1/jobs/scrub/start/now", "/healthz/", "//v1/files/b/x", "/V1/files"],
)  # fmt: skip
def test_other_paths_lead_nowhere(path: str) -> None:
    """Nothing is normalised, and no part of a path is ignored."""
    assert TREE.find(path) is None


def test_no_two_routes_share_a_method_and_a_path() -> None:
    """The later one would replace the other."""
    assert len({(route.method, route.path) for route in ROUTES}) == len(ROUTES)


def test_only_probes_and_logins_are_open_and_only_operators_change_the_cluster() -> None:
    """The right that each route needs, by the kind of route."""
    assert {route.path for route in ROUTES if route.action.right is Right.OPEN} == {
        "/v1/login",
        "/v1/login/{provider}",
        "/v1/login/{provider}/finish",
        "/healthz",
        "/readyz",
        "/v1/session",
        "/v1/session/access",
    }
    for route in ROUTES:
        if route.method not in ("GET", "HEAD"):
            # A quota protects the cluster from the users of a bucket, and a low W affects its rebuilds.
            is_of_bucket = "{bucket}" in route.path and not route.path.endswith(("/quota", "/quorum", "/trash/empty"))
            is_of_bucket &= not route.path.startswith("/v1/imports/")  # no policy of the bucket applies there
            # Their bodies and records name the bucket, which the handlers judge.
            is_for_callers = route.path.startswith(("/v1/session", "/v1/signed-urls", "/v1/uploads", "/v1/copies"))
            # A dry run only lists; the handler authorizes the writes.
            is_for_callers |= route.path == "/v1/restores/{bucket}"
            is_for_callers |= route.path == "/v1/policies/validate"  # it stores nothing
            is_for_callers |= route.path.startswith("/v1/find")  # a listing whose criteria need a body
            is_for_callers |= route.path.startswith("/v1/login/")
            is_for_callers |= route.path.startswith("/v1/accounts")  # users with self-service manage their own
            is_for_callers |= route.path.startswith("/v1/links")  # they have only their maker's permissions
            needed = (Right.WRITE, Right.ADMIN, Right.CREATE) if is_of_bucket else (Right.OPERATE, Right.TOKEN)
            assert is_for_callers or route.action.right in needed, route.path
        if route.action.right in (Right.READ, Right.WRITE, Right.ADMIN, Right.CREATE):
            assert "{bucket}" in route.path


async def test_options_and_405_list_the_methods_of_a_path(cluster: LocalCluster, session: ClientSession) -> None:
    """On every path, whatever its parameters are."""
    for path in {route.path for route in ROUTES}:
        async with session.options(cluster.url() + path) as response:
            allowed = response.headers["Allow"].split(", ")
            assert response.status == 204
        methods = {route.method for route in ROUTES if route.path == path}
        assert set(allowed) == methods | {"OPTIONS"} | ({"HEAD"} if "GET" in methods else set())
        for method in {"GET", "PUT", "POST", "DELETE", "PATCH"} - methods:
            async with session.request(method, cluster.url() + path) as response:
                assert response.status == 405
                assert response.headers["Allow"].split(", ") == allowed


def test_query_is_parsed_into_its_struct() -> None:
    """Percent-encoding is undone; what is left out has its default."""
    parser = QueryParser(ListingQuery, LIMITS)
    assert parser.parse("") == ListingQuery()
    assert parser.parse("prefix=a%2Fb+c&limit=1000&r=3") == ListingQuery(prefix="a/b c", limit=1000, r=3)


@pytest.mark.parametrize(
    ("query", "field", "fix"),
    [
        ("limit=1001", "limit", "from 1 to 1000"),
        ("r=4", "r", "from 1 to 3"),
        ("r=0", "r", "from 1 to 3"),
        ("r=", "r", "from 1 to 3"),
        ("r=%2B1", "r", "from 1 to 3"),
        ("consistency=eventual", "consistency", "strong"),
        ("prefix=a&prefix=b", "prefix", "twice"),
        ("Prefix=a", "Prefix", "known here: r, w, consistency, limit, cursor, prefix, delimiter"),
        ("prefix=%ff", "query", "decoded"),
    ],
)
def test_bad_query_names_the_parameter_and_the_fix(query: str, field: str, fix: str) -> None:
    """Limits that depend on settings are those of the node."""
    with pytest.raises(RequestInvalid, match=fix) as caught:
        QueryParser(ListingQuery, LIMITS).parse(query)
    assert caught.value.evidence["field"] == field


@pytest.mark.parametrize(
    ("kind", "field", "good", "bad"),
    [
        (TrashQuery, "bucket_id", "0123456789ab", ""),
        (TrashQuery, "bucket_id", "0123456789ab", "photos"),
        (LostQuery, "after", "a" * 4096, "a" * 4097),
    ],
    ids=["empty", "pattern", "length"],
)
def test_text_must_fit_the_schema_of_its_parameter(kind, field, good, bad):
    parser = QueryParser(kind, LIMITS)
    assert getattr(parser.parse(f"{field}={good}"), field) == good
    with pytest.raises(RequestInvalid) as caught:
        parser.parse(f"{field}={bad}")
    assert caught.value.evidence["field"] == field


def test_missing_parameter_is_named() -> None:
    """A parameter without a default is required."""
    with pytest.raises(RequestInvalid, match="required") as caught:
        QueryParser(RateQuery, LIMITS).parse("")
    assert caught.value.evidence["field"] == "bytes_per_s_max"
