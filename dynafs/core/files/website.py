"""A bucket as a website: its configuration, and where a request is redirected.

Only the site's author can name another host. What a visitor has sent is percent-encoded and follows a single slash, so
that no browser takes it for one.
"""

import re
from collections.abc import Iterator, Mapping
from typing import Annotated, Literal, NamedTuple
from urllib.parse import quote

import msgspec
from msgspec import Meta

from dynafs.core.files.name import quote_path
from dynafs.core.ring.names import is_address, is_host
from dynafs.errors import RequestInvalid

#: The bucket's setting.
SETTING = "website"
RULES_MAX = 50
KEY_SIZE_BYTES_MAX = 1024
LOCATION_SIZE_BYTES_MAX = 2048
MOVED = 301
FOUND = 302
_CONTROL = re.compile("[\x00-\x1f\x7f\ud800-\udfff]")

Scheme = Literal["", "http", "https"]


class Redirect(NamedTuple):
    """An HTTP redirect to `location`, which may be a relative URL."""

    status: int
    location: str


class Visit(NamedTuple):
    """A request to a website.

    host: the requested host, with its port if it has one.
    path, query: these parts of the URL, exactly as they were sent.
    key: the path, decoded once and without its first slash.
    """

    host: str
    path: str
    key: str
    query: str

    def with_query(self, url: str) -> str:
        """Return a URL with the query of the request, unless it has its own."""
        start, mark, fragment = url.partition("#")
        query = _encoded(self.query).replace("#", "%23")
        return f"{start}?{query}{mark}{fragment}" if query and "?" not in start else url

    @property
    def to_folder(self) -> Redirect:
        """The redirect that adds a slash."""
        return Redirect(FOUND, self.with_query(f"/{quote_path(self.key)}/"))


class RoutingRule(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True, forbid_unknown_fields=True):
    """Redirects requests for the keys with a prefix. What the rule does not replace stays as it was requested.

    error_code: limits the rule to requests whose read fails with this status.
    status: the status of the redirect, by default 301.
    """

    prefix: str | None = None
    error_code: Annotated[int, Meta(ge=400, le=599)] | None = None
    host: str = ""
    protocol: Scheme = ""
    replace_prefix: str | None = None
    replace_key: str | None = None
    status: Literal[301, 302, 303, 307, 308] | None = None

    def redirect(self, visit: Visit) -> Redirect:
        """Return where the rule sends a request that it matches."""
        path = visit.path if self.replace_key is None else self.replace_key
        if self.replace_prefix is not None:
            path = self.replace_prefix + quote(visit.key.removeprefix(self.prefix or ""))
        # Without a protocol the browser keeps its own, which a node behind a proxy need not know.
        origin = f"{self.protocol}://{self.host or visit.host}" if self.protocol else self.host and f"//{self.host}"
        return Redirect(self.status or MOVED, visit.with_query(origin + _on_site(path)))

    def problems(self) -> Iterator[str]:
        """Yield what is wrong with it."""
        if self.host and not (is_host(self.host) or is_address(self.host)):
            yield f"{self.host[:100]!r} is not a host name; omit scheme and path"
        if self.replace_key is not None and self.replace_prefix is not None:
            yield "a redirect replaces either the key or its prefix"
        if not (self.host or self.protocol) and self.replace_key is None and self.replace_prefix is None:
            yield "a redirect needs another host, protocol, key or prefix"
        yield from _key_problems(self.prefix, self.replace_prefix, self.replace_key)


class Website(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True, forbid_unknown_fields=True):
    """A bucket's website configuration. If no field is set, the bucket has no website.

    index: the name that is appended to the root and to paths that end with a slash.
    error: the key of the page that is shown for the statuses 403 and 404.
    redirect_host: a host to which all requests are redirected instead.
    """

    index: str = ""
    error: str = ""
    rules: Annotated[tuple[RoutingRule, ...], Meta(max_length=RULES_MAX)] = ()
    redirect_host: str = ""
    redirect_protocol: Scheme = ""

    def checked(self) -> str:
        """Return the value of the setting. Raises RequestInvalid."""
        for problem in self._problems():
            raise RequestInvalid(SETTING, problem)
        return msgspec.json.encode(self).decode()

    def _problems(self) -> Iterator[str]:
        if self.redirect_host or self.redirect_protocol:
            if not self.redirect_host or self.index or self.error or self.rules:
                yield "a redirect of all requests needs a host, and excludes documents and rules"
        elif not self.index or "/" in self.index:
            yield "the index document needs a name without a slash, such as index.html"
        yield from _key_problems(self.index, self.error)
        for number, rule in enumerate(self._all_rules, 1):
            yield from (f"rule {number}: {one}" if self.rules else one for one in rule.problems())

    @property
    def _all_rules(self) -> tuple[RoutingRule, ...]:
        if self.redirect_host:
            return (RoutingRule(host=self.redirect_host, protocol=self.redirect_protocol),)
        return self.rules

    def redirect(self, visit: Visit, error_code: int | None = None) -> Redirect | None:
        """Return the redirect of the first rule that matches: before the read, or after it has failed with a status."""
        for rule in self._all_rules:
            if rule.error_code == error_code and visit.key.startswith(rule.prefix or ""):
                return rule.redirect(visit)
        return None

    def page(self, key: str) -> str:
        """Return the key of the file that a request is for."""
        return key + self.index if not key or key.endswith("/") else key


def website_of(settings: Mapping[str, str]) -> Website | None:
    """Return the website in the settings of a bucket."""
    return msgspec.json.decode(settings[SETTING], type=Website) if SETTING in settings else None


def check_location(field: str, location: str) -> None:
    """Raise RequestInvalid unless a file can redirect there."""
    if not location.startswith(("/", "http://", "https://")) or _CONTROL.search(location):
        raise RequestInvalid(field, "use a printable value that begins with /, http:// or https://")
    if len(location.encode()) > LOCATION_SIZE_BYTES_MAX:
        raise RequestInvalid(field, f"use at most {LOCATION_SIZE_BYTES_MAX} bytes")


def redirect_to(location: str) -> Redirect:
    """Return the redirect of a file. A path stays on the site, so that a policy can confine writers to `/*`."""
    return Redirect(MOVED, _on_site(location) if location.startswith("/") else _encoded(location))


def _key_problems(*keys: str | None) -> Iterator[str]:
    for key in filter(None, keys):
        if _CONTROL.search(key) or len(key.encode()) > KEY_SIZE_BYTES_MAX:
            yield f"{key[:100]!r}: use at most {KEY_SIZE_BYTES_MAX} bytes, without control characters"


def _on_site(path: str) -> str:
    return "/" + _encoded(path).lstrip("/")


def _encoded(url: str) -> str:
    """Encode what no URL may contain, such as a backslash or a tab, and keep its delimiters and escapes."""
    return quote(url, safe="/:?#[]@!$&'()*+,;=%", errors="surrogateescape")
