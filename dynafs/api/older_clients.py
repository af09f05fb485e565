"""Values that older clients cannot decode: the right `purge` and lifecycle clauses about versions (0.1.0), and
lifecycle filters by tag or size (0.2.0).

Those clients reject a whole response for one such value, but ignore unknown fields. So a field is sent without
them, and a second one beside it if anything was left out. Newer clients put that back in its place.

In a spec and a list of lifecycle rules they reject unknown fields too. These are complete only for requests with
`CURRENT_FORMAT`, which is a header because older nodes refuse unknown query parameters.
"""

from collections.abc import Callable, Mapping
from operator import attrgetter
from typing import Any, NamedTuple, TypeVar

from msgspec import UNSET
from msgspec.structs import replace

from dynafs.api.buckets import Bucket, Buckets
from dynafs.api.headers import FORMAT, SPEC_FORMAT
from dynafs.api.keys import Key, Keys, MadeKey, Session
from dynafs.core.files.lifecycle import Lifecycle

T = TypeVar("T")

CURRENT_FORMAT: Mapping[str, str] = {FORMAT: "2"}
CURRENT_SPEC_FORMAT: Mapping[str, str] = {**CURRENT_FORMAT, SPEC_FORMAT: "6"}


class _Narrowing(NamedTuple):
    name: str
    full_name: str
    narrow: Callable[[Any], object]


def _rights(rights: tuple[str, ...]) -> tuple[str, ...]:
    return tuple(one for one in rights if one != "purge")


def _grants(grants: Mapping[str, tuple[str, ...]]) -> dict[str, tuple[str, ...]]:
    return {scope: _rights(rights) for scope, rights in grants.items()}


def _lifecycle(lifecycle: Lifecycle) -> Lifecycle:
    rules = (replace(one, noncurrent_days=None, keep_noncurrent=None, expire_markers=None) for one in lifecycle.rules)
    return Lifecycle(tuple(one for one in rules if one.has_action))


_GRANTS = _Narrowing("grants", "full_grants", _grants)
#: From the newest release to the oldest.
_FIELDS: Mapping[type, tuple[_Narrowing, ...]] = {
    Bucket: (
        _Narrowing("lifecycle", "lifecycle_with_filters", attrgetter("by_prefix")),
        _Narrowing("lifecycle", "full_lifecycle", _lifecycle),
    ),
    Key: (_GRANTS,),
    Session: (_GRANTS, _Narrowing("bucket_rights", "full_bucket_rights", _rights)),
}
_CONTAINERS: Mapping[type, str] = {Buckets: "buckets", Keys: "keys", MadeKey: "key"}


def is_older_client(headers: Mapping[str, str]) -> bool:
    """Return whether a request may come from a program that was written for 0.2.0 or earlier."""
    return headers.get(FORMAT) != CURRENT_FORMAT[FORMAT]


def narrowed(body: object) -> object:
    """Return a response body as a node sends it."""
    return _converted(body, _split)


def widened(body: T) -> T:
    """Undo `narrowed`."""
    found: T = _converted(body, _join)
    return found


def _split(body: Any) -> Any:
    for name, full_name, narrow in _FIELDS[type(body)]:
        full = getattr(body, name)
        if (known := narrow(full)) != full:
            body = replace(body, **{name: known, full_name: full})
    return body


def _join(body: Any) -> Any:
    for name, full_name, _ in reversed(_FIELDS[type(body)]):
        if (full := getattr(body, full_name)) is not UNSET:
            body = replace(body, **{name: full, full_name: UNSET})
    return body


def _converted(body: Any, convert: Callable[[Any], Any]) -> Any:
    if isinstance(body, list):
        return [_converted(one, convert) for one in body]
    if inner := _CONTAINERS.get(type(body)):
        return replace(body, **{inner: _converted(getattr(body, inner), convert)})
    return convert(body) if type(body) in _FIELDS else body
