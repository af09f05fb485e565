"""Authenticates the visitors of links to folders. See `core.access.links`.

A link is /share/ID#SECRET. Browsers send what follows the `#` to no server, so the secret is in no request target,
access log or Referer. The link's page sends it in `Authorization`, and gets it back as a cookie for its downloads.
Proxies leave both headers out of their logs. Only requests below the link's own path are authenticated here.
"""

import re
from collections.abc import Mapping

from dynafs.api.links import LinkSuspension
from dynafs.core.access import AccessKey
from dynafs.core.access.links import ACTIONS, ADMIN_ACTION, has_secret, is_name, needs_admin
from dynafs.core.access.records import LinkRecord
from dynafs.errors import Unauthorized
from dynafs.http.access.callers import Caller
from dynafs.services import Services

PREFIX = "/share/"
_COOKIE = "dynafs_link"
_IN_COOKIES = re.compile(rf"(?:^|;)\s*{_COOKIE}=([0-9a-f]+)")
_ENDED = "this link has expired or was revoked; ask its sender for a new one"


def name_in(path: str) -> str:
    """Return the link below whose path a request is, or nothing if that is malformed."""
    name = path.removeprefix(PREFIX).partition("/")[0]
    return name if is_name(name) else ""


def sent_secret(method: str, headers: Mapping[str, str]) -> str:
    """Return the secret of a request. Other sites can make a browser send a cookie, so that counts only for reads."""
    scheme, _, secret = headers.get("Authorization", "").partition(" ")
    if scheme.lower() == "bearer":
        return secret.strip(" ")
    cookie = _IN_COOKIES.search(headers.get("Cookie", "")) if method in ("GET", "HEAD") else None
    return "" if cookie is None else cookie[1]


def cookie_of(secret: str, *, is_secure: bool) -> str:
    """Return a Set-Cookie. Without a Path, browsers keep it for the link's own path, wherever a proxy has put that."""
    return f"{_COOKIE}={secret}; HttpOnly; SameSite=Strict" + ("; Secure" if is_secure else "")


async def visitor(services: Services, name: str, secret: str) -> Caller:
    """Return the caller who has presented a link, which has its maker's key. Raises Unauthorized, ReadQuorumLost."""
    if not (name and secret):
        raise Unauthorized("this link is incomplete; open it exactly as you got it, with the part after the #")
    link = await services.links.find(name)
    if link is None or not has_secret(link, secret):
        message = "this link has expired, was revoked or is mistyped; ask its sender for a new one"
        raise Unauthorized(message, is_wrong=True).by_rule("the secret is wrong" if link else "the link is unknown")
    return await _admitted(services, link)


async def visitor_again(services: Services, link: LinkRecord) -> Caller:
    """Look a link and its maker up again during a request. Raises like `visitor`."""
    if (current := await services.links.find(link.name)) is None:
        raise Unauthorized(_ENDED).by_rule("the link was revoked during the request")
    return await _admitted(services, current)


async def _admitted(services: Services, link: LinkRecord) -> Caller:
    key, suspension = await standing(services, link)
    if key is None:
        # What has happened to the maker or the bucket is not for visitors to know.
        raise Unauthorized(_ENDED).by_rule(f"the link of {link.maker} is suspended by: {suspension}")
    return Caller(key, "", link=link)


async def standing(services: Services, link: LinkRecord) -> tuple[AccessKey | None, LinkSuspension]:
    """Like `Links.standing`, but the maker also needs the link's permissions. Each request checks conditions."""
    key, suspension = await services.links.standing(link)
    if key is None:
        return None, suspension
    for action in (*ACTIONS[link.kind], *[ADMIN_ACTION] * needs_admin(link, services.clock.wall_ms())):
        path = None if action is ADMIN_ACTION else link.folder
        if not (await services.authorizer.decide(key, action, link.bucket, path, lambda _: None)).is_allowed:
            return None, "permissions"
    return key, ""
