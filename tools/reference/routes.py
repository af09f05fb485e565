"""The OpenAPI document of the native API, and the index of its routes."""

import msgspec

from dynafs.config.sections import LimitSettings
from dynafs.http.native import openapi
from dynafs.http.native.route_table import ROUTES
from tools.reference.markdown import code, page, prose

SOURCE = "dynafs/http/native/route_table.py"
#: Of a cluster with three copies and the default settings.
LIMITS = {"n": 3, "listing_rows_max": LimitSettings().listing_rows_max}
METHODS = ("get", "head", "put", "post", "delete", "patch", "options")
INTRODUCTION = """
Any node serves every route. Their parameters, bodies and responses are in [openapi.json](openapi.json), which a node
also serves at `GET /openapi.json`. [HTTP](http.md) explains the headers, and [Errors](errors.md) lists the codes.
"""


def openapi_file() -> str:
    """Return the document, indented so that it can be searched and compared."""
    return msgspec.json.format(bytes(openapi.document(ROUTES, LIMITS)), indent=1).decode() + "\n"


def routes_page() -> str:
    """Return the page."""
    document = msgspec.json.decode(openapi.document(ROUTES, LIMITS))
    lines = [
        f"- {code(f'{method.upper()} {path}')}: {prose(item[method]['summary'])}"
        for path, item in document["paths"].items()
        for method in METHODS
        if method in item
    ]
    return page("HTTP routes", SOURCE, INTRODUCTION, "\n".join(lines))
