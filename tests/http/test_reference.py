"""The reference page describes the routes, header fields and limits of the code, and is part of the package."""

import re
from importlib.resources import files
from pathlib import Path

import msgspec
import pytest

from dynafs.core.files.quota import Quota
from dynafs.core.files.ranges import RANGE_COUNT_MAX
from dynafs.core.files.version import HEADER_FIELDS
from dynafs.http.headers.fields import DIGEST_FIELDS, SINGLE_FIELDS
from dynafs.http.headers.upload_headers import CONTENT_TYPE_SIZE_BYTES_MAX, METADATA_SIZE_BYTES_MAX
from dynafs.http.native.openapi import document
from dynafs.http.native.route_table import LARGE, ROUTES
from dynafs.http.routing.path_tree import PathTree
from dynafs.http.routing.route import JsonBody

pytestmark = pytest.mark.everyday

TEXT = files("dynafs").joinpath("docs/reference/http.md").read_text(encoding="utf-8")
DOCUMENT = msgspec.json.decode(document(ROUTES, {"n": 3, "listing_rows_max": 1000}))
ROOT = Path(__file__).parents[2]
PAGES = [ROOT / "README.md", *(ROOT / "dynafs/docs").rglob("*.md")]
#: Alternatives in a path, such as {stage,clear}.
ALTERNATIVES = re.compile(r"{(\w+(?:,\w+)+)}")


@pytest.mark.parametrize("page", PAGES, ids=lambda path: path.name)
def test_documentation_names_only_routes_that_exist(page: Path) -> None:
    """Every `METHOD /path` in the documentation is a route."""
    known = PathTree({route.path: route.path for route in ROUTES})
    routes = {(route.method, route.path) for route in ROUTES}
    for names, path in re.findall(r"`((?:[A-Z]+`, `)*[A-Z]+) (/[^`?\s]*)", page.read_text(encoding="utf-8")):
        for one in _expanded(path):
            found = known.find(one)
            assert found is not None, one
            for method in names.split("`, `"):
                assert {(method, found), ("GET" if method == "HEAD" else method, found)} & routes, (method, one)


def _expanded(path: str) -> list[str]:
    match = ALTERNATIVES.search(path)
    return [path] if match is None else [path.replace(match[0], name) for name in match[1].split(",")]


@pytest.mark.parametrize("name", sorted({*DIGEST_FIELDS, *SINGLE_FIELDS, *map(str.lower, HEADER_FIELDS)}))
def test_reference_names_every_field(name: str) -> None:
    """Fields that are checked, stored, or may come once only."""
    assert f"`{name}`" in TEXT.lower()


def test_reference_has_the_limits() -> None:
    """As they are in the code."""
    json_size_bytes_max = JsonBody(Quota, "").size_bytes_max
    for limit in (
        f"more than {RANGE_COUNT_MAX} ranges",
        f"at most {CONTENT_TYPE_SIZE_BYTES_MAX} characters",
        f"at most {METADATA_SIZE_BYTES_MAX} bytes together",
        f"At most {json_size_bytes_max} bytes of UTF-8",
        f"{LARGE >> 10} KiB",
    ):
        assert limit in TEXT.replace("\n", " ")


def test_api_document_names_headers_and_answers() -> None:
    """OpenAPI lists what a request for a file may have and what comes back."""
    file = DOCUMENT["paths"]["/v1/files/{bucket}/{path}"]
    sent = {one["name"] for one in file["put"]["parameters"] if one["in"] == "header"}
    assert sent >= HEADER_FIELDS
    assert {name.lower() for name in sent} >= set(DIGEST_FIELDS)
    for operation in (file["get"], DOCUMENT["paths"]["/v1/chunks/{id}"]["get"]):
        assert {"If-Match", "If-None-Match", "Range", "If-Range"} <= {one["name"] for one in operation["parameters"]}
        assert {"200", "206", "304", "412", "416"} <= set(operation["responses"])
