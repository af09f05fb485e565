"""Rights: what a route needs and a key grants."""

from collections.abc import Container, Iterable
from enum import StrEnum
from typing import Literal, get_args

#: get: read files whose names the client has. list: see the names. read: both. write: put and delete files. purge:
#: permanently remove versions and delete markers. admin: all of these, and make, change or delete the bucket. create:
#: make buckets, and do all of these in the ones that the key has made.
BucketRight = Literal["get", "list", "read", "write", "purge", "admin", "create"]
#: inspect: metrics, census, jobs, where copies lie. operate: inspect, read chunks of any file, and change the ring,
#: nodes, jobs and keys.
ClusterRight = Literal["inspect", "operate"]


class Right(StrEnum):
    """What a route needs. Those in `IN_BUCKETS` are judged for the bucket that the request names."""

    GET = "get"
    LIST = "list"
    READ = "read"
    WRITE = "write"
    PURGE = "purge"
    ADMIN = "admin"
    CREATE = "create"
    INSPECT = "inspect"
    OPERATE = "operate"
    TOKEN = "token"  # noqa: S105
    """Only `http.token`; no key can be granted this."""
    ANY = "any"
    """Any valid key; the response holds only what the key may read."""
    OPEN = "open"
    """No key: health checks."""


#: {right that a route needs: grants that allow it}
ALLOWED_BY: dict[Right, frozenset[str]] = {
    Right.GET: frozenset({"get", "read", "admin"}),
    Right.LIST: frozenset({"list", "read", "admin"}),
    Right.READ: frozenset({"read", "admin"}),
    Right.WRITE: frozenset({"write", "admin"}),
    Right.PURGE: frozenset({"purge", "admin"}),
    Right.ADMIN: frozenset({"admin"}),
    Right.CREATE: frozenset({"create", "admin"}),
    Right.INSPECT: frozenset({"inspect", "operate"}),
    Right.OPERATE: frozenset({"operate"}),
    Right.TOKEN: frozenset(),
}
BUCKET_RIGHTS: tuple[BucketRight, ...] = get_args(BucketRight)
CLUSTER_RIGHTS: tuple[ClusterRight, ...] = get_args(ClusterRight)
#: Those that can be granted for a folder.
FOLDER_RIGHTS: tuple[BucketRight, ...] = ("get", "list", "read", "write", "purge")
#: Those that are judged for a bucket.
IN_BUCKETS = tuple(map(Right, BUCKET_RIGHTS))


def given_by(rights: Iterable[BucketRight]) -> frozenset[Right]:
    """Return everything that these rights allow in a bucket."""
    granted = frozenset(rights)
    return frozenset(one for one in IN_BUCKETS if not ALLOWED_BY[one].isdisjoint(granted))


def names_of(held: Container[Right]) -> tuple[BucketRight, ...]:
    """Return rights for a response. Clients from before `purge` reject that name, so `admin` only implies it."""
    return tuple(one for one in BUCKET_RIGHTS if Right(one) in held and not (one == "purge" and Right.ADMIN in held))
