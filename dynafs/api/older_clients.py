"""Values that clients of 0.1.0 cannot decode: the right `purge`, and lifecycle clauses about versions.

Those clients reject a whole response for one such value, but ignore unknown fields. So a field `x` is sent without
them, and `full_x` beside it if anything was left out. Newer clients put `full_x` back in its place.
"""

from collections.abc import Callable, Mapping
from typing import Any, TypeVar

from msgspec import UNSET
from msgspec.structs import replace

from dynafs.api.buckets import Bucket, Buckets
from dynafs.api.keys import Key, Keys, MadeKey, Session
from dynafs.files.lifecycle import Lifecycle

T = TypeVar("T")
_Narrowing = Callable[[Any], object]


def _rights(rights: tuple[str, ...]) -> tuple[str, ...]:
    return tuple(one for one in rights if one != "purge")


def _grants(grants: Mapping[str, tuple[str, ...]]) -> dict[str, tuple[str, ...]]:
    return {scope: _rights(rights) for scope, rights in grants.items()}


def _lifecycle(lifecycle: Lifecycle) -> Lifecycle:
    rules = (replace(one, noncurrent_days=None, keep_noncurrent=None, expire_markers=None) for one in lifecycle.rules)
    return Lifecycle(tuple(one for one in rules if one.has_action))


_FIELDS: Mapping[type, Mapping[str, _Narrowing]] = {
    Bucket: {"lifecycle": _lifecycle},
    Key: {"grants": _grants},
    Session: {"grants": _grants, "bucket_rights": _rights},
}
_CONTAINERS: Mapping[type, str] = {Buckets: "buckets", Keys: "keys", MadeKey: "key"}


def narrowed(body: object) -> object:
    """Return a response body as a node sends it."""
    return _converted(body, _split)


def widened(body: T) -> T:
    """Undo `narrowed`."""
    found: T = _converted(body, _join)
    return found


def _split(body: Any, name: str, narrow: _Narrowing) -> Any:
    full = getattr(body, name)
    return body if (known := narrow(full)) == full else replace(body, **{name: known, f"full_{name}": full})


def _join(body: Any, name: str, _: _Narrowing) -> Any:
    full = getattr(body, f"full_{name}")
    return body if full is UNSET else replace(body, **{name: full, f"full_{name}": UNSET})


def _converted(body: Any, convert: Callable[[Any, str, _Narrowing], Any]) -> Any:
    if isinstance(body, list):
        return [_converted(one, convert) for one in body]
    if inner := _CONTAINERS.get(type(body)):
        return replace(body, **{inner: _converted(getattr(body, inner), convert)})
    for name, narrow in _FIELDS.get(type(body), {}).items():
        body = convert(body, name, narrow)
    return body
