"""What a node tells a caller about its own key."""

import msgspec
from msgspec import UNSET, UnsetType

from dynafs.api.scalars import UnixMs
from dynafs.core.access.rights import BucketRight, ClusterRight


class Endpoints(msgspec.Struct, frozen=True):
    """Where the caller finds a node's APIs.

    url: the base URL for links that are given to others.
    s3_url: empty if the S3 API is off.
    s3_domains: the domains whose subdomains name buckets.
    is_s3_url_guessed: true if the request came through a proxy or a mapped port, and `s3.public_url` is not set.
    has_own_authority: whether clients must trust the cluster's `ca.pem`.
    """

    url: str
    s3_url: str
    s3_region: str
    s3_domains: tuple[str, ...]
    is_s3_url_guessed: bool
    has_own_authority: bool


class Session(msgspec.Struct, frozen=True):
    """The key under which a request is served, and its permissions.

    needs_key: whether a request without a credential may do less than this one.
    grants, rights: as in `Key`.
    bucket_rights: what the caller may do in the bucket that the query names, including as its creator or through public
        access.
    endpoints: null for a caller that has yet to log in.
    has_bucket: whether that bucket exists. It is absent if the caller has no permission in the bucket, or the node
        cannot tell now.
    parent, self_service: as in `Key`.
    has_trash: whether buckets can have a trash, which they get when the cluster's upgrade is finished.
    actions: what grants, groups and policies allow it apart from any one bucket: dynafs:Inspect, dynafs:Operate,
        dynafs:ManageKeys, s3:CreateBucket if for some name, and MinIO's admin actions on its own credentials.
    """

    id: str
    name: str
    needs_key: bool
    expires_unix_ms: UnixMs
    grants: dict[str, tuple[BucketRight, ...]]
    rights: tuple[ClusterRight, ...]
    bucket_rights: tuple[BucketRight, ...] = ()
    endpoints: Endpoints | None = None
    has_bucket: bool | UnsetType = UNSET
    parent: str = ""
    self_service: bool = False
    has_trash: bool = False
    actions: tuple[str, ...] = ()
