"""Links, through which visitors without a key read a folder or add files to it."""

from typing import Annotated, Literal

import msgspec
from msgspec import Meta

from dynafs.api.scalars import BucketName, Count, UnixMs
from dynafs.core.access.signed_url import LIFETIME_S_MAX

#: Ten years, for a bucket's admin.
ADMIN_LIFETIME_S_MAX = 3650 * 86_400
LinkId = Annotated[str, Meta(extra_json_schema={"pattern": "^[0-9a-f]{16}$"})]
LinkKind = Literal["download", "upload"]
LinkSuspension = Literal["", "expiry", "maker", "permissions", "bucket", "public_access_block"]


class NewLink(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A request for a link.

    folder: empty for the whole bucket.
    lasts_s: more than a week takes the admin permission in the bucket.
    upload_bytes: the total that visitors may add, who then cannot read anything. With 0 they can only read.
    """

    bucket: BucketName
    folder: str = ""
    lasts_s: Annotated[int, Meta(ge=1, le=ADMIN_LIFETIME_S_MAX)] = LIFETIME_S_MAX
    upload_bytes: Count = 0


class Link(msgspec.Struct, frozen=True, kw_only=True):
    """A link to a folder.

    maker: the id of the user who made it, or whose session or service account did.
    upload_bytes, used_bytes, used_files: what visitors may add, and what they have added or are sending.
    suspended_by: why it admits nobody, or empty while it works. "maker" stands for a key that was revoked or disabled,
        or has a new secret; "permissions" for one that has lost them; "bucket" for a deleted bucket.
    url: its path with the secret, which can be appended to the address of any node. Only a new link has it.
    """

    id: LinkId
    bucket: BucketName
    folder: str
    kind: LinkKind
    maker: str
    maker_name: str
    created_unix_ms: UnixMs
    expires_unix_ms: UnixMs
    upload_bytes: Count = 0
    used_bytes: Count = 0
    used_files: Count = 0
    suspended_by: LinkSuspension = ""
    url: str = ""


class Links(msgspec.Struct, frozen=True):
    """The links that have not expired, the oldest first."""

    links: list[Link]
