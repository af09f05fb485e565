"""Buckets: making one with a policy of its own, and what one holds."""

from typing import Annotated, Literal

import msgspec
from msgspec import UNSET, Meta, UnsetType

from dynafs.api.scalars import Copies, Count
from dynafs.core.access import BucketRight
from dynafs.core.files.lifecycle import NO_RULES, Lifecycle
from dynafs.core.files.policy import CHUNK_SIZE_BYTES_MAX, CHUNK_SIZE_BYTES_MIN, BucketPolicy
from dynafs.core.files.quota import Quota
from dynafs.core.files.versioning import VersioningMode

_CHUNK_SIZES = [1 << bits for bits in range(CHUNK_SIZE_BYTES_MIN.bit_length() - 1, CHUNK_SIZE_BYTES_MAX.bit_length())]


class NewBucket(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The consistency settings and chunk size of a new bucket.

    Omitted fields take the cluster's defaults.

    r, w: how many replica nodes a read asks, and how many must confirm a write. Neither may exceed the cluster's n.
    consistency: with "available", fallback nodes count towards a quorum.
    conflict: how concurrent versions are resolved. "keep-both" requires the consistency "available".
    """

    r: Copies | UnsetType = UNSET
    w: Copies | UnsetType = UNSET
    chunk_size_bytes: Annotated[int, Meta(extra_json_schema={"enum": _CHUNK_SIZES})] | UnsetType = UNSET
    consistency: Literal["strong", "available"] | UnsetType = UNSET
    conflict: Literal["last-writer-wins", "keep-both"] | UnsetType = UNSET


#: "keep-both" needs "available", which no type of a single field can say.
_KEEP_BOTH = {"required": ["conflict"], "properties": {"conflict": {"const": "keep-both"}}}
_AVAILABLE = {"required": ["consistency"], "properties": {"consistency": {"const": "available"}}}
NewBucketBody = Annotated[NewBucket, Meta(extra_json_schema={"if": _KEEP_BOTH, "then": _AVAILABLE})]


class QuorumChange(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """New quorums of a bucket. What is left out or null stays as it is.

    r, w: replica nodes that a read asks and that must confirm a write, at most the cluster's n.
    """

    r: Copies | None = None
    w: Copies | None = None


class QuorumTolerance(msgspec.Struct, frozen=True):
    """How many failures a bucket's quorums survive.

    n: the number of replicas.
    reads, writes: how many replica nodes may fail without stopping reads or writes. In an available bucket, fallback
        nodes can stand in for more, except in listings.
    w_min: the lowest w that the bucket has had with this n.
    """

    n: Copies
    reads: Count
    writes: Count
    w_min: Copies


class Bucket(msgspec.Struct, frozen=True):
    """A bucket with its settings and usage.

    policy: its consistency settings.
    files, size_bytes: the number of its objects, and their size with all versions but without replicas. The latest
        writes may be missing. Both are null while some objects have no reachable replica, and for a key that may not
        list the whole bucket.
    public: what everyone may do in it without a key, or null while that cannot be read.
    has_public_folders: whether some folder has a grant for everyone.
    has_public_policy: whether its access policy has a statement in effect that needs no key, if only for one network.
    has_deny: whether that policy has a Deny statement, which may restrict public access.
    has_public_files: whether everyone may read its objects with the ACL public-read, if there are any.
    website_urls: present if the bucket is a website, and empty if this node does not serve it.
    quota_counts_uploads: whether incomplete multipart uploads count towards its size quota.
    tolerance: how many failures its quorums survive.
    """

    bucket: str
    policy: BucketPolicy
    quota: Quota
    files: Count | None
    size_bytes: Count | None
    lifecycle: Lifecycle = NO_RULES
    public: tuple[BucketRight, ...] | None = ()
    versioning: VersioningMode = VersioningMode.OFF
    object_lock: bool = False
    has_public_folders: bool = False
    has_public_policy: bool = False
    has_deny: bool = False
    has_public_files: bool = False
    website_urls: tuple[str, ...] | UnsetType = UNSET
    quota_counts_uploads: bool = False
    tolerance: QuorumTolerance | UnsetType = UNSET


class Buckets(msgspec.Struct, frozen=True):
    """A page of buckets.

    cursor: the cursor of the next page, or null on the last page.
    """

    buckets: list[Bucket]
    cursor: str | None
