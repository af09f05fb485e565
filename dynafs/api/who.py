"""Who has access to a bucket, a folder or an object."""

from typing import Literal

import msgspec

from dynafs.api.scalars import UnixMs
from dynafs.core.access.policy.ways import Way

__all__ = ["Accessor", "Accessors", "Way"]


class Accessor(msgspec.Struct, frozen=True, omit_defaults=True):
    """Someone who has access.

    id: that of a key or a link. Requests without a key have `anonymous`, and http.token has `token`.
    ways: what gives the access. A key also has the ways of `anonymous`, which are not repeated.
    parent: the user whose permissions a service account or a link has.
    last_used_unix_ms: its latest request to any bucket and any node that has answered, if one is remembered.
    unused_since_unix_ms: otherwise, since when it has made none. The token has neither time.
    """

    id: str
    kind: Literal["public", "token", "user", "account", "role", "link"]
    ways: list[Way]
    name: str = ""
    parent: str = ""
    expires_unix_ms: UnixMs = 0
    last_used_unix_ms: UnixMs = 0
    unused_since_unix_ms: UnixMs = 0


class Accessors(msgspec.Struct, frozen=True):
    """Everyone who has access to a place, the public first. Disabled and expired keys have none.

    path: an object, a folder with its slash, or empty for the bucket.
    notes: what the node could not find out.
    """

    bucket: str
    path: str
    accessors: list[Accessor]
    notes: list[str] = []
