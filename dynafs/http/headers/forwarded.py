"""What a reverse proxy says about the request that it forwards.

Any client can send these headers, so they may only shape the response to that client. Policies rely on
`access.proxies` instead.
"""

import re
from collections.abc import Mapping

from aiohttp import web

#: Visible ASCII without the semicolon, which would end a cookie's path.
_ROOT = re.compile(r"/[!-:<-~]{1,200}")


def forwarded_part(headers: Mapping[str, str], part: str) -> str:
    """Return X-Forwarded-PART according to the first proxy; empty if there is none."""
    return headers.get(f"X-Forwarded-{part}", "").partition(",")[0].strip()


def console_root(headers: Mapping[str, str]) -> str:
    """Return the path below which a proxy serves this node, as the console reports it; empty if there is none."""
    root = headers.get("X-Dynafs-Root", "")
    return root if _ROOT.fullmatch(root) else ""


def uses_tls(request: web.BaseRequest) -> bool:
    """Return whether the client connected with TLS, to this node or to a proxy."""
    return request.secure or forwarded_part(request.headers, "Proto").lower() == "https"


def is_secure(request: web.BaseRequest) -> bool:
    """Return whether a cookie can be marked Secure. Origin tells so behind a proxy that sets no X-Forwarded-Proto."""
    return uses_tls(request) or request.headers.get("Origin", "").startswith("https://")
