"""A request, as statements see it."""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import lru_cache

from dynafs.core.access.actions import Action
from dynafs.core.access.policy.condition_keys import (
    ANONYMOUS_USER_ID,
    CREATES_FILE,
    EXISTING_TAG,
    JWT,
    NO_CONTEXT,
    TAG_NAMES,
    UNVERIFIED_EMAIL,
    RequestContext,
    parse_date,
)
from dynafs.core.access.policy.patterns import User, web_user

DAY_S = 86_400


@dataclass(slots=True)
class Request:
    """A request that is to be authorized.

    path: the file's path or the prefix of a listing. It is None in an early check, before the path is known.
    tags: the file's tags, or None until they have been read.
    below: turns an early check into one for all paths that begin with it.
    """

    action: Action
    bucket: str = ""
    path: str | None = None
    context: RequestContext = NO_CONTEXT
    now_ms: int = 0
    tags: Mapping[str, str] | None = None
    below: str | None = None

    @property
    def is_early(self) -> bool:
        """Whether it asks if the action could be allowed for some path."""
        return self.path is None and self.action.target in ("file", "listing")


class ConditionFacts(dict[str, Sequence[str] | None]):
    """The values of each condition key for one request, as in `RequestContext`. They are computed on first use.

    resource: the ARN without its constant start, or None for a file that is not named yet.
    """

    #: Those of a web identity.
    claims: Mapping[str, Sequence[str]] = {}
    #: The same facts if the caller's unverified email is true.
    as_claimed: ConditionFacts | None = None

    def __init__(self, request: Request, key_id: str, user: str) -> None:
        """Describe a request and its caller. `user` is empty for a request without a key."""
        self.request = request
        self._username = user
        self.user: User = user
        self.names: tuple[str, ...] = ("*", key_id, user)
        #: The names by which a Deny finds the caller. Only `names` earn an Allow or an exception.
        self.denied_as: tuple[str, ...] = self.names
        self.resource: str | None = request.bucket
        if request.action.target == "file":
            self.resource = None if request.path is None else f"{request.bucket}/{request.path}"

    def add_claims(self, claims: Mapping[str, Sequence[str]]) -> None:
        """Make the caller a web identity."""
        self.claims = claims
        self.user = web_user(self._username, claims)
        if UNVERIFIED_EMAIL in claims:
            other = self.as_claimed = ConditionFacts(self.request, "", self._username)
            other.names = self.names
            other.denied_as = self.denied_as
            other.claims = {**claims, "email": claims[UNVERIFIED_EMAIL]}
            other.user = web_user(self._username, other.claims)

    def __missing__(self, key: str) -> Sequence[str] | None:
        if key.startswith(JWT):
            return self.claims.get(key.removeprefix(JWT), ())
        found = self[key] = self._of_s3(key) if key.startswith("s3:") else self._of_aws(key)
        return found

    def in_other_cases(self, key: str) -> list[Sequence[str]]:
        """Return the values of each tag whose name differs only in case from that in a condition key."""
        family, slash, wanted = key.partition("/")
        start = family + slash
        stored = self.request.tags if start == EXISTING_TAG else None
        names = [*(self[TAG_NAMES[start]] or ()), *(stored or ())]
        return [self[start + name] or () for name in names if name != wanted and name.casefold() == wanted.casefold()]

    def _of_aws(self, key: str) -> Sequence[str] | None:
        if key == "aws:userid":
            return (self._username or ANONYMOUS_USER_ID,)
        if key == "aws:username":
            return (self._username,) if self.user else ()
        if key == "aws:principaltype":
            return ("User" if self.user else "Anonymous",)
        # `dynafs key check` can ask about another time.
        given = self.request.context(key)
        now_s = self.request.now_ms // 1000
        if key == "aws:currenttime":
            return given or (_iso_time(now_s),)
        return (given or (str(now_s),)) if key == "aws:epochtime" else given

    def _of_s3(self, key: str) -> Sequence[str] | None:
        request = self.request
        if request.is_early:
            return () if key == "s3:prefix" and request.below is not None else None
        if key == "s3:prefix":
            return (request.path or "",) if request.action.target == "listing" else ()
        if given := request.context(key):
            return given
        if key == CREATES_FILE and given is not None:
            # The steps that precede the completion of a multipart upload say "false" themselves.
            return ("true",) if request.action is Action.PUT_FILE else ()
        if key.startswith(EXISTING_TAG) and request.action.target == "file":
            if request.tags is None:
                return None
            value = request.tags.get(key.removeprefix(EXISTING_TAG))
            return () if value is None else (value,)
        return self._retention_days() if key == "s3:object-lock-remaining-retention-days" else given

    def _retention_days(self) -> Sequence[str] | None:
        dates = self["s3:object-lock-retain-until-date"]
        now_s = self.request.now_ms / 1000
        try:
            return dates and [str(math.ceil((parse_date(date) - now_s) / DAY_S)) for date in dates]
        except ValueError, OverflowError:
            return ()


@lru_cache(maxsize=1)
def _iso_time(unix_s: int) -> str:
    return f"{datetime.fromtimestamp(unix_s, UTC):%Y-%m-%dT%H:%M:%SZ}"
