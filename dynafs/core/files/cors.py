"""CORS rules of a bucket: which web pages may send which requests, and see what of the responses.

The first rule that fits a request decides. Browsers ask before most requests that change something; the rules hold no
rights, which still come from access keys, signatures and the grants of the anonymous key.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Annotated, Self

import msgspec
from msgspec import Meta

from dynafs.errors import RequestInvalid

#: The bucket's setting that has them.
SETTING = "cors"
METHODS = ("GET", "HEAD", "PUT", "POST", "DELETE")
RULES_MAX = 100
ID_SIZE_MAX = 255
AGE_S_MAX = 1 << 31
_VARY = "Origin, Access-Control-Request-Headers, Access-Control-Request-Method"
#: A token of RFC 9110 without the wildcard.
_HEADER_NAME = re.compile(r"[!#$%&'+.^_`|~0-9A-Za-z-]+")

# These only describe. `CorsRule.problems` checks them, with clearer errors.
_Pattern = Annotated[str, Meta(extra_json_schema={"minLength": 1, "pattern": r"^[^*]*\*?[^*]*$"})]
_Method = Annotated[str, Meta(extra_json_schema={"enum": list(METHODS)})]
_HeaderName = Annotated[str, Meta(extra_json_schema={"pattern": f"^{_HEADER_NAME.pattern}$"})]
_NOT_EMPTY = Meta(extra_json_schema={"minItems": 1})


class CorsRule(msgspec.Struct, frozen=True, omit_defaults=True, forbid_unknown_fields=True):
    """One CORS rule of a bucket.

    origins, headers: the allowed origins and request headers. Each may contain one `*`, which stands for any text.
    exposed: the response headers that scripts may read.
    age_s: how long a browser may cache the answer to its preflight request.
    """

    origins: Annotated[tuple[_Pattern, ...], _NOT_EMPTY]
    methods: Annotated[tuple[_Method, ...], _NOT_EMPTY]
    headers: tuple[_Pattern, ...] = ()
    exposed: tuple[_HeaderName, ...] = ()
    age_s: Annotated[int, Meta(ge=0, le=AGE_S_MAX - 1)] | None = None
    id: Annotated[str, Meta(extra_json_schema={"maxLength": ID_SIZE_MAX})] = ""

    def fits(self, origin: str, method: str, headers: Sequence[str]) -> bool:
        """Return whether a page may send a request whose script sets the header fields named in `headers`."""
        return (
            method in self.methods
            and any(_fits(one, origin) for one in self.origins)
            and all(any(_fits(one.lower(), name.lower()) for one in self.headers) for name in headers)
        )

    def fields(self, origin: str) -> dict[str, str]:
        """Return the header fields with which a browser gives a response to the page."""
        found = {"Access-Control-Allow-Methods": ", ".join(self.methods), "Vary": _VARY}
        if "*" in self.origins:
            found["Access-Control-Allow-Origin"] = "*"
        else:
            found |= {"Access-Control-Allow-Origin": origin, "Access-Control-Allow-Credentials": "true"}
        if self.exposed:
            found["Access-Control-Expose-Headers"] = ", ".join(self.exposed)
        if self.age_s is not None:
            found["Access-Control-Max-Age"] = str(self.age_s)
        return found

    def problems(self) -> Iterator[tuple[str, str]]:
        """Yield (field, what is wrong with it)."""
        if not self.origins:
            yield "origins", "a rule needs an origin, such as https://example.com or *"
        if not self.methods:
            yield "methods", "a rule needs at least one method"
        for method in self.methods:
            if method not in METHODS:
                yield "methods", f"unsupported method {method[:50]!r}; use {', '.join(METHODS)}"
        for field, patterns in (("origins", self.origins), ("headers", self.headers)):
            for pattern in patterns:
                if not pattern or pattern.count("*") > 1:
                    yield field, f"allowed {field} need a value with at most one wildcard (*), not {pattern[:200]!r}"
        for name in self.exposed:
            if not _HEADER_NAME.fullmatch(name):
                yield "exposed", f"an exposed header needs a valid name without a wildcard, not {name[:200]!r}"
        if len(self.id) > ID_SIZE_MAX:
            yield "id", f"the id of a rule has at most {ID_SIZE_MAX} characters"


CorsRules = Annotated[tuple[CorsRule, ...], Meta(max_length=RULES_MAX)]
_decoder = msgspec.json.Decoder(tuple[CorsRule, ...])


class Cors(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """All CORS rules of a bucket. They apply on the S3 port; the first one that fits a request decides."""

    rules: CorsRules = ()

    def check(self) -> None:
        """Raise RequestInvalid for the first invalid rule. Its evidence `at` is [index of the rule, field]."""
        for index, rule in enumerate(self.rules):
            for field, problem in rule.problems():
                raise RequestInvalid("rules", problem, at=[index, field])

    @classmethod
    def of(cls, settings: Mapping[str, str]) -> Self:
        """Return the rules in the settings of a bucket."""
        return cls(_decoder.decode(settings.get(SETTING) or "[]"))

    @property
    def stored(self) -> str:
        """The value of the setting, empty without rules."""
        return msgspec.json.encode(self.rules).decode() if self.rules else ""


def _fits(pattern: str, text: str) -> bool:
    """Return whether a text is the pattern, its wildcard replaced by any text."""
    start, wildcard, end = pattern.partition("*")
    if not wildcard:
        return pattern == text
    return len(text) >= len(start) + len(end) and text.startswith(start) and text.endswith(end)
